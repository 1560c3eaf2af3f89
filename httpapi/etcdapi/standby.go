package etcdapi

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// promotionWait is how long a write waits for the end of a switch, and promotionCheck how often it looks.
	promotionWait  = 2 * time.Second
	promotionCheck = 10 * time.Millisecond
	// dismissalGrace lets the last responses of a connection leave.
	dismissalGrace = 250 * time.Millisecond
)

// noteRejection marks the connection if err, which may be nil, says that the cluster takes no writes.
func (c *conn) noteRejection(err error) {
	if errors.Is(err, kv.ErrStandby) {
		c.Misdirected.Store(true)
	}
}

// dismiss closes a connection that the gate dismisses. gRPC can't ask a single client to reconnect. etcd's clients
// retry their reads, and resume their watches.
func (s *Server) dismiss(c *conn) {
	if !s.gate.Dismisses(c.Conn) {
		return
	}
	time.AfterFunc(dismissalGrace, func() {
		if s.gate.Dismisses(c.Conn) { // after a promotion, it may have writes in flight
			c.drop()
		}
	})
}

// awaitPromotion delays a write while this standby is about to take writes. A switch brings the clients here before
// that, and etcd's clients retry no write.
func (s *Server) awaitPromotion(ctx context.Context) {
	for range promotionWait / promotionCheck {
		p := s.cfg.Store.StandbyPhase()
		soon := p == kv.StandbyDraining || p == kv.StandbyDrained || p == kv.StandbyPromoting
		if !soon || !wait.For(ctx, promotionCheck) {
			return
		}
	}
}
