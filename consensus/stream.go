package consensus

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/peer"
)

// streamLayer implements raft.StreamLayer with connections of package peer. It sets the deadlines of raft's
// messages.
//
// raft keeps idle connections by the address that it dials. Here that address is the server's id, so a server
// that moves leaves no idle connections behind.
type streamLayer struct {
	*peer.Streams
	ioTimeout time.Duration // bounds one message
	// maxQuiet is how long the sender of a snapshot may be silent on all its connections.
	maxQuiet time.Duration
	ended    chan struct{} // receives a value when a connection that another server has opened is closed

	mu    sync.Mutex
	links map[string]*link // by server id
}

// link is the state that all connections from and to one server share.
type link struct {
	addr    atomic.Pointer[string]    // the server's current address
	heard   atomic.Pointer[time.Time] // when bytes of a request last came from the server
	sending atomic.Pointer[conn]      // the open connection that carries a snapshot to the server, or nil
}

func (s *streamLayer) link(id string) *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.links[id] == nil {
		s.links[id] = new(link)
	}
	return s.links[id]
}

var _ raft.StreamLayer = (*streamLayer)(nil)

// Accept returns the next connection that another server has opened.
func (s *streamLayer) Accept() (net.Conn, error) {
	c, err := s.Streams.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c, link: s.link(peer.Dialer(c)), ioTimeout: s.ioTimeout, maxQuiet: s.maxQuiet, ended: s.ended}, nil
}

// locate stores the current address of server id, and returns the address that raft must pass to Dial.
func (s *streamLayer) locate(id raft.ServerID, addr string) raft.ServerAddress {
	s.link(string(id)).addr.Store(&addr)
	return raft.ServerAddress(id)
}

// dialError marks the error of a connection that could not be opened, as opposed to one that broke later.
type dialError struct{ error }

func (e *dialError) Unwrap() error { return e.error }

// Dial connects to a server. The argument server is a result of locate.
func (s *streamLayer) Dial(server raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	link := s.link(string(server))
	to := peer.Target{Server: string(server), Addr: *link.addr.Load()}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := s.Streams.Dial(ctx, to)
	if err != nil {
		return nil, &dialError{err}
	}
	return &conn{Conn: c, link: link, ioTimeout: s.ioTimeout, outbound: true}, nil
}
