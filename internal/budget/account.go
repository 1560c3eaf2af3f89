package budget

import (
	"sync"
	"time"

	"github.com/settkv/sett/kv"
)

// Account bounds the bytes, or the number, of things in flight. It never queues: it rejects what doesn't fit, so that
// overload costs the node nothing. It is safe for concurrent use.
//
// One token may use the whole capacity. A quarter more is then left for the other tokens, so that it can't keep them out.
type Account struct {
	capacity int64
	// allowance is what all other grants may hold beside one that is too big to leave them as much of the capacity.
	allowance int64

	mu      sync.Mutex
	used    int64
	byToken map[string]int64 // no entry is 0
	major   int64            // what the grant holds that leaves less than the allowance; 0 if there is none
}

// NewAccount returns an empty account.
func NewAccount(capacity int64) *Account {
	return &Account{capacity: capacity, byToken: map[string]int64{}}
}

// newRequestAccount returns an empty account in which a request of any size and small ones don't keep each other out.
func newRequestAccount(capacity int64) *Account {
	a := NewAccount(capacity)
	a.allowance = capacity / 8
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
	return a.used+n <= a.capacity+g.Spare || others <= a.allowance || a.inReserveLocked(g.Token, n)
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

// Add takes n more even if it doesn't fit. It is for memory that can no longer be rejected.
func (g *Grant) Add(n int64) {
	g.Account.mu.Lock()
	defer g.Account.mu.Unlock()
	g.addLocked(n)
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
	if g.major {
		g.major, a.major = false, 0
	}
	if a.allowance > 0 && a.major == 0 && g.held > a.capacity-a.allowance {
		g.major, a.major = true, g.held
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
