package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
)

// Target is the destination of a connection.
type Target struct {
	// Server is the id of the server that must respond. For calls it may be empty; any server may respond then.
	Server string
	Addr   string
}

// Streams holds a port's connections of one kind. It is a net.Listener for those that other nodes open.
type Streams struct {
	port  *Port
	kind  Kind
	limit int // bounds the connections that other nodes have opened

	accepted  chan net.Conn
	open      chan struct{} // closed by the first Accept
	closing   chan struct{}
	openOnce  sync.Once
	closeOnce sync.Once

	inward int // connections that count towards limit; guarded by port.mu
}

var _ net.Listener = (*Streams)(nil)

// Accept returns the next connection whose handshake has succeeded. No handshake of this kind completes before
// the first call of Accept.
func (s *Streams) Accept() (net.Conn, error) {
	s.openOnce.Do(func() { close(s.open) })
	select {
	case c := <-s.accepted:
		return c, nil
	case <-s.closing:
		return nil, net.ErrClosed
	}
}

// awaitOpen waits until the first call of Accept. It returns false at deadline, or if s is closed.
func (s *Streams) awaitOpen(deadline time.Time) bool {
	select {
	case <-s.open:
		return true
	case <-s.closing:
	case <-time.After(time.Until(deadline)):
	}
	return false
}

// Addr returns the address at which other nodes reach this one.
func (s *Streams) Addr() net.Addr { return address(s.port.cfg.Addr) }

// address is an address as it was configured. A host name is not resolved here, so that each dial resolves it
// again.
type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

// Close closes all connections of the kind, in both directions. No new ones can be opened after it. It is
// idempotent.
func (s *Streams) Close() error {
	s.closeOnce.Do(func() {
		close(s.closing)
		s.port.closeWhere(func(c *conn) bool { return c.streams == s })
	})
	return nil
}

// Connected reports whether server has an open connection of the kind to this node.
func (s *Streams) Connected(server string) bool {
	s.port.mu.Lock()
	defer s.port.mu.Unlock()
	for c := range s.port.conns {
		if c.streams == s && c.counted && c.from == server {
			return true
		}
	}
	return false
}

// own adds c to s. It fails if s is closed, or if another node has opened c and the limit is reached.
func (s *Streams) own(c *conn, inward bool) error {
	s.port.mu.Lock()
	defer s.port.mu.Unlock()
	select {
	case <-s.closing:
		return net.ErrClosed
	default:
	}
	if inward && s.inward >= s.limit {
		return errFull
	}
	if inward {
		s.inward++
	}
	c.streams, c.counted = s, inward
	if s.kind == Requests || s.kind == Gossip { // those of the other kinds have timeouts that close their connections
		limitUnacked(c.socket)
	}
	return nil
}

var (
	errNoCluster = errors.New("this node belongs to no cluster yet")
	errFull      = errors.New("the other node has too many open connections of this kind")
)

// Dial connects to a node and completes the handshake, within three seconds. If the address belongs to another
// server, or to a server of another cluster, the error is a *kv.Error with the code conflict.
func (s *Streams) Dial(ctx context.Context, to Target) (net.Conn, error) {
	p := s.port
	h := hello{Kind: s.kind, Cluster: p.cfg.ClusterID(), From: p.cfg.ServerID, To: to.Server}
	if h.Cluster == "" && !s.kind.anyNode() {
		return nil, errNoCluster
	}
	greeting, err := h.encode()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	for plain := false; ; plain = true {
		nc, err := p.connect(ctx, to)
		if err != nil {
			p.countFailedDial(to.Server)
			return nil, err
		}
		c := &conn{Conn: nc, socket: nc, port: p, to: to}
		if !plain {
			c.Conn = p.secure(nc, to.Addr, s.kind)
		}
		err = s.shakeHands(ctx, c, greeting)
		if _, misled := errors.AsType[*kv.Error](err); err == nil || misled {
			p.noteAddress(c, err == nil)
		}
		if err == nil {
			return c, nil
		}
		if !p.cfg.DialPlain || !lacksTLS(c, err) {
			return nil, err
		}
		p.warn("another node has no TLS yet; connecting to it in plain text", "address", to.Addr)
	}
}

// shakeHands completes the handshake of a connection that this node has opened. It closes c if that fails.
func (s *Streams) shakeHands(ctx context.Context, c *conn, greeting []byte) error {
	err := s.port.track(c)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	if err = s.own(c, false); err == nil {
		err = s.port.introduce(c, greeting)
	}
	if !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		s.port.countFailedDial(c.to.Server)
		_ = c.Close()
	}
	if errors.Is(err, errCertificate) {
		s.port.warn("can't connect to another node; check the peer certificates of both", "address", c.to.Addr, "error", err)
	}
	return err
}

// introduce sends a hello and checks the response.
func (p *Port) introduce(c *conn, greeting []byte) error {
	if _, err := c.Write(greeting); err != nil {
		return fmt.Errorf("shake hands with %s: %w", c.to.Addr, p.tlsError(err))
	}
	status, from, err := readResponse(c)
	if err != nil {
		return fmt.Errorf("shake hands with %s: %w", c.to.Addr, p.tlsError(err))
	}
	switch {
	case status == statusForeignCluster:
		err = kv.NotApplied(kv.CodeConflict, "server %s at %s belongs to another cluster, or to none", from, c.to.Addr)
	case status == statusWrongServer || c.to.Server != "" && from != c.to.Server:
		err = kv.NotApplied(kv.CodeConflict, "server %s responds at %s, not %s", from, c.to.Addr, c.to.Server)
	case status == statusVersion:
		err = errVersion
	case status == statusFull:
		err = errFull
	case status != statusOK:
		err = fmt.Errorf("%s refused the connection with status %d", c.to.Addr, status)
	default:
		return nil
	}
	p.warn("another node refused a connection", "server", c.to.Server, "address", c.to.Addr, "error", err)
	return err
}

// Dialer returns the id of the server that has opened c. It returns "" unless c is a result of Streams.Accept.
func Dialer(c net.Conn) string {
	if c, ok := c.(*conn); ok {
		return c.from
	}
	return ""
}
