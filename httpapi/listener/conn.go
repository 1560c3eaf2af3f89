package listener

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
)

var (
	errNoMemory  = errors.New("too many clients hold memory with headers and frames")
	errSignSent  = errors.New("the client has only asked for the node's Raft address")
	errPlainText = kv.NotApplied(kv.CodeInvalidArgument,
		"this node uses TLS; begin its address with https://, or let sett init set up this client")
)

// Conn is a client's connection. It does TLS itself, so that it can count what the HTTP server is about to read (docs/design/gate.md).
// The server takes it for plain text, and recognises HTTP/2 by its preface.
type Conn struct {
	net.Conn // socket, or TLS on it
	socket   net.Conn
	l        *Listener
	share    share
	release  func() // idempotent

	footprint footprint

	// Misdirected is set once a standby has rejected a request of the connection.
	Misdirected atomic.Bool

	ledger atomic.Pointer[ledger] // nil unless the connection uses HTTP/2
	active atomic.Bool            // over HTTP/1: a request has complete headers and no response
	// known is closed by endCount, once the connection has carried a valid token over HTTP/2, or is closed.
	known    chan struct{}
	endCount func()

	// writing is held during a write over HTTP/2, because announce writes too. It guards greeted.
	writing sync.Mutex
	greeted bool
	stall   stall

	// Only Read uses these.
	secure       func() error // does the handshake once
	opening      []byte       // the first bytes, as many as the preface has
	frames       *frameMeter
	acknowledged bool // the server's own settings
}

func (l *Listener) newConn(nc net.Conn, release func()) *Conn {
	c := &Conn{Conn: nc, socket: nc, l: l, share: share{memory: &l.Pool.Headers}, release: sync.OnceFunc(release), known: make(chan struct{})}
	if l.usesTLS(nc) {
		c.Conn = newTLSConn(nc, l.TLS, l.Pool.cfg.ProgressTimeout)
	}
	c.secure = sync.OnceValue(c.handshake)
	c.endCount = sync.OnceFunc(func() {
		c.share.end()
		c.ledger.Load().begin()
		close(c.known)
	})
	c.footprint.counted = int(l.firstBytes(nc))
	c.addFootprint(l.firstBytes(nc))
	return c
}

func (c *Conn) handshake() error {
	t, ok := c.Conn.(*tlsConn)
	if !ok {
		return nil
	}
	_ = t.SetDeadline(time.Now().Add(c.l.Pool.cfg.HeaderTimeout)) // if it fails, so does the handshake
	err := t.Handshake()
	var plain tls.RecordHeaderError
	switch {
	case err == nil:
		t.below.read = 0
		return errors.Join(t.SetWriteDeadline(time.Time{}), t.SetReadDeadline(time.Now().Add(c.l.Pool.cfg.HeaderTimeout)))
	case network.AskedInsteadOfTLS(err) && c.l.Pool.cfg.Sign != nil:
		c.l.Pool.cfg.Sign().Send(c.socket)
		return errSignSent
	case errors.As(err, &plain) && plain.Conn != nil:
		reject(c.socket, c.l.Reject, errPlainText)
		if network.IsLoopback(c.RemoteAddr().String()) { // each sett health of a container begins so
			return err
		}
	default:
		awaitClose(c.socket) // the client must get the alert that says why
	}
	if t.below.read > 0 && c.l.Pool.handshakes.Allow("") { // load balancers connect and send nothing
		c.l.Pool.cfg.Logger.Warn("a client's TLS handshake failed", "remote", c.RemoteAddr().String(), "error", err)
	}
	return err
}

// Read implements net.Conn. Its own errors are a net.OpError, because the HTTP server responds to all others with 400.
func (c *Conn) Read(p []byte) (int, error) {
	if err := c.secure(); err != nil {
		return 0, &net.OpError{Op: "read", Err: err}
	}
	if !c.growFootprint(len(p)) {
		return 0, c.fail(errFull)
	}
	if c.frames != nil {
		if err := c.awaitBacklog(); err != nil {
			return 0, c.fail(err)
		}
	}
	if c.frames != nil && !c.frames.ledger.grpc.Load() {
		return c.readFrame(p)
	}
	n, err := c.Conn.Read(p)
	if err := c.count(p[:n]); err != nil {
		return 0, c.fail(err)
	}
	return n, err
}

