package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/network"
)

const (
	// handshakeTimeout bounds the handshake of an accepted connection. For the dialer it includes the time to
	// connect.
	handshakeTimeout = 3 * time.Second
	// maxGreeting bounds the accepted connections that have not completed their hello. A new one replaces the
	// oldest, so that silent dialers can't block others.
	maxGreeting = 64
	// acceptPause is the pause after an error of the listener. It doubles with each further error, up to a
	// second.
	acceptPause = 5 * time.Millisecond
)

// Config holds the settings of Open.
type Config struct {
	// ServerID identifies this node in the Raft configuration. It has 1 to MaxNameBytes bytes.
	ServerID string
	// ClusterID returns the id of this node's cluster, or "" if it belongs to none.
	ClusterID func() string
	// Listener accepts connections from other nodes. Port.Close closes it. If it is nil, the port only dials.
	Listener net.Listener
	// Addr is the address at which other nodes reach this one.
	Addr string
	// Waiting, if not nil, returns the node's name and HTTP address while it is no member, and else empty strings.
	Waiting func() (name, httpAddr string)
	// Dial opens a connection to an address.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// TLS encrypts and authenticates all connections (see Trust and Certificates). If it is nil, they are plain text.
	TLS *tls.Config
	// DialPlain lets the port dial again in plain text if the other node has no TLS. See OptionalTLS.
	DialPlain bool
	Logger    *slog.Logger
}

// Port holds all connections between this node and others. Its methods are safe for concurrent use.
type Port struct {
	cfg      Config
	refusals logging.Limiter
	streams  [kinds]*Streams
	calls    callTransport
	closing  chan struct{}
	close    sync.Once
	wg       sync.WaitGroup

	mu       sync.Mutex
	conns    map[*conn]struct{} // every open connection
	attempts map[*attempt]struct{}
	past     map[string]Traffic // of closed connections, for the servers of the last call of Traffic
	greeting []*conn            // accepted connections without a complete hello, the oldest first
	// lastAddresses has an entry for each server that was dialed by name.
	lastAddresses map[string]lastAddress
}

// Open makes a port and starts to accept connections. The handshakes of a kind wait until Accept of its Streams
// is called for the first time.
func Open(cfg Config) *Port {
	p := &Port{
		cfg: cfg, refusals: logging.Limiter{Every: refusalEvery}, conns: make(map[*conn]struct{}),
		attempts: make(map[*attempt]struct{}), closing: make(chan struct{}), lastAddresses: map[string]lastAddress{},
	}
	for k, limit := range map[Kind]int{Raft: 256, Requests: 256, Calls: 1024, Gossip: 256} {
		p.streams[k] = &Streams{
			port: p, kind: k, limit: limit,
			accepted: make(chan net.Conn), open: make(chan struct{}), closing: make(chan struct{}),
		}
	}
	p.calls.port = p
	if cfg.Listener != nil {
		p.wg.Go(p.accept)
	}
	return p
}

// Streams returns the connections of a kind.
func (p *Port) Streams(k Kind) *Streams { return p.streams[k] }

// Close closes the listener and every connection, and waits for the port's goroutines. It is
// idempotent.
func (p *Port) Close() error {
	var err error
	p.close.Do(func() {
		close(p.closing)
		if p.cfg.Listener != nil {
			err = p.cfg.Listener.Close()
		}
		for _, s := range p.streams[Raft:] {
			_ = s.Close()
		}
		p.closeWhere(func(*conn) bool { return true })
	})
	p.wg.Wait()
	return err
}

func (p *Port) closeWhere(match func(*conn) bool) {
	var found []*conn
	p.mu.Lock()
	for c := range p.conns {
		if match(c) {
			found = append(found, c)
		}
	}
	p.mu.Unlock()
	for _, c := range found {
		_ = c.Close()
	}
}

func (p *Port) accept() {
	pause := acceptPause
	for {
		nc, err := p.cfg.Listener.Accept()
		if err != nil {
			select {
			case <-p.closing:
				return
			case <-time.After(pause):
			}
			p.cfg.Logger.Warn("can't accept connections of other nodes", "error", err)
			pause = min(2*pause, time.Second)
			continue
		}
		pause = acceptPause
		c := &conn{socket: network.RawSocket(nc), port: p}
		if optional, ok := nc.(OptionalTLS); ok {
			c.socket, c.optionalTLS = optional.Conn, p.cfg.TLS != nil
		}
		c.Conn = p.secure(c.socket, "", 0)
		if p.track(c) != nil {
			return
		}
		p.wg.Go(func() { p.welcome(c) })
	}
}

// greet reads the hello of an accepted connection.
func (p *Port) greet(c *conn) (hello, error) {
	var oldest *conn
	p.mu.Lock()
	if len(p.greeting) == maxGreeting {
		oldest = p.greeting[0]
		p.greeting = slices.Delete(p.greeting, 0, 1)
	}
	p.greeting = append(p.greeting, c)
	p.mu.Unlock()
	if oldest != nil {
		p.warn("closed a connection to raft-addr: too many have not completed the handshake", "remote", oldest.remote())
		_ = oldest.Close()
	}
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.greeting = slices.DeleteFunc(p.greeting, func(g *conn) bool { return g == c })
	}()
	if c.optionalTLS {
		if err := p.followDialer(c); err != nil {
			return hello{}, err
		}
	}
	h, err := readHello(c)
	if errors.Is(err, errAsksForSign) {
		p.Sign().Send(c.socket) // here maxGreeting still counts the connection
	}
	return h, p.tlsError(err)
}

