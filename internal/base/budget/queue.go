package budget

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

// patience is the longest wait for memory.
const patience = 20 * time.Second

// queue holds the calls that wait for an account, the oldest first. The account's mutex guards it.
type queue struct {
	list.List
	strict bool // no waiter overtakes an older one
}

type waiter struct {
	take     func() bool // takes the memory if it fits
	admitted chan struct{}
}

// errWaited reports that a wait has reached its time limit.
var errWaited = errors.New("no memory became free in time")

// patienceWithin returns how long a call may wait if it can still be rejected. It leaves a quarter of the time until the
// deadline of ctx, so that the client gets the rejection.
func patienceWithin(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(patience, time.Until(deadline)/4*3)
	}
	return patience
}

// await blocks until take has succeeded, and returns nil. Otherwise it returns errWaited after limit, or the error of ctx. mu
// must be locked; await unlocks it while it waits.
func (q *queue) await(ctx context.Context, mu *sync.Mutex, limit time.Duration, take func() bool) error {
	if take() {
		return nil
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	w := &waiter{take: take, admitted: make(chan struct{})}
	place := q.PushBack(w)
	mu.Unlock()
	err := errWaited
	select {
	case <-w.admitted:
	case <-timer.C:
	case <-ctx.Done():
		err = ctx.Err()
	}
	mu.Lock()
	select {
	case <-w.admitted:
		return nil
	default:
		q.Remove(place)
		return err
	}
}

// wake admits the waiters that fit, the oldest first. It runs before the mutex is unlocked, so that no new call overtakes them.
func (q *queue) wake() {
	for e := q.Front(); e != nil; {
		next := e.Next()
		if w, ok := e.Value.(*waiter); ok && w.take() {
			q.Remove(e)
			close(w.admitted)
		} else if q.strict {
			return
		}
		e = next
	}
}
