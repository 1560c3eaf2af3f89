package standby

import (
	"context"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// replayPause is the pause between two looks at the store's revision.
const replayPause = 5 * time.Millisecond

// mirrorResults copies the new results of idempotency keys, if the source has such keys. A result waits for its write,
// or a retry after a forced switch could be confirmed without its data.
func (j *job) mirrorResults(ctx context.Context) error {
	src, ok := j.src.(role.SettSource)
	if !ok {
		return nil
	}
	err := src.Results(ctx, func(rev kv.Revision, some []role.Result) error {
		for j.revision() < rev {
			if !wait.For(ctx, replayPause) {
				return ctx.Err()
			}
		}
		return j.store.AddResults(ctx, j.rec.Version, some)
	})
	if err == nil {
		j.link.Load().warm.Store(true)
	}
	return err
}

// awaitResults waits for a leader's first copy of the results. There may be millions, and a drain has no time for them.
func (f *Follower) awaitResults(ctx context.Context) error {
	return f.awaitWork(ctx, func() bool {
		l := f.link.Load()
		if l == nil {
			return false
		}
		_, hasResults := l.src.(role.SettSource)
		return !hasResults || l.warm.Load()
	})
}
