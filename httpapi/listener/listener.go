package listener

import (
	"cmp"
	"crypto/tls"
	"io"
	"log/slog"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
)

const (
	// maxRejecting bounds the connections that are being rejected.
	maxRejecting = 32
	// rejectTime is how long a client has to receive a rejection.
	rejectTime = time.Second
	// maxOverflowBytes bounds the part of a request that Overflow can read.
	maxOverflowBytes = 16 << 10
	// A server that stops gives each client alertTime to take the close alert of TLS. After maxLateAlerts clients have
	// not, it sends no more alerts.
	alertTime     = 50 * time.Millisecond
	maxLateAlerts = 20
)

var errConnections = kv.NotApplied(kv.CodeOverloaded, "this node has reached max-connections; close some or use another node")

var errFull = kv.NotApplied(kv.CodeOverloaded,
	"this node has no memory for another connection; close some, use another node, or give it more memory")

// The defaults of Config.
const (
	DefaultHeaderTimeout   = 5 * time.Second
	DefaultProgressTimeout = 10 * time.Second
	defaultMaxConns        = 16384
	defaultMemoryBytes     = 1088 << 20 // so that Headers and Ledgers have 32 MiB each
)

// Config configures a Pool. Connect and Logger are required.
type Config struct {
	MaxConns int
	// MemoryBytes is the memory of the node, which sizes all accounts. If it is 0, Waits is unlimited.
	MemoryBytes int64
	// Connect counts a connection from an address until release is called, or returns why there are too many.
	Connect func(net.Addr) (release func(), err *kv.Error)
	// Sign, if not nil, returns the response to a client that asks for the node's Raft address.
	Sign func() network.Sign
	// HeaderTimeout bounds a TLS handshake and the first headers. ProgressTimeout bounds a write over HTTP/2, and one
	// that TLS makes by itself.
	HeaderTimeout, ProgressTimeout time.Duration
	Logger                         *slog.Logger
}

// Pool holds the limits that all listeners of a node share. It is safe for concurrent use.
type Pool struct {
	// Headers counts the headers of requests without a response, and the frames of unauthenticated clients. Ledgers
	// counts the frames of authenticated clients, except those of admitted requests and those within an allowance.
	Headers, Ledgers Memory
	// Backlog counts the calls of authenticated HTTP/2 clients that wait, and the bodies that no handler has read.
	Backlog Memory
	// Waits counts the connections, and the calls that last as long as their clients want.
	Waits Waits

	cfg            Config
	streams        streamPool
	handshakes     logging.Limiter // of warnings about failed ones
	open, rejected atomic.Int64
	accepting      sync.Mutex // held while open is checked and raised
	rejecting      rejecting
}

// NewPool creates a pool without listeners.
func NewPool(cfg Config) *Pool {
	cfg.MaxConns = cmp.Or(cfg.MaxConns, defaultMaxConns)
	cfg.HeaderTimeout = cmp.Or(cfg.HeaderTimeout, DefaultHeaderTimeout)
	cfg.ProgressTimeout = cmp.Or(cfg.ProgressTimeout, DefaultProgressTimeout)
	shares := budget.SharesOf(cmp.Or(cfg.MemoryBytes, defaultMemoryBytes))
	if cfg.MemoryBytes == 0 {
		shares.Waits = math.MaxInt64 / 2
	}
	return &Pool{
		Headers: Memory{Max: shares.Headers}, Ledgers: Memory{Max: shares.Ledgers}, Backlog: Memory{Max: shares.Backlog},
		Waits: Waits{Memory: Memory{Max: shares.Waits}}, streams: streamPool{capacity: shares.Streams / streamBytes},

		cfg: cfg, handshakes: logging.Limiter{Every: 10 * time.Second},
	}
}

// Open returns the number of open connections.
func (p *Pool) Open() int64 { return p.open.Load() }

// Rejected returns the number of connections that a limit has rejected.
func (p *Pool) Rejected() int64 { return p.rejected.Load() }

// admitConnection counts a connection until release is called. It takes the first bytes of its footprint.
func (p *Pool) admitConnection(addr net.Addr, bytes int64) (release func(), err *kv.Error) {
	p.accepting.Lock()
	defer p.accepting.Unlock()
	if p.open.Load() >= int64(p.cfg.MaxConns) {
		return nil, errConnections
	}
	disconnect, err := p.cfg.Connect(addr)
	if err != nil {
		return nil, err
	}
	if !p.Waits.Take(bytes, forConnection) {
		disconnect()
		return nil, errFull
	}
	p.open.Add(1)
	return func() { disconnect(); p.open.Add(-1) }, nil
}

