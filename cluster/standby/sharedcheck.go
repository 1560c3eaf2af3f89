package standby

// A check can take longer than the request that asks for it. If it ended with its request, it would never finish. So a
// check runs by itself, and a repeated request joins it.
//
// For example, comparing all keys takes 25 seconds, and a request has 10. The first two requests time out. The third
// one joins the same comparison, and gets its result after 5 seconds.

import (
	"context"
	"sync"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// joinTime is how long the result of a check waits for a request.
const joinTime = 10 * time.Second

// sharedChecks has the running checks. Equal requests share one, until one of them has got its result.
type sharedChecks struct {
	life    context.Context
	running sync.WaitGroup

	mu    sync.Mutex
	byKey map[string]*sharedCheck
}

// purpose identifies a check.
type purpose struct {
	Step   kv.SwitchStep
	Source *kv.StandbySource
	// After is the fence of the last attempt to switch.
	After role.Fence
}

type sharedCheck struct {
	done  chan struct{}
	fence role.Fence
	err   error
}

// join returns the result of do, or the error of ctx. do must end by itself.
func (s *sharedChecks) join(
	ctx context.Context, p purpose, do func(context.Context) (role.Fence, error),
) (role.Fence, error) {
	key := string(codec.EncodeJSON(p))
	s.mu.Lock()
	c := s.byKey[key]
	if c == nil && s.life.Err() == nil {
		c = &sharedCheck{done: make(chan struct{})}
		s.byKey[key] = c
		s.running.Go(func() {
			c.fence, c.err = do(s.life)
			close(c.done)
			wait.For(s.life, joinTime)
			s.forget(key, c)
		})
	}
	s.mu.Unlock()
	if c == nil {
		return role.Fence{}, kv.NotApplied(kv.CodeNoLeader, "the leader is stopping; retry")
	}
	select {
	case <-c.done:
		s.forget(key, c)
		return c.fence, c.err
	case <-ctx.Done():
		return role.Fence{}, ctx.Err()
	}
}

func (s *sharedChecks) forget(key string, c *sharedCheck) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey[key] == c {
		delete(s.byKey, key)
	}
}

// wait waits for all checks. life must have ended.
func (s *sharedChecks) wait() {
	s.mu.Lock()
	clear(s.byKey)
	s.mu.Unlock()
	s.running.Wait()
}
