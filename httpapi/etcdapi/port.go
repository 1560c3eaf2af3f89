package etcdapi

import (
	"cmp"
	"context"
	"io"
	"net"
	"strings"
	"time"

	"github.com/settkv/sett/httpapi/listener"
)

// unknownReadBytes bounds each read from a gRPC client until it has shown a valid token. The listener holds back a read that
// opens too many streams until an earlier stream has logged in, so the first streams must arrive without the later ones.
const unknownReadBytes = 128

// noCommonName stands for the name of a verified certificate that has none. No token can have this name.
const noCommonName = "\x00"

// conn is a client's connection whose protocol is known.
type conn struct {
	*listener.Conn
	counts  *counts
	remote  string
	name    string      // of the client's certificate, if it may stand for a token
	opening []byte      // read by split, and not yet by the server
	out     io.Writer   // Conn, or an ackJoiner on it
	forget  func() bool // cancels the close at the end of the uptime; nil unless gRPC serves the connection
}

// connAddr carries a connection through gRPC, which shows handlers only its addresses.
type connAddr struct {
	net.Addr
	conn *conn
}

func (c *conn) LocalAddr() net.Addr { return connAddr{c.Conn.LocalAddr(), c} }

func (c *conn) Read(p []byte) (int, error) {
	if len(c.opening) > 0 {
		n := copy(p, c.opening)
		c.opening = c.opening[n:]
		return n, nil
	}
	if c.AwaitsLogin() {
		p = p[:min(len(p), unknownReadBytes)]
	}
	n, err := c.Conn.Read(p)
	c.counts.received.Add(uint64(n))
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.out.Write(p)
	c.counts.sent.Add(uint64(n))
	return n, err
}

func (c *conn) Close() error {
	if c.forget != nil {
		c.forget()
	}
	return c.Conn.Close()
}

func (c *conn) drop() { _ = c.Close() }

// split reads the first bytes of a connection, and hands it to gRPC if they are the preface of HTTP/2. Otherwise the HTTP
// server gets it. It also gets a client that offers both versions of HTTP, such as curl or a proxy, which may send any request.
func (s *Server) split(accepted *listener.Conn) {
	c := &conn{Conn: accepted, counts: &s.counts, remote: accepted.RemoteAddr().String(), out: accepted}
	keep := context.AfterFunc(s.closing, c.drop)
	err := c.SetReadDeadline(time.Now().Add(listener.DefaultHeaderTimeout))
	opening := make([]byte, 0, len(listener.Preface))
	for err == nil && len(opening) < cap(opening) && strings.HasPrefix(listener.Preface, string(opening)) {
		var n int
		n, err = accepted.Read(opening[len(opening):cap(opening)])
		opening = opening[:len(opening)+n]
	}
	if !keep() || err != nil {
		c.drop()
		return
	}
	c.opening = opening
	if s.cfg.CertLogin {
		if name, verified := accepted.CommonName(); verified {
			c.name = cmp.Or(name, noCommonName)
		}
	}
	to := s.httpConns
	if string(opening) == listener.Preface && !accepted.OffersHTTP1() && !accepted.HTTPOnly() {
		if !s.awaitUptime(c) {
			c.drop()
			return
		}
		to, c.out = s.grpcConns, &ackJoiner{w: accepted}
		c.UseGRPC()
	}
	select {
	case to <- c:
	case <-s.closing.Done():
		c.drop()
	}
}

// queue is the listener of one protocol's server. It closes together with the Server.
type queue struct {
	s     *Server
	conns chan *conn
}

func (q queue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.s.closing.Done():
		return nil, net.ErrClosed
	}
}

func (q queue) Close() error   { q.s.close(); return nil }
func (q queue) Addr() net.Addr { return &net.TCPAddr{} }