// rejecting holds the connections that are being rejected, oldest first.
type rejecting struct {
	mu    sync.Mutex
	conns []*net.Conn
}

// add counts c until done is called, which closes it. Beyond maxRejecting it closes the oldest connection, which is most likely
// silent or has its response. If it closed the newest, a few silent connections would keep every liveness probe out.
func (r *rejecting) add(c net.Conn) (done func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.conns) == maxRejecting {
		_ = (*r.conns[0]).Close() // this ends its rejection
		r.conns = slices.Delete(r.conns, 0, 1)
	}
	r.conns = append(r.conns, &c)
	return func() {
		_ = c.Close()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.conns = slices.DeleteFunc(r.conns, func(other *net.Conn) bool { return other == &c })
	}
}

// Responder writes the only response of a connection that is rejected because of why.
type Responder func(w io.Writer, why *kv.Error) error

// Listener accepts connections of type *Conn within the limits of its pool. It rejects and closes a connection beyond a
// limit at once. Otherwise that connection would wait in the backlog until another one is closed.
type Listener struct {
	net.Listener
	Pool *Pool
	// TLS is nil for plain text. RejectTLS replaces it beyond a limit, and offers only the protocol that Reject speaks.
	TLS, RejectTLS *tls.Config
	// Reject writes why a connection is rejected. The request is not executed, so it is certainly not applied.
	Reject Responder
	// Overflow, if not nil, reads the start of the request on a connection beyond a limit, and returns what replaces Reject.
	// A liveness probe must succeed on a full node.
	Overflow func(request io.Reader) Responder
	// Stopping reports whether the server has begun to stop.
	Stopping func() bool

	rejections sync.WaitGroup
	lateAlerts atomic.Int32
}

// Marked is a connection to an address for which the operator has made an exception.
type Marked struct {
	net.Conn
	// Plain exempts the connection from TLS. HTTPOnly keeps gRPC from it.
	Plain, HTTPOnly bool
}

// CloseWrite stops sending.
func (m Marked) CloseWrite() error { return closeWrite(m.Conn) }

// HTTPOnly reports whether the client has connected to an address that serves no gRPC.
func (c *Conn) HTTPOnly() bool {
	m, _ := c.socket.(Marked)
	return m.HTTPOnly
}

func (l *Listener) usesTLS(c net.Conn) bool {
	m, _ := c.(Marked)
	return l.TLS != nil && !m.Plain
}

// Accept returns the next connection within the limits.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		release, why := l.Pool.admitConnection(c.RemoteAddr(), l.firstBytes(c))
		if why == nil {
			return l.newConn(network.RawSocket(c), release), nil
		}
		l.Pool.rejected.Add(1)
		done := l.Pool.rejecting.add(c)
		l.rejections.Go(func() {
			defer done()
			l.rejectOverflow(c, why)
		})
	}
}

// Wait blocks until every rejection has been sent. Call it after the last Accept.
func (l *Listener) Wait() { l.rejections.Wait() }

// rejectOverflow responds to a connection beyond a limit. The caller must close c.
func (l *Listener) rejectOverflow(c net.Conn, why *kv.Error) {
	client := c
	if l.usesTLS(c) {
		client = newTLSConn(c, l.RejectTLS, rejectTime)
	}
	// A client may drop a response that comes before its request. After an error, the rejection fails too or does no harm.
	_ = client.SetDeadline(time.Now().Add(rejectTime))
	respond := l.Reject
	if l.Overflow != nil {
		respond = l.Overflow(io.LimitReader(client, maxOverflowBytes))
	} else {
		_, _ = client.Read(make([]byte, 1))
	}
	reject(client, respond, why)
}

// reject sends a rejection. The caller must close c.
func reject(c net.Conn, respond Responder, why *kv.Error) {
	if c.SetWriteDeadline(time.Now().Add(rejectTime)) == nil && respond(c, why) == nil {
		awaitClose(c)
	}
}

// awaitClose stops sending and then reads for a moment. Closing a socket with unread bytes resets the connection, and the
// reset can overtake the response.
func awaitClose(c net.Conn) {
	if closeWrite(c) == nil && c.SetReadDeadline(time.Now().Add(rejectTime)) == nil {
		_, _ = io.CopyN(io.Discard, c, 64<<10)
	}
}
