package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/kv"
)

var (
	errNoRoom    = errors.New("too many clients hold memory with headers and frames")
	errPlainText = kv.NotApplied(kv.CodeInvalidArgument, "this node uses TLS; begin its address with https://")
)

// conn is a client's connection. It does TLS itself, so that it can count what the HTTP server is about to read (ADR 0036).
// The server takes it for plain text, and recognises HTTP/2 by its preface.
type conn struct {
	net.Conn // socket, or TLS on it
	socket   net.Conn
	s        *Server
	share    share
	release  func() // idempotent

	http2  atomic.Bool
	ledger atomic.Pointer[ledger] // nil unless the connection uses HTTP/2
	active atomic.Bool            // over HTTP/1: a request has complete headers and no answer
	// known is closed by endCount, once the connection has carried a valid token over HTTP/2, or is closed.
	known    chan struct{}
	endCount func()

	// Only Read uses these.
	secure  func() error // does the handshake once
	opening []byte       // the first bytes, as many as the preface has
	frames  *frameMeter
}

func (s *Server) newConn(nc net.Conn, release func()) *conn {
	c := &conn{Conn: nc, socket: nc, s: s, share: share{room: &s.headers}, release: sync.OnceFunc(release), known: make(chan struct{})}
	if s.cfg.TLS != nil {
		c.Conn = newTLSConn(nc, s.cfg.TLS, s.cfg.ProgressTimeout)
	}
	c.secure = sync.OnceValue(c.handshake)
	c.endCount = sync.OnceFunc(func() {
		c.share.end()
		c.ledger.Load().begin()
		close(c.known)
	})
	return c
}

// handshake does the handshake of TLS, if the connection has TLS.
func (c *conn) handshake() error {
	t, ok := c.Conn.(*tlsConn)
	if !ok {
		return nil
	}
	_ = t.SetDeadline(time.Now().Add(c.s.cfg.HeaderTimeout)) // if it fails, so does the handshake
	err := t.Handshake()
	var plain tls.RecordHeaderError
	switch {
	case err == nil:
		t.below.read = 0
		return errors.Join(t.SetWriteDeadline(time.Time{}), t.SetReadDeadline(time.Now().Add(c.s.cfg.HeaderTimeout)))
	case errors.As(err, &plain) && plain.Conn != nil:
		refuse(c.socket, errPlainText)
	default:
		awaitClose(c.socket) // the client must get the alert that says why
	}
	if t.below.read > 0 && c.s.handshakes.Allow("") { // load balancers connect and send nothing
		c.s.log.Warn("a client's TLS handshake failed", "remote", c.RemoteAddr().String(), "error", err)
	}
	return err
}

// Read implements net.Conn. Its own errors are a net.OpError, because the HTTP server answers all others with 400.
func (c *conn) Read(p []byte) (int, error) {
	if err := c.secure(); err != nil {
		return 0, &net.OpError{Op: "read", Err: err}
	}
	n, err := c.Conn.Read(p)
	if err := c.count(p[:n]); err != nil {
		_ = c.socket.Close() // bytes are lost, so no later read may succeed
		return 0, &net.OpError{Op: "read", Err: err}
	}
	return n, err
}

// count takes room for bytes that were read.
func (c *conn) count(p []byte) error {
	if n := min(len(p), len(preface)-len(c.opening)); n > 0 {
		if len(c.opening) == 0 {
			// The HTTP server counts the time for the headers from the start of the connection. If it ends between two
			// reads of the request line, the server takes the first part for all of it and answers 400.
			_ = c.SetReadDeadline(time.Now().Add(c.s.cfg.HeaderTimeout)) // if it fails, so does the next read
		}
		if c.opening = append(c.opening, p[:n]...); string(c.opening) == preface {
			_ = c.SetReadDeadline(time.Time{}) // some releases of Go 1.26 would keep it
			c.frames, p = newFrameMeter(), p[n:]
			c.frames.ledger = newLedger(&c.s.ledgers)
			c.ledger.Store(c.frames.ledger)
			c.http2.Store(true)
		}
	}
	if c.http2.Load() {
		return c.countFrames(p)
	}
	if c.active.Load() || c.share.grow(headerBytes(p)) {
		return nil
	}
	return errNoRoom
}

// countFrames takes room for frames. Without room, a stranger waits for an earlier request to show a valid token.
func (c *conn) countFrames(p []byte) error {
	before := c.frames.ledger.taken.Load()
	n, err := c.frames.measure(p)
	if err != nil {
		return err
	}
	if !c.share.grow(n) {
		select {
		case <-c.known:
		case <-time.After(c.s.cfg.HeaderTimeout):
			return errNoRoom
		}
	}
	if c.frames.ledger.taken.Load() <= before {
		return nil // frames that take nothing pass, because they let streams end
	}
	return c.awaitRoom()
}

// awaitRoom holds back frames of a connection with a valid token until its ledger fits. The connection's own streams make
// room as they are admitted or end, and so do those of other connections.
func (c *conn) awaitRoom() error {
	l := c.frames.ledger
	if l.fits() {
		return nil
	}
	const recheck = 50 * time.Millisecond
	tick := time.NewTicker(recheck)
	defer tick.Stop()
	for end := time.Now().Add(c.s.cfg.ProgressTimeout); !l.fits(); {
		if time.Now().After(end) {
			return errNoRoom
		}
		select {
		case <-l.freed:
		case <-tick.C:
		}
	}
	return nil
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.ledger.Load().send(p[:n])
	return n, err
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.endCount() // before the client can notice
	c.ledger.Load().end()
	defer c.release()
	if c.s.stopped.Err() != nil {
		// The server closes connections in turn, and TLS would wait up to 5 s for each client to take its last alert.
		return c.socket.Close()
	}
	return c.Conn.Close()
}

// CloseWrite half-closes the connection. The server uses it so that a client that is still sending receives the answer
// that rejected its request.
func (c *conn) CloseWrite() error { return closeWrite(c.Conn) }

func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// noteState is the server's ConnState. The server calls it before it reads the body of a request.
func noteState(nc net.Conn, state http.ConnState) {
	c, ok := nc.(*conn)
	if !ok || c.http2.Load() {
		return
	}
	c.active.Store(state == http.StateActive)
	if state == http.StateIdle {
		c.share.release()
	}
}

type connKey struct{}

// withConn is the server's ConnContext.
func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// http2Conn returns the connection of a request over HTTP/2, or nil.
func http2Conn(r *http.Request) *conn {
	if c, ok := r.Context().Value(connKey{}).(*conn); ok && c.http2.Load() {
		return c
	}
	return nil
}

// ledgerOf returns the ledger of a request's connection, or nil.
func ledgerOf(r *http.Request) *ledger {
	if r.ProtoMajor > 1 {
		if c := http2Conn(r); c != nil {
			return c.ledger.Load()
		}
	}
	return nil
}
