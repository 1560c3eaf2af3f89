package etcdapi

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/front/listener"
)

// unknownReadBytes bounds each read from a gRPC client until it has shown a valid token. The listener holds back a read that
// opens too many streams until an earlier stream has logged in, so the first streams must arrive without the later ones.
const unknownReadBytes = 128

// conn is a client's connection whose protocol is known.
type conn struct {
	*listener.Conn
	remote  string
	name    string // of the client's certificate, if it may stand for a token
	opening []byte // read by split, and not yet by the server
	unknown atomic.Bool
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
	if c.unknown.Load() {
		p = p[:min(len(p), unknownReadBytes)]
	}
	return c.Conn.Read(p)
}

func (c *conn) Write(p []byte) (int, error) { return c.out.Write(p) }

// authenticate notes that the connection has carried a valid token.
func (c *conn) authenticate() {
	if c.unknown.Load() {
		c.Authenticate()
		c.unknown.Store(false)
	}
}

func (c *conn) Close() error {
	if c.forget != nil {
		c.forget()
	}
	return c.Conn.Close()
}

func (c *conn) drop() { _ = c.Close() }

// split reads the first bytes of a connection, and hands it to gRPC if they are the preface of HTTP/2. Otherwise the gateway gets it.
func (s *Server) split(accepted *listener.Conn) {
	c := &conn{Conn: accepted, remote: accepted.RemoteAddr().String(), out: accepted}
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
		c.name = accepted.CommonName()
	}
	to := s.httpConns
	if string(opening) == listener.Preface {
		if !s.awaitUptime(c) {
			c.drop()
			return
		}
		to, c.out = s.grpcConns, &ackJoiner{w: accepted}
		c.unknown.Store(true)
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

// preferHTTP1 returns a copy of cfg, which may be nil, that chooses HTTP/2 only for clients that offer nothing else. Those are
// the gRPC clients.
func preferHTTP1(cfg *tls.Config) *tls.Config {
	if cfg = cfg.Clone(); cfg == nil {
		return nil
	}
	cfg.NextProtos = []string{"http/1.1", "h2"}
	if current := cfg.GetConfigForClient; current != nil {
		cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			next, err := current(hello)
			return preferHTTP1(next), err
		}
	}
	return cfg
}

const (
	// holdTimeout bounds how long a gRPC connection waits for its handshake. gRPC's clients give up after this time.
	holdTimeout = 20 * time.Second
	// readyPoll is the interval at which a node that can't serve yet repeats its readiness checks.
	readyPoll = 20 * time.Millisecond
	// removalGrace lets the calls in flight on a removed node finish. One of them may be the removal.
	removalGrace = time.Second
)

// uptime is the time in which a node takes gRPC connections: from when it is first ready until it is removed from its
// cluster. etcd's clients send calls to every endpoint that completes a handshake, and never retry a write. So a node
// that can't serve must have no connection.
type uptime struct {
	begun chan struct{}
	over  context.Context
	end   context.CancelFunc
}

func newUptime() *uptime {
	u := &uptime{begun: make(chan struct{})}
	u.over, u.end = context.WithCancel(context.Background())
	return u
}

// followMembership begins and ends the uptimes until the server closes. A removed node can be added again.
func (s *Server) followMembership() {
	for {
		for !s.ready() {
			if !sleep.For(s.closing, readyPoll) {
				return
			}
		}
		close(s.uptime.Load().begun)
		for s.cfg.Store.Absent() == nil {
			if !sleep.For(s.closing, sleep.UntilTick(time.Second)) {
				return
			}
		}
		last := s.uptime.Swap(newUptime())
		sleep.For(s.closing, removalGrace)
		last.end()
	}
}

// awaitUptime blocks until the node takes gRPC connections, and arranges that c is closed at the end of that uptime. It
// returns false after holdTimeout, or if the server closes.
func (s *Server) awaitUptime(c *conn) bool {
	u := s.uptime.Load()
	select {
	case <-u.begun:
		c.forget = context.AfterFunc(u.over, func() { _ = c.Conn.Close() })
		return true
	case <-time.After(holdTimeout):
	case <-s.closing.Done():
	}
	return false
}

const (
	// probeAck is the frame that acknowledges the ping by which gRPC's clients in Go estimate the bandwidth.
	probeAck = "\x00\x00\x08\x06\x01\x00\x00\x00\x00" + "\x02\x04\x10\x10\x09\x0e\x07\x07"
	// ackDelay is how long probeAck waits for a response.
	ackDelay = 25 * time.Millisecond
	// maxJoinedBytes bounds a write that is copied behind probeAck.
	maxJoinedBytes = 4 << 10
)

// ackJoiner sends probeAck together with the next write, or after ackDelay. A client sends that ping after each response, so a
// connection with one call at a time would otherwise carry two packets to the client for each call. The bytes and their order
// stay the same.
type ackJoiner struct {
	w io.Writer

	mu    sync.Mutex
	held  bool
	timer *time.Timer
}

func (j *ackJoiner) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.held {
		if string(p) != probeAck {
			return j.w.Write(p)
		}
		j.held = true
		if j.timer == nil {
			j.timer = time.AfterFunc(ackDelay, j.flush)
		} else {
			j.timer.Reset(ackDelay)
		}
		return len(p), nil
	}
	j.held = false
	j.timer.Stop()
	head := p[:min(len(p), maxJoinedBytes)]
	n, err := j.w.Write(append(append(make([]byte, 0, len(probeAck)+len(head)), probeAck...), head...))
	if err != nil || len(head) == len(p) {
		return max(0, n-len(probeAck)), err
	}
	n, err = j.w.Write(p[len(head):])
	return len(head) + n, err
}

func (j *ackJoiner) flush() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.held {
		j.held = false
		_, _ = io.WriteString(j.w, probeAck) // the next write fails too
	}
}
