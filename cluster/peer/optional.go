package peer

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"
)

// OptionalTLS marks a connection of Config.Listener on which the dialer may use plain text, although the port has TLS. With it
// and Config.DialPlain, the nodes of a running cluster can turn on TLS one after the other.
type OptionalTLS struct{ net.Conn }

// replayed is a connection whose first bytes have been read already.
type replayed struct {
	net.Conn
	all io.Reader
}

func (r replayed) Read(p []byte) (int, error) { return r.all.Read(p) }

// followDialer reads the first byte of an accepted connection, and puts TLS on it if the dialer uses that.
func (p *Port) followDialer(c *conn) error {
	first := make([]byte, 1)
	if _, err := io.ReadFull(c.socket, first); err != nil {
		return err
	}
	c.Conn = replayed{c.socket, io.MultiReader(bytes.NewReader(first), c.socket)}
	if first[0] == tlsHandshake {
		c.Conn = tls.Server(c.Conn, p.cfg.TLS)
	}
	return nil
}

// lacksTLS reports whether the error of a dial means that the other node has no TLS. Such a node closes the connection
// without a response. One that rejects a certificate sends an alert.
func lacksTLS(c *conn, err error) bool {
	secure, ok := c.Conn.(*tls.Conn)
	return ok && secure.ConnectionState().Version == 0 && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET))
}
