package gate

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// The measured memory of waiting calls, with the stacks of their goroutines, and without their connections.
const (
	// WatchBytes is the memory of an idle watch that shares a stream, if its query takes shortQueryBytes at most.
	WatchBytes      = 2560
	shortQueryBytes = 256 + rangeBytes
	// callBytes is the memory of a call that waits in its handler, and followBytes that of each of its Follow calls.
	callBytes   = 26 << 10
	followBytes = 8 << 10
	// watchStreamBytes is the memory of a stream that watches share, with its unsent responses.
	watchStreamBytes = 40 << 10
	// rangeBytes is the memory of a range or a pattern without its text, and starBytes that of a star in a pattern.
	rangeBytes = 192
	starBytes  = 24
	// keyCopies is how many times a waiter holds its key.
	keyCopies = 6
	// inFlightBytes is the memory of an ordinary call. The first freeCalls of them are not counted.
	inFlightBytes = 18 << 10
	freeCalls     = 256
	// A token is small while it holds at most one part in smallShare of the capacity.
	smallShare = 48
)

// waits is the gate's side of listener.Waits. It knows what each token holds, so that one can't lock the others out.
type waits struct {
	account *listener.Waits
	reads   atomic.Int64 // that wait for a revision

	mu      sync.Mutex
	byToken map[string]int64 // no entry is 0
}

func (w *waits) take(token string, n int64, p listener.Priority) error {
	if w.add(token, n) <= w.account.Max/smallShare && token != "" {
		p = max(p, listener.ForSmallToken)
	}
	if w.account.Take(n, p) {
		return nil
	}
	w.add(token, -n)
	err := kv.Errorf(kv.CodeOverloaded, "this node has reached its limit of open watches, waiting requests and "+
		"connections (%d MiB); use another node, or give it more memory", w.account.Max>>20)
	err.RetryAfter = time.Second
	return err
}

func (w *waits) free(token string, n int64) {
	if n > 0 {
		w.add(token, -n)
		w.account.Free(n)
	}
}

func (w *waits) add(token string, n int64) (held int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	held = w.byToken[token] + n
	w.byToken[token] = held
	if held == 0 {
		delete(w.byToken, token)
	}
	return held
}

// countInCrowd counts an ordinary call, which may have to wait for a slot or for a leader. It does so only while many
// are in flight and a quarter of Waits is used. Otherwise the slots bound their memory, and a put is spared the locks.
func (c *Call) countInCrowd() error {
	g, w := c.g, c.g.waits.account
	if w.Used() < w.Max/4 || c.Reserved || !c.Authenticated() || g.Calls.Used() < min(freeCalls, g.Calls.Capacity()) {
		return nil
	}
	return c.takeWaiting(inFlightBytes, listener.ForRequest)
}

// takeWaiting makes the call hold n bytes of Waits, instead of those that it holds.
func (c *Call) takeWaiting(n int64, p listener.Priority) error {
	c.freeWaiting()
	err := c.g.waits.take(c.memory.Token, n, p)
	if err == nil {
		c.waitBytes = n
	}
	return err
}

func (c *Call) freeWaiting() {
	c.g.waits.free(c.memory.Token, c.waitBytes)
	c.waitBytes = 0
}

// countAsWaiting makes the call hold n bytes of Waits until it ends, instead of its slot among the calls in flight.
// The memory of its request moves there too. Otherwise candidates with big values could keep all writes out.
func (c *Call) countAsWaiting(n int64, p listener.Priority) error {
	if err := c.takeWaiting(n+c.memory.Held(), p); err != nil {
		return err
	}
	c.slot.Release()
	c.memory.Release()
	return nil
}

// countAsWatch is countAsWaiting for a call that counts for the limits on the number of watches too.
func (c *Call) countAsWatch(n int64) error {
	g := c.g
	if err := c.countAsWaiting(n, listener.ForWatch); err != nil {
		return err
	}
	c.slot = budget.Grant{Account: g.Watches, Token: c.memory.Token}
	if c.slot.Grow(1) != nil {
		return kv.Errorf(kv.CodeOverloaded, "this node has reached its limit of open watches; use another node")
	}
	watches := func(u *client) *int { return &u.watches }
	release, full := g.clients.open(c.names, "open watches", g.cfg.Limits.Watches, watches)
	if full != nil {
		return full
	}
	c.cleanup = append(c.cleanup, release)
	return nil
}

// watchMemory returns the memory of an idle watch.
func watchMemory(q *kv.Watch) int64 {
	n := 0
	for _, r := range q.Ranges() {
		n += rangeBytes + len(r.Start) + len(r.End)
	}
	for _, text := range q.Match.Texts() {
		n += 2*rangeBytes + 3*len(text) + starBytes*strings.Count(text, "*")
	}
	long := int64(max(0, n-shortQueryBytes)) * 9 / 8 // the allocator rounds up
	if q.Stream != 0 {
		return WatchBytes + long
	}
	return callBytes + long
}

// ExpectRevision counts a read as waiting until it ends, because this node has not applied its minimum revision.
func (s Session) ExpectRevision() error {
	if err := s.c.countAsWaiting(callBytes, listener.ForRead); err != nil {
		return err
	}
	reads := &s.c.g.waits.reads
	reads.Add(1)
	s.c.cleanup = append(s.c.cleanup, func() { reads.Add(-1) })
	return nil
}

// Serving returns the number of calls in flight, with the reads that wait for a revision.
func (g *Gate) Serving() int64 { return g.Calls.Used() + g.waits.reads.Load() }

// HoldWatchStream counts a stream that the caller's watches share, until release is called. It may outlast the call.
func (c *Call) HoldWatchStream() (release func(), err error) {
	return c.holdWaiting(watchStreamBytes, listener.ForWatch)
}

// HoldRenewalStream is HoldWatchStream for renewals. No number of watches makes a client lose its lease.
func (c *Call) HoldRenewalStream() (release func(), err error) {
	return c.holdWaiting(callBytes, listener.ForRequest)
}

func (c *Call) holdWaiting(n int64, p listener.Priority) (release func(), err error) {
	w, token := &c.g.waits, c.memory.Token
	if err := w.take(token, n, p); err != nil {
		return nil, err
	}
	return func() { w.free(token, n) }, nil
}
