package replica

import (
	"context"
	"sync"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

const (
	// probePause is the shortest time between the starts of two checks of the quorum for probes.
	probePause = 100 * time.Millisecond
	// maxProbeWaiters bounds the probes that wait, because they need no token and pass no admission.
	maxProbeWaiters = 64
)

// QuorumCheck reports whether a majority of the voters confirms a leader that can commit. It writes nothing, and its
// cost does not grow with the number of calls. It takes at most twice cluster.ReportTimeout.
func (r *Replica) QuorumCheck() kv.Check {
	return r.trials.quorum.join(func() kv.Check {
		ctx, cancel := context.WithTimeout(r.life, cluster.ReportTimeout)
		defer cancel()
		ok, reason := r.confirmQuorum(ctx)
		return health.NoQuorum.Unless(ok, reason)
	})
}

// sharedCheck runs one check at a time. Callers that arrive meanwhile share the next run, so that no result is older
// than its request. The zero value is ready for use.
type sharedCheck struct {
	mu      sync.Mutex
	waiters int
	newest  *checkRun
}

type checkRun struct {
	began  time.Time     // zero while callers can join; guarded by sharedCheck.mu
	done   chan struct{} // closed once result is set
	result kv.Check
}

// join returns the result of a run of check that begins after the call. The first caller of each run executes it.
func (s *sharedCheck) join(check func() kv.Check) kv.Check {
	s.mu.Lock()
	if s.waiters >= maxProbeWaiters {
		s.mu.Unlock()
		return health.ProbesWait.Of()
	}
	s.waiters++
	previous := s.newest
	if previous == nil || !previous.began.IsZero() {
		s.newest = &checkRun{done: make(chan struct{})}
	}
	run := s.newest
	s.mu.Unlock()
	if run != previous {
		s.execute(run, previous, check)
	}
	<-run.done
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiters--
	return run.result
}

func (s *sharedCheck) execute(run, previous *checkRun, check func() kv.Check) {
	defer close(run.done)
	if previous != nil {
		<-previous.done
		<-time.After(time.Until(previous.began.Add(probePause)))
	}
	s.mu.Lock()
	run.began = time.Now()
	s.mu.Unlock()
	run.result = check()
}
