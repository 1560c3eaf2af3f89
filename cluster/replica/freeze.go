package replica

import (
	"context"
	"sync"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// minFreeze is the shortest pause of the process that counts. Stored results are kept that much longer than promised.
	minFreeze = 10 * time.Second
	// thawTime is how long after a freeze the node may still read requests that have waited in its sockets.
	thawTime = 15 * time.Second
	// maxFreeze is the longest freeze after which a write with an idempotency key still has time to be applied.
	maxFreeze = kv.OnceWindow - time.Minute
)

// freezes notices that the process was stopped, as by SIGSTOP or `docker pause`. The zero value knows of no freeze.
type freezes struct {
	mu           sync.Mutex
	ran          time.Time // when the process was last seen running
	began, ended time.Time // of the last freeze
}

// watch records every second that the process is running, so that an idle node is not mistaken for a frozen one. It
// returns when ctx ends.
func (f *freezes) watch(ctx context.Context) {
	for running := true; running; running = wait.For(ctx, wait.UntilTick(time.Second)) {
		f.waited()
	}
}

// waited returns how long a request that the node reads now may have waited for the end of a freeze.
func (f *freezes) waited() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if !f.ran.IsZero() && now.Sub(f.ran) > minFreeze {
		if f.ran.Sub(f.ended) > thawTime { // otherwise requests from the freeze before may still be unread
			f.began = f.ran
		}
		f.ended = now
	}
	f.ran = now
	if now.Sub(f.ended) > thawTime {
		return 0
	}
	return now.Sub(f.began)
}

// receivedAt returns the earliest cluster time, in milliseconds, at which a request with the idempotency key o may have
// reached this node. It returns 0 if there is no key, or if this node does not know the time. The state machine rejects a
// command that arrives so late that the result of an earlier attempt may be forgotten.
func (r *Replica) receivedAt(o kv.Idempotency) (uint64, error) {
	if o.Key == "" {
		return 0, nil
	}
	waited := r.freezes.waited()
	if waited > maxFreeze {
		return 0, retryLater(kv.CodeNotReady, "this node was frozen for %v, and can't tell a new write from one whose idempotency key "+
			"has expired meanwhile; retry on another node, or in %v", waited.Round(time.Second), thawTime)
	}
	now, ok := r.fsm.ClusterTime()
	if !ok {
		return 0, nil
	}
	return uint64(now.Add(-waited).UnixMilli()), nil
}