// fail closes the socket, because bytes are lost and no later read may succeed. It returns the error for Read.
func (c *Conn) fail(err error) error {
	_ = c.socket.Close()
	return &net.OpError{Op: "read", Err: err}
}

// count takes memory for bytes that were read.
func (c *Conn) count(p []byte) error {
	if c.Evictable() {
		c.footprint.heard.Store(new(time.Now()))
	}
	if n := min(len(p), len(Preface)-len(c.opening)); n > 0 {
		if len(c.opening) == 0 {
			// The HTTP server counts the time for the headers from the start of the connection. If it ends between two
			// reads of the request line, the server takes the first part for all of it and responds with 400.
			_ = c.SetReadDeadline(time.Now().Add(c.l.Pool.cfg.HeaderTimeout)) // if it fails, so does the next read
		}
		if c.opening = append(c.opening, p[:n]...); string(c.opening) == Preface {
			_ = c.SetReadDeadline(time.Time{}) // some releases of Go 1.26 would keep it
			c.frames, p = newFrameMeter(), p[n:]
			c.frames.ledger = newLedger(c.l.Pool)
			c.ledger.Store(c.frames.ledger)
		}
		if network.AsksForSign(c.opening) && c.l.Pool.cfg.Sign != nil {
			c.l.Pool.cfg.Sign().Send(c.Conn)
			return errSignSent
		}
	}
	if c.frames != nil {
		return c.countFrames(p)
	}
	if c.active.Load() || c.share.grow(headerBytes(p)) {
		return nil
	}
	return errNoMemory
}

// countFrames takes memory for frames. If they don't fit, an unauthenticated client waits for an earlier request's login.
func (c *Conn) countFrames(p []byte) error {
	if c.frames.ledger.idle() { // gRPC can't ask a single client to reconnect, and health checks never log in
		c.share.release()
		c.frames.bodies = 0
	}
	before := c.frames.ledger.taken.Load()
	n, err := c.frames.measure(p)
	if err != nil {
		return err
	}
	if !c.share.grow(n) {
		select {
		case <-c.known:
		case <-time.After(c.l.Pool.cfg.HeaderTimeout):
			return errNoMemory
		}
	}
	if more := c.frames.ledger.taken.Load() - before; more > 0 {
		return c.awaitExcess(more)
	}
	return nil
}

// awaitExcess delays frames that exceed the connection's allowance while Pool.Ledgers is full. own is the memory that
// they add. It waits until the pool has space or the connection's earlier excess is freed. A client that stays within
// its allowance never gets here.
//
// Invariant (no deadlock): calls that are blocked hold at most about half of Pool.Ledgers; see Crowded. All other calls
// are admitted or rejected as soon as their handlers run, so memory is freed without reading further frames.
func (c *Conn) awaitExcess(own int64) error {
	const recheck = 10 * time.Millisecond
	l := c.frames.ledger
	for end := time.Now().Add(c.l.Pool.cfg.ProgressTimeout); !l.fits(own); <-time.After(recheck) {
		if !time.Now().Before(end) {
			return errNoMemory
		}
	}
	return nil
}

// UseGRPC tells a connection that has read just the Preface that a gRPC server will serve it.
func (c *Conn) UseGRPC() { c.frames.ledger.grpc.Store(true) }

// http2 returns the ledger, or nil if c is nil or doesn't use HTTP/2.
func (c *Conn) http2() *ledger {
	if c == nil {
		return nil
	}
	return c.ledger.Load()
}

// CommonName returns the common name of the client's certificate, if it is verified. It is valid after the first Read.
func (c *Conn) CommonName() (name string, verified bool) {
	if t, ok := c.Conn.(*tlsConn); ok {
		if chains := t.ConnectionState().VerifiedChains; len(chains) > 0 {
			return chains[0][0].Subject.CommonName, true
		}
	}
	return "", false
}

// SetActive tells an HTTP/1 connection that the headers of a request are complete, or that its response is.
func (c *Conn) SetActive(active bool) {
	if c.ledger.Load() != nil {
		return
	}
	c.active.Store(active)
	if !active {
		c.share.release()
	}
}

