package budget

import (
	"container/list"
	"context"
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

// patienceWithin returns how long a call may wait if it can still be rejected. It leaves a quarter of the time until the
// deadline of ctx, so that the client gets the rejection.
func patienceWithin(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(patience, time.Until(deadline)/4*3)
	}
	return patience
}

// awaitLocked blocks until take has succeeded, and returns true. It returns false after limit, or when ctx ends. It
// unlocks the account while it waits.
func (a *Account) awaitLocked(ctx context.Context, limit time.Duration, take func() bool) bool {
	if take() {
		return true
	}
	w := &waiter{take: take, admitted: make(chan struct{})}
	place := a.waiting.PushBack(w)
	a.mu.Unlock()
	select {
	case <-w.admitted:
	case <-time.After(limit):
	case <-ctx.Done():
	}
	a.mu.Lock()
	select {
	case <-w.admitted:
		return true
	default:
		a.waiting.Remove(place)
		return false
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
