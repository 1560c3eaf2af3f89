package budget

import (
	"cmp"
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
)

// Account bounds the bytes, or the number, of things in flight. Grow rejects an amount that doesn't fit, and
// Await waits for it. It is safe for concurrent use.
//
// A single token may use the whole capacity. So that it can't starve the others, they may then use a reserve of another
// quarter of the capacity.
type Account struct {
	capacity int64
	// allowance is how much all other grants may hold together beside an oversized one. A grant is oversized if it
	// leaves less than allowance of the capacity.
	allowance int64

	mu      sync.Mutex
	used    int64
	byToken map[string]int64 // no entry is 0
	major   int64            // what the oversized grant holds; 0 if there is none

	waiting queue
	parked  int64  // what the waiting grants hold
	lead    *Grant // may grow beyond the capacity until it is released, so that grants never wait for each other
}

// NewAccount returns an empty account.
func NewAccount(capacity int64) *Account {
	return &Account{capacity: capacity, byToken: map[string]int64{}}
}

// NewSlots returns an empty account for grants that take 1 each. It admits those that wait strictly in order, so a
// release costs the same however many wait.
func NewSlots(capacity int64) *Account {
	a := NewAccount(capacity)
	a.waiting.strict = true
	return a
}

// Capacity returns the capacity without the reserve for tokens.
func (a *Account) Capacity() int64 { return a.capacity }

// Used returns what all grants hold.
func (a *Account) Used() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.used
}

// Waiting returns the number of calls that wait for the account.
func (a *Account) Waiting() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.waiting.Len()
}

// inReserveLocked reports whether a token that holds little may take n beyond the capacity.
func (a *Account) inReserveLocked(token string, n int64) bool {
	reserve := a.capacity / 4
	if token == "" || a.byToken[token]+n > reserve*3/4 {
		return false
	}
	taken := a.capacity // or more, by a request that was alone
	for _, held := range a.byToken {
		taken = max(taken, held)
	}
	return a.used+n <= taken+reserve
}

func (a *Account) addLocked(token string, n int64) {
	a.used += n
	if a.byToken[token] += n; a.byToken[token] == 0 {
		delete(a.byToken, token)
	}
}

// Grant is the part of an account that one request holds. Only one goroutine may use it.
type Grant struct {
	Account *Account
	// Token is the name of the caller's token, or "". It must not change while the grant holds anything.
	Token string
	// Spare is how far the request may exceed the capacity.
	Spare int64
	held  int64
	major bool // held is Account.major
}

// Fits reports whether the grant may grow by n. Beyond the capacity, it fits if all grants except the biggest stay within
// the account's allowance. So a request bigger than the whole capacity fits when the others hold little or nothing.
func (g *Grant) Fits(n int64) bool {
	g.Account.mu.Lock()
	defer g.Account.mu.Unlock()
	return g.fitsLocked(n)
}

func (g *Grant) fitsLocked(n int64) bool {
	a := g.Account
	others := a.used + n - max(a.major, g.held+n)
	return a.used+n <= a.capacity+g.Spare || a.lead == g || others <= a.allowance || a.inReserveLocked(g.Token, n)
}

// Grow takes n more, or fails with code overloaded.
func (g *Grant) Grow(n int64) error {
	g.Account.mu.Lock()
	defer g.Account.mu.Unlock()
	if !g.fitsLocked(n) {
		return Overloaded()
	}
	g.addLocked(n)
	return nil
}

// Await is like Grow, but waits for memory. It returns the error of ctx, or code overloaded if the wait takes too long.
//
// Invariant (no deadlock): if grants that wait hold nearly all that is used, one of them becomes the account's lead.
func (g *Grant) Await(ctx context.Context, n int64) error {
	a := g.Account
	a.mu.Lock()
	defer a.mu.Unlock()
	if g.fitsLocked(n) {
		g.addLocked(n)
		return nil
	}
	held := g.held
	a.parked += held
	admitted := a.awaitLocked(ctx, patienceWithin(ctx), func() bool {
		if !g.fitsLocked(n) {
			if held == 0 || a.lead != nil || a.used-a.parked > a.allowance {
				return false
			}
			a.lead = g
		}
		a.parked -= held
		g.addLocked(n)
		return true
	})
	if !admitted {
		a.parked -= held
		return cmp.Or[error](ctx.Err(), Overloaded())
	}
	return nil
}

// Held returns what the grant holds.
func (g *Grant) Held() int64 { return g.held }

// Add takes n more even if it doesn't fit. It is for memory that can no longer be rejected. A negative n returns memory.
func (g *Grant) Add(n int64) {
	g.Account.mu.Lock()
	defer g.Account.mu.Unlock()
	g.addLocked(n)
	if n < 0 {
		g.Account.waiting.wake()
	}
}

// Release returns all that the grant holds. It may be called more than once.
func (g *Grant) Release() {
	if g.held != 0 {
		g.Add(-g.held)
	}
}

func (g *Grant) addLocked(n int64) {
	a := g.Account
	g.held += n
	a.addLocked(g.Token, n)
	if g.held == 0 && a.lead == g {
		a.lead = nil
	}
	if g.major {
		g.major, a.major = false, 0
	}
	if a.allowance > 0 && a.major == 0 && g.held > a.capacity-a.allowance {
		g.major, a.major = true, g.held
	}
}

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

// Overloaded returns the error of a request that doesn't fit.
func Overloaded() *kv.Error {
	return errOverloaded("the requests in flight on this node have reached max-inflight-bytes; retry later, or use another node")
}

func errNoMemory() *kv.Error {
	return errOverloaded("the responses that this node is sending have reached their share of max-inflight-bytes; retry later, or use another node")
}

func errOverloaded(msg string) *kv.Error {
	return &kv.Error{Code: kv.CodeOverloaded, Outcome: kv.OutcomeNotApplied, Msg: msg, RetryAfter: time.Second}
}
