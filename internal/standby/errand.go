package standby

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

// joinTime is how long an errand waits for the repetition of its request.
const joinTime = 10 * time.Second

// errands runs the checks that can take longer than a request. Equal requests share one run, also one after the other,
// until one of them has got its result.
type errands struct {
	running sync.WaitGroup

	mu      sync.Mutex
	byKey   map[string]*errand
	stopped bool
}

// purpose identifies an errand.
type purpose struct {
	Step   kv.SwitchStep
	Source *kv.StandbySource
	// After is the fence of the last attempt to switch.
	After pair.Fence
}

type errand struct {
	cancel  context.CancelFunc
	waiters int
	expiry  *time.Timer // runs while there are no waiters

	done  chan struct{}
	fence pair.Fence
	err   error
}

// join returns the result of do, or the error of ctx.
func (s *errands) join(
	ctx context.Context, p purpose, do func(context.Context) (pair.Fence, error),
) (pair.Fence, error) {
	key, err := json.Marshal(p)
	if err != nil {
		return pair.Fence{}, err
	}
	e := s.enter(string(key), do)
	if e == nil {
		return pair.Fence{}, kv.NotApplied(kv.CodeNoLeader, "the leader is stopping; retry")
	}
	select {
	case <-e.done:
		s.forget(string(key), e)
		return e.fence, e.err
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e.waiters--
	if e.waiters == 0 {
		e.expiry = time.AfterFunc(joinTime, func() { s.forget(string(key), e) })
	}
	return pair.Fence{}, ctx.Err()
}

// enter returns nil after stop.
func (s *errands) enter(key string, do func(context.Context) (pair.Fence, error)) *errand {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return nil
	}
	if e := s.byKey[key]; e != nil && (e.waiters > 0 || e.expiry.Stop()) {
		e.waiters++
		return e
	}
	ctx, cancel := context.WithCancel(context.Background())
	e := &errand{cancel: cancel, waiters: 1, done: make(chan struct{})}
	s.byKey[key] = e
	s.running.Go(func() {
		defer close(e.done)
		e.fence, e.err = do(ctx)
	})
	return e
}

func (s *errands) forget(key string, e *errand) {
	e.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey[key] == e {
		delete(s.byKey, key)
	}
}

// stop ends all errands, and waits for them.
func (s *errands) stop() {
	s.mu.Lock()
	s.stopped = true
	for _, e := range s.byKey {
		e.cancel()
	}
	s.mu.Unlock()
	s.running.Wait()
}
