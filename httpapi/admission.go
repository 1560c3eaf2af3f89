package httpapi

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/settkv/sett/kv"
)

// requestWeight is the weight of a write besides its body: key, headers, command and its place in the proposal queue.
const requestWeight = 1 << 10

// admission bounds the bytes, or the number, of the requests in flight on this node. It never queues: it rejects a request
// that doesn't fit, so that overload costs the node nothing.
//
// One token may use the whole capacity. A quarter more is then left for the other tokens, so that it can't keep them out.
type admission struct {
	capacity int64
	gauge    prometheus.Gauge

	mu      sync.Mutex
	used    int64
	byToken map[string]int64 // no entry is 0
}

func newAdmission(capacity int64, gauge prometheus.Gauge) *admission {
	return &admission{capacity: capacity, gauge: gauge, byToken: map[string]int64{}}
}

// grant is the part of an admission that one request holds. Only one goroutine may use it.
type grant struct {
	a     *admission
	token string // its name, or ""; it must not change while the grant holds anything
	spare int64  // how far the request may exceed the capacity
	held  int64
}

// fits reports whether the grant may grow by n. A request bigger than the whole capacity fits when no other request holds
// anything.
func (g *grant) fits(n int64) bool {
	g.a.mu.Lock()
	defer g.a.mu.Unlock()
	return g.fitsLocked(n)
}

func (g *grant) fitsLocked(n int64) bool {
	a := g.a
	if a.used+n <= a.capacity+g.spare || a.used == g.held {
		return true
	}
	reserve := a.capacity / 4
	if g.token == "" || a.byToken[g.token]+n > reserve*3/4 {
		return false
	}
	taken := a.capacity // or more, by a request that was alone
	for _, held := range a.byToken {
		taken = max(taken, held)
	}
	return a.used+n <= taken+reserve
}

// grow takes n more, or fails with code overloaded.
func (g *grant) grow(n int64) error {
	g.a.mu.Lock()
	defer g.a.mu.Unlock()
	if !g.fitsLocked(n) {
		return errOverloaded()
	}
	g.addLocked(n)
	return nil
}

// release returns all that the grant holds. It may be called more than once.
func (g *grant) release() {
	if g.held == 0 {
		return
	}
	g.a.mu.Lock()
	defer g.a.mu.Unlock()
	g.addLocked(-g.held)
}

func (g *grant) addLocked(n int64) {
	a := g.a
	g.held += n
	a.used += n
	a.gauge.Add(float64(n))
	if a.byToken[g.token] += n; a.byToken[g.token] == 0 {
		delete(a.byToken, g.token)
	}
}

// admitRead counts bytes that are about to be read for the answer. They stay in memory until the client has received
// them. A few are free, so that most reads need no lock.
func (x *exchange) admitRead(n int) error {
	x.reading += int64(n)
	if x.reading <= freeValueBytes {
		return nil
	}
	defer func() { x.reading = 0 }()
	return x.grant.grow(x.reading)
}

func errOverloaded() *kv.Error {
	e := kv.NotApplied(kv.CodeOverloaded, "the requests in flight on this node have reached max-inflight-bytes; retry after the seconds in Retry-After, or use another node")
	e.RetryAfter = retryAfterDefault
	return e
}

// waitingBytes is the memory of a waiting request, for example one that waits for a leader: its goroutine, its
// connection's buffers and its headers. It was measured with 20 000 such requests.
const waitingBytes = 14 << 10

// adminRequests is how many requests about the cluster are served beyond the limit. An administrator must reach a node
// whose clients all wait for a leader.
const adminRequests = 64
