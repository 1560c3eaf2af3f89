package network

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"time"
)

const (
	// method has the length of a record header of TLS, which is all that a failed handshake reports.
	method      = "WHERE"
	contentType = "application/vnd.sett.sign+json"
	maxBytes    = 8 << 10 // of a question, and of a response
	respondTime = time.Second
)

// Sign is a node's response. Everybody who reaches one of its ports can read it.
type Sign struct {
	RaftAddr string `json:"raft_addr"`
	// Encrypted is true if RaftAddr uses TLS.
	Encrypted bool `json:"encrypted,omitempty"`
	// Gossip is true if the port that has responded is that of gossip.
	Gossip bool `json:"gossip,omitempty"`
	// ID and HTTPAddr are empty unless the node waits to be added to a cluster.
	ID       string `json:"id,omitempty"`
	HTTPAddr string `json:"http_addr,omitempty"`
}

// AsksForSign reports whether the first bytes of a connection ask for the sign.
func AsksForSign(opening []byte) bool { return bytes.HasPrefix(opening, []byte(method)) }

// AskedInsteadOfTLS reports whether a server's TLS handshake has failed with err because the client asks for the sign.
func AskedInsteadOfTLS(err error) bool {
	plain, ok := errors.AsType[tls.RecordHeaderError](err)
	return ok && plain.Conn != nil && AsksForSign(plain.RecordHeader[:])
}

// Send writes s to a client that has asked for it. It takes at most a second. The caller must close c.
func (s Sign) Send(c net.Conn) {
	body, _ := json.Marshal(s)                     // strings and booleans always marshal
	_ = c.SetDeadline(time.Now().Add(respondTime)) // if it fails, so does the write
	fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		contentType, len(body), body)
	// Closing a socket with unread bytes resets the connection, and the reset can overtake the response.
	_, _ = io.CopyN(io.Discard, c, maxBytes)
}

// The errors of Ask for a port that accepts connections and sends no sign.
var (
	ErrSilent  = errors.New("timed out: it accepts the connection, but does not respond")
	ErrClosed  = errors.New("it closes the connection, so it is not Sett, or an older version")
	ErrNotSett = errors.New("the program that responds there is not Sett")
	ErrNoSign  = errors.New("it is the probe-addr of a node, or the node is overloaded, repairs its data " +
		"or has an older version")
)

// AskSign returns the sign of the node at addr, a HOST:PORT. It waits at most for timeout.
func AskSign(ctx context.Context, addr string, timeout time.Duration) (Sign, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return Sign{}, err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	defer stop()
	fmt.Fprintf(c, "%s / HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", method, addr) // read sees a failure too
	sign, err := read(c)
	if err != nil && ctx.Err() != nil {
		return Sign{}, ErrSilent
	}
	return sign, err
}

func read(from io.Reader) (Sign, error) {
	r := bufio.NewReader(io.LimitReader(from, maxBytes))
	if _, err := r.Peek(1); err != nil {
		return Sign{}, ErrClosed
	}
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		return Sign{}, ErrNotSett
	}
	defer resp.Body.Close()
	kind := resp.Header.Get("Content-Type")
	if resp.Header.Get("Sett-Node") != "" || kind == "application/problem+json" {
		return Sign{}, ErrNoSign
	}
	var s Sign
	err = json.NewDecoder(resp.Body).Decode(&s)
	_, _, badAddr := net.SplitHostPort(s.RaftAddr)
	if kind != contentType || cmp.Or(err, badAddr) != nil || strings.ContainsFunc(s.RaftAddr+s.ID, invisible) {
		return Sign{}, ErrNotSett
	}
	return s, nil
}

// Unreachable returns the reason, for people, if err means that no connection was made. Otherwise it returns "".
func Unreachable(err error) string {
	if name, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Sprintf("the name %s does not resolve: %s", name.Name, name.Err)
	}
	dial, ok := errors.AsType[*net.OpError](err)
	switch {
	case !ok || dial.Op != "dial":
		return ""
	case dial.Timeout():
		return "timed out: the machine is down, or a firewall drops the packets"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused: nothing listens there"
	}
	return dial.Err.Error()
}