// welcome completes the handshake of an accepted connection and passes the connection to Accept of its kind.
func (p *Port) welcome(c *conn) {
	deadline := time.Now().Add(handshakeTimeout)
	_ = c.SetDeadline(deadline)
	h, err := p.greet(c)
	status := p.judge(c, h, err)
	if status == statusOK && !c.streams.awaitOpen(deadline) {
		status = statusSilence
	}
	if status != statusSilence {
		_, err = c.Write(encodeResponse(status, p.cfg.ServerID))
	}
	if err != nil || status != statusOK {
		_ = c.Close()
		return
	}
	_ = c.SetDeadline(time.Time{})
	select {
	case c.streams.accepted <- c:
	case <-c.streams.closing:
		_ = c.Close()
	}
}

// judge returns the status of the response to a hello; err is the error of reading it.
func (p *Port) judge(c *conn, h hello, err error) byte {
	own, lenient := p.cfg.ClusterID(), h.Kind.anyNode()
	switch {
	case errors.Is(err, errAsksForSign):
		return statusSilence
	case errors.Is(err, errVersion):
		p.warn("refused a connection of another version of sett; run the same version on all nodes", "remote", c.remote())
		return statusVersion
	case errors.Is(err, ErrEncrypted), errors.Is(err, ErrPlain), errors.Is(err, ErrOtherSecret), errors.Is(err, errCertificate):
		p.warn("refused a connection to raft-addr: "+err.Error(), "remote", c.remote())
		return statusSilence
	case err != nil:
		p.warn("refused a connection to raft-addr that did not begin with Sett's handshake", "remote", c.remote(), "error", err)
		return statusSilence
	case lenient && (own == "" || h.Cluster == ""):
	case own == "":
		p.warn("refused a connection: this node belongs to no cluster yet", "remote", c.remote(), "kind", h.Kind, "from", h.From, "cluster", h.Cluster)
		return statusForeignCluster
	case h.Cluster != own:
		p.warn("refused a connection from another cluster; check the addresses that both clusters use",
			"remote", c.remote(), "kind", h.Kind, "from", h.From, "their_cluster", h.Cluster, "our_cluster", own)
		return statusForeignCluster
	}
	if h.To != p.cfg.ServerID && !(lenient && h.To == "") {
		p.warn("refused a connection meant for another server; an address was probably reused",
			"remote", c.remote(), "kind", h.Kind, "from", h.From, "meant_for", h.To, "we_are", p.cfg.ServerID)
		return statusWrongServer
	}
	c.cluster, c.from = h.Cluster, h.From
	switch err := p.streams[h.Kind].own(c, true); {
	case errors.Is(err, errFull):
		p.warn("refused a connection: too many of its kind are open", "remote", c.remote(), "kind", h.Kind, "from", h.From)
		return statusFull
	case err != nil:
		return statusSilence
	}
	return statusOK
}

// track registers a new connection until it is closed. If the port is closed, track closes the socket. Every connection
// passes here before its first byte is sent or read.
func (p *Port) track(c *conn) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.closing:
		_ = c.socket.Close()
		return net.ErrClosed
	default:
	}
	p.conns[c] = struct{}{}
	return nil
}

type conn struct {
	net.Conn
	socket net.Conn // below TLS, or the same
	port   *Port
	to     Target // the target if this node has dialed, else empty
	// optionalTLS is true if the dialer chooses between TLS and plain text. greet then replaces Conn.
	optionalTLS bool
	// cluster and from are the dialer's names from its hello, if this node has accepted the connection.
	cluster, from string

	streams *Streams // of its kind; nil until the kind is known. Guarded by port.mu
	counted bool     // whether it counts towards the limit of its kind. Guarded by port.mu
	once    sync.Once

	sent, received atomic.Uint64 // bytes
}

func (c *conn) remote() string { return c.socket.RemoteAddr().String() }

// Close closes the connection. It is idempotent.
func (c *conn) Close() error {
	var err error
	c.once.Do(func() {
		c.port.mu.Lock()
		delete(c.port.conns, c)
		c.countLocked(c.port.past)
		if c.counted {
			c.streams.inward--
		}
		c.port.mu.Unlock()
		err = c.socket.Close() // TLS would wait for a frozen node, to say that the connection ends
	})
	return err
}

// refusalEvery is the shortest time between two equal warnings.
const refusalEvery = 10 * time.Second

// warn logs a message at most once in refusalEvery, with the number of equal ones that it has suppressed since.
func (p *Port) warn(msg string, args ...any) {
	ok, same := p.refusals.Count(msg)
	if !ok {
		return
	}
	if same > 0 {
		args = append(args, "same_before", same)
	}
	p.cfg.Logger.Warn(msg, args...)
}
