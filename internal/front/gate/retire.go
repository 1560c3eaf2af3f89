package gate

import (
	"context"
	"time"

	"github.com/settkv/sett/internal/front/listener"
	"github.com/settkv/sett/kv"
)

const (
	// proxyDelay is how long after a switch a proxy may still lead new connections to the old source.
	proxyDelay = 30 * time.Second
	// minConnAge bounds the rate at which a reader must connect again meanwhile.
	minConnAge = time.Second
)

// tenure lasts until the cluster next hands its writes over.
type tenure struct {
	over context.Context
	end  context.CancelFunc
	// Connections that were opened before settled were meant for the previous tenure.
	settled time.Time
}

func newTenure(settled time.Time) *tenure {
	t := &tenure{settled: settled}
	t.over, t.end = context.WithCancel(context.Background())
	return t
}

// Retire notes that a switch has made this cluster the standby.
func (g *Gate) Retire() { g.tenure.Swap(newTenure(time.Now().Add(proxyDelay))).end() }

// Dismisses reports whether c, which may be nil, should be closed because its client wants the cluster that takes
// writes. Behind a proxy or a name, only a new connection can reach that.
func (g *Gate) Dismisses(c *listener.Conn) bool {
	if c == nil || g.Store().StandbyPhase() != kv.StandbyFollowing {
		return false
	}
	return c.Misdirected.Load() || c.Opened.Before(g.tenure.Load().settled) && time.Since(c.Opened) > minConnAge
}

// Tenure returns a context that the next call of Retire ends.
func (s Session) Tenure() context.Context { return s.c.g.tenure.Load().over }

// Fenced reports whether the cluster is a source whose switch has not ended.
func (s Session) Fenced() bool { return s.c.g.Store().StandbyPhase() == kv.StandbyFenced }
