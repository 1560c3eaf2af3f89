package etcdapi

import (
	"context"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/wait"
)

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
		// A node that fails only the check of access serves its own machine, and tells the others why it rejects them.
		for gate.FirstFailure(s.cfg.Store.Ready(), gate.CheckAccess) != "" {
			if !wait.For(s.closing, readyPoll) {
				return
			}
		}
		close(s.uptime.Load().begun)
		for s.cfg.Store.Absent() == nil {
			if !wait.For(s.closing, wait.UntilTick(time.Second)) {
				return
			}
		}
		last := s.uptime.Swap(newUptime())
		wait.For(s.closing, removalGrace)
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
