package standby

// Any client of etcd can disarm the fence, and a stopped etcd can't say whether it has taken writes since. So each node
// of a drained standby keeps etcd in sight, in case that it becomes the leader. A node that was down or cut off must
// read etcd's revision again before it promotes.

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// blindAfter is the longest gap between two observations of a drained etcd.
const blindAfter = 10 * time.Second

func (f *Follower) blind() bool {
	at := f.witnessed.Load()
	return at == nil || time.Since(*at) > blindAfter
}

// witness keeps f.witnessed current until ctx ends.
func (f *Follower) witness(ctx context.Context, rec role.Record) {
	if rec.Source.Kind != kv.SourceEtcd || !rec.IsStandby() {
		return
	}
	if rec.Phase != kv.StandbyDrained && rec.Phase != kv.StandbyPromoting {
		<-ctx.Done() // the next record may be that of the drain
		f.witnessed.Store(new(time.Now()))
		return
	}
	src, err := f.cfg.Open(rec.Way(), rec.SourceID)
	if err != nil {
		return
	}
	defer src.Close()
	for ok := true; ok; ok = wait.For(ctx, headPause) {
		asking, cancel := context.WithTimeout(ctx, probeTimeout)
		head, err := src.Head(asking)
		cancel()
		seen := err == nil && head.Revision == rec.Final
		if err != nil { // members that are stopping or have stopped are still in sight
			err = src.Retire(ctx, rec.Fence, rec.Final)
			seen = (err == nil || errors.Is(err, role.ErrRunning)) && !f.blind()
		}
		if seen {
			f.witnessed.Store(new(time.Now()))
		} else if head.Revision > rec.Final {
			f.witnessed.Store(nil)
		}
	}
}
