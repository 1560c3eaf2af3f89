package etcdapi

import (
	"context"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

const (
	// promotionWait is how long a write waits for the end of a switch, and promotionCheck how often it looks.
	promotionWait  = 2 * time.Second
	promotionCheck = 10 * time.Millisecond
)

// awaitPromotion delays a write while this standby is about to take writes. A switch brings the clients here before
// that, and etcd's clients retry no write.
func (s *Server) awaitPromotion(ctx context.Context) {
	for range promotionWait / promotionCheck {
		p := s.cfg.Store.StandbyPhase()
		soon := p == kv.StandbyDraining || p == kv.StandbyDrained || p == kv.StandbyPromoting
		if !soon || !sleep.For(ctx, promotionCheck) {
			return
		}
	}
}