// Authenticate notes that an HTTP/2 connection has carried a valid token. Like Admit, Finish and ShouldClose, it accepts a nil c.
func (c *Conn) Authenticate() {
	if c.http2() != nil { // a request over HTTP/1 can claim to be HTTP/2
		c.endCount()
	}
}

// AwaitsLogin reports whether a gRPC connection has carried no valid token yet.
func (c *Conn) AwaitsLogin() bool {
	select {
	case <-c.known:
		return false
	default:
		l := c.http2()
		return l != nil && l.grpc.Load()
	}
}

// Admit stops counting the stream of an HTTP/2 request, but not its long headers, until Finish is called.
func (c *Conn) Admit() {
	l := c.http2()
	l.update(func() { l.admitted++ })
	c.adjust((*allowance).grow)
}

// Finish notes that the handler of an HTTP/2 request is about to return.
func (c *Conn) Finish(admitted bool) { c.http2().finish(admitted) }

// ShouldClose reports whether an unauthenticated client is short of memory and should continue on a new connection.
func (c *Conn) ShouldClose() bool { return c != nil && c.share.tight() }

// Crowded reports whether an HTTP/2 connection exceeds its allowance while memory for that is short. Its new calls must
// not wait then. Clients do that in good faith before they have received the server's settings.
func (c *Conn) Crowded() bool {
	l := c.http2()
	return l != nil && l.taken.Load() > 0 && l.memory.used.Load() > l.memory.Max/2
}

// Write tells the ledger which streams the server ends, and the client how many it may open.
func (c *Conn) Write(p []byte) (int, error) {
	l := c.ledger.Load()
	if l == nil {
		return c.Conn.Write(p)
	}
	defer c.announce()
	c.writing.Lock()
	defer c.writing.Unlock()
	if !c.greeted {
		c.greeted, p = true, l.limitStreams(p)
	}
	n, err := c.writeFrames(p)
	l.send(p[:n])
	return n, err
}

// stall times the current write of an HTTP/2 connection. A deadline would not do, because TLS can't continue after one.
type stall struct {
	mu    sync.Mutex
	since time.Time // zero between writes
	timer *time.Timer
}

// writeFrames writes to an HTTP/2 client. The server can't end a stream while such a write blocks, so a client of the
// HTTP API that takes nothing for ProgressTimeout loses its connection, unless all its requests are parked. A gRPC
// server times its messages itself.
func (c *Conn) writeFrames(p []byte) (int, error) {
	if c.ledger.Load().grpc.Load() {
		return c.Conn.Write(p)
	}
	s, limit := &c.stall, c.l.Pool.cfg.ProgressTimeout
	s.mu.Lock()
	s.since = time.Now()
	if s.timer == nil {
		s.timer = time.AfterFunc(limit, c.checkStall)
	} else {
		s.timer.Reset(limit)
	}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.since = time.Time{}
		s.timer.Stop()
	}()
	return c.Conn.Write(p)
}

func (c *Conn) checkStall() {
	s, limit := &c.stall, c.l.Pool.cfg.ProgressTimeout
	if !c.ledger.Load().onlyParked() {
		c.CloseIfStalled(limit)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.since.IsZero() {
		s.timer.Reset(limit)
	}
}

// CloseIfStalled closes an HTTP/2 connection whose current write has lasted at least d. c may be nil.
func (c *Conn) CloseIfStalled(d time.Duration) {
	if c == nil {
		return
	}
	c.stall.mu.Lock()
	defer c.stall.mu.Unlock()
	if since := c.stall.since; !since.IsZero() && time.Since(since) >= d {
		_ = c.socket.Close() // the write fails, and the server closes c
	}
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.endCount() // before the client can notice
	c.ledger.Load().end()
	c.freeFootprint()
	defer c.release()
	if c.l.Stopping() {
		// The server closes connections in turn, and TLS would wait up to 5 s for each client to take its last alert.
		if c.l.lateAlerts.Load() >= maxLateAlerts {
			return c.socket.Close()
		}
		defer time.AfterFunc(alertTime, func() {
			c.l.lateAlerts.Add(1)
			_ = c.socket.Close() // the alert fails
		}).Stop()
	}
	return c.Conn.Close()
}

// CloseWrite half-closes the connection. The server uses it so that a client that is still sending receives the response
// that rejected its request.
func (c *Conn) CloseWrite() error { return closeWrite(c.Conn) }

func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
