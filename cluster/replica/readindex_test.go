package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// TestReadersFollowTheLeaderAtOnce: when a frozen leader is replaced, its followers ask the new one as soon as
// they know it. They don't wait for a timeout.
func TestReadersFollowTheLeaderAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, f, _ := newAsker("frozen")
		start := time.Now()
		time.AfterFunc(300*time.Millisecond, func() { f.lead("") })
		time.AfterFunc(777*time.Millisecond, func() { f.lead("n2") })
		err := r.onLeader(t.Context(), harmless, func(ctx context.Context, leader roster.LeaderInfo) error {
			return r.whileLeads(ctx, leader, func(ctx context.Context) error {
				if leader.ServerID == "n2" {
					return nil
				}
				<-ctx.Done()
				return kv.Unknown(ctx.Err(), "lost")
			})
		})
		if took := time.Since(start); err != nil || took != 777*time.Millisecond {
			t.Errorf("returned after %v: %v", took, err)
		}
	})
}
