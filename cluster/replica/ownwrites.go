package replica

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// ownWritePatience is how long after a write's response stale reads wait for that write. It covers an election. Without
// a quorum the write may never arrive, and stale reads must go on.
const ownWritePatience = 3 * time.Second

// ownWrites remembers the newest revision in a response to a write that this node has forwarded. The leader responds
// before this node has applied the write.
type ownWrites struct{ newest atomic.Pointer[ownWrite] }

type ownWrite struct {
	revision kv.Revision
	at       time.Time
}

// note records that a client is about to get a response with the revision rev.
func (o *ownWrites) note(rev kv.Revision) {
	for {
		old := o.newest.Load()
		if old != nil && old.revision >= rev || o.newest.CompareAndSwap(old, &ownWrite{rev, time.Now()}) {
			return
		}
	}
}

// awaitOwnWrites waits until this node has applied the writes that it has acknowledged, so that a stale read sees them. It
// gives up ownWritePatience after the last one, or after half of the time that ctx has left.
func (r *Replica) awaitOwnWrites(ctx context.Context, w *request.Trace) {
	last := r.ownWrites.newest.Load()
	if last == nil || last.revision <= r.Revision() {
		return
	}
	start := time.Now()
	limit := ownWritePatience - start.Sub(last.at)
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, deadline.Sub(start)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	// After an error the read gets older data, which its level allows.
	_ = r.whileServing(ctx, func(ctx context.Context) error { return r.fsm.WaitRevision(ctx, last.revision) })
	w.Queue = time.Since(start)
}
