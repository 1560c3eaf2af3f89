package watch

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// ringBytes bounds the events of the newest revisions that are kept in memory for watchers. A revision with more
	// than revisionBytes is not kept; watchers read it from the History.
	ringBytes     = 16 << 20
	revisionBytes = 4 << 20
	// eventOverheadBytes estimates the memory of an event without keys and values.
	eventOverheadBytes = 256

	// matchBudget bounds the spans and events that the dispatcher checks while it holds the lock. Apply needs the
	// same lock at the end of each delivery.
	matchBudget = 2000
)

// Revision holds the events of one revision.
type Revision struct {
	Rev    kv.Revision
	Events []*kv.Event
	// NoValue and NoPrevious report that some event lacks a value or previous value that must be read from the History.
	NoValue, NoPrevious bool
	// WithPrevious is set if Events lacks previous values that the watchers can share. Its first call reads them, and every
	// call returns the complete events, or nil if that has failed.
	WithPrevious func() []*kv.Event
	bytes        int
	// big is set if Events is left out. All changed keys then lie from first to last.
	big         bool
	first, last string
}

// BigRevision stands for a revision whose events are too big for memory. Only the watchers of a key from first to last
// read it from the History.
func BigRevision(rev kv.Revision, first, last string) *Revision {
	re := &Revision{Rev: rev, big: true, first: strings.Clone(first), last: strings.Clone(last)}
	re.Reserve(len(first)+len(last), 0)
	return re
}

// eventsFor returns the events for a watch, or nil if it must read them from the History.
func (r *Revision) eventsFor(q *kv.Watch) []*kv.Event {
	switch {
	case r.NoValue || q.Previous && r.NoPrevious:
		return nil
	case q.Previous && r.WithPrevious != nil:
		return r.WithPrevious()
	}
	return r.Events
}

// Reserve counts the memory of an event with so many bytes of key and values. It returns false if the revision becomes too
// big for memory.
func (r *Revision) Reserve(key, values int) bool {
	r.bytes += eventOverheadBytes + 2*key + 3*values // including its rendered form
	return r.bytes <= revisionBytes
}

// ring holds consecutive revisions, the newest last.
type ring struct {
	revs  []*Revision
	bytes int
}

// add appends a revision and drops the oldest ones beyond limit bytes. re is nil if its keys are unknown; the
// ring is then empty.
func (r *ring) add(re *Revision, limit int) {
	if re == nil || len(r.revs) > 0 && r.revs[len(r.revs)-1].Rev+1 != re.Rev {
		*r = ring{}
	}
	if re == nil {
		return
	}
	r.revs = append(r.revs, re)
	r.bytes += re.bytes
	for r.bytes > limit {
		r.bytes -= r.revs[0].bytes
		r.revs[0] = nil
		r.revs = r.revs[1:]
	}
}

// Hub keeps the newest revisions in memory and wakes the watchers that a change concerns. Calls of Add and Publish must not
// overlap. All other methods are safe for concurrent use.
type Hub struct {
	// RingBytes bounds the memory of the newest revisions. Tests change it before the first watch.
	RingBytes int

	history  History
	watching atomic.Int64 // number of watchers; Apply reads it without the lock
	fresh    ring         // not published yet

	life    context.Context // its cause is the error that ends all watches
	end     context.CancelCauseFunc
	start   sync.Once     // of the dispatcher
	wake    chan struct{} // one token
	running sync.WaitGroup

	mu     sync.Mutex
	ring   ring
	newest kv.Revision // published
	base   kv.Revision // first revision of the data set
	copies uint32      // counts the calls of Replace
	seen   kv.Revision // newest revision that the dispatcher has checked
	// An idle watcher has received every event that concerns it. It is removed when a new one concerns it, and added
	// again when it has caught up.
	idle map[*Watcher]struct{}
	// spans has all ranges of the idle watchers. A change removes only the spans that it hits, so an event costs a
	// watcher of 100 prefixes no more than a watcher of one.
	spans    *span
	numbered uint64   // counts the spans
	roused   []func() // what unlock calls

	published sync.Cond // signals a change of newest
}

// NewHub returns a hub whose watchers read older revisions from history.
func NewHub(history History) *Hub {
	h := &Hub{
		RingBytes: ringBytes, history: history, wake: make(chan struct{}, 1),
		idle: map[*Watcher]struct{}{},
	}
	h.published.L = &h.mu
	h.life, h.end = context.WithCancelCause(context.Background())
	return h
}

// Stop ends all watches with the error reason. Only the reason of the first call counts.
func (h *Hub) Stop(reason error) {
	h.end(reason)
	h.Rouse()
}

// Rouse resumes all watchers that doze.
func (h *Hub) Rouse() {
	h.mu.Lock()
	defer h.unlock()
	for w := range h.idle {
		h.rouseLocked(w)
	}
}

// rouseLocked resumes w if it dozes. The caller must release the lock with unlock.
func (h *Hub) rouseLocked(w *Watcher) {
	if w.resume != nil {
		h.roused, w.resume = append(h.roused, w.resume), nil
	}
	if w.alarm != nil {
		w.alarm.Stop()
		w.alarm = nil
	}
}

// unlock releases the lock before it resumes the roused watchers, so that Apply doesn't wait for that.
func (h *Hub) unlock() {
	roused := h.roused
	h.roused = nil
	h.mu.Unlock()
	for _, resume := range roused {
		resume()
	}
}

// Close ends all watches and waits for the dispatcher. It is idempotent.
func (h *Hub) Close() {
	h.Stop(&kv.Error{Code: kv.CodeNotReady, Msg: "this node is stopping; watch on another node", RetryAfter: time.Second})
	h.running.Wait()
}

// Watched reports whether there is a watcher. Without one, the state machine need not call Add.
func (h *Hub) Watched() bool { return h.watching.Load() > 0 }

// Add keeps the next revision for Publish. re is nil if its keys are unknown.
func (h *Hub) Add(re *Revision) { h.fresh.add(re, h.RingBytes) }

// batchBytes returns the size in bytes at which a watcher's batch ends.
func (h *Hub) batchBytes() int {
	if h.watching.Load() > crowd {
		return crowdBytes
	}
	return batchBytes
}

// Publish makes the revisions up to rev available to watchers. base is the first revision of the data set. A new base tells
// watchers that a restore has replaced the data.
func (h *Hub) Publish(rev, base kv.Revision) {
	fresh := h.fresh.revs
	h.fresh = ring{}
	h.mu.Lock()
	defer h.mu.Unlock()
	if rev == h.newest {
		return
	}
	for _, re := range fresh {
		h.ring.add(re, h.RingBytes)
	}
	if n := len(h.ring.revs); n > 0 && h.ring.revs[n-1].Rev != rev {
		h.ring = ring{}
	}
	h.newest, h.base = rev, base
	h.published.Broadcast()
	if !h.Watched() {
		h.ring = ring{}
		h.seen = rev
		return
	}
	wait.Signal(h.wake)
}

// Replace tells the watchers that a standby has copied the revision base again. Call it after Publish.
func (h *Hub) Replace(base kv.Revision) {
	h.mu.Lock()
	defer h.unlock()
	h.base = base
	h.copies++
	for w := range h.idle {
		h.wakeLocked(w, w.next)
	}
}

// Await blocks until rev is published. Call it only for a revision whose Publish is certain to come.
func (h *Hub) Await(rev kv.Revision) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for h.newest < rev {
		h.published.Wait()
	}
}

// fromLocked returns up to batchRevisions revisions, starting with rev. It returns nil if rev is not in memory.
func (h *Hub) fromLocked(rev kv.Revision) []*Revision {
	if len(h.ring.revs) == 0 || rev < h.ring.revs[0].Rev || rev > h.newest {
		return nil
	}
	i := int(rev - h.ring.revs[0].Rev)
	return slices.Clone(h.ring.revs[i:min(len(h.ring.revs), i+batchRevisions)])
}

// run is the dispatcher's goroutine. It wakes watchers until the hub stops.
func (h *Hub) run() {
	for {
		select {
		case <-h.wake:
		case <-h.life.Done():
			return
		}
		for h.dispatch() {
		}
	}
}

// dispatch checks some of the new revisions and wakes the idle watchers that they concern. It reports whether
// revisions are left to check.
func (h *Hub) dispatch() (more bool) {
	h.mu.Lock()
	defer h.unlock()
	if h.seen >= h.newest {
		return false
	}
	next := h.seen + 1
	if len(h.ring.revs) == 0 || h.ring.revs[0].Rev > next {
		// Some revisions are not in memory. They may concern any watcher.
		h.wakeAllLocked(next)
		h.seen = h.newest
		if len(h.ring.revs) > 0 {
			h.seen = h.ring.revs[0].Rev - 1
		}
		return h.seen < h.newest
	}
	cost := 0
	for h.seen < h.newest && cost < matchBudget {
		re := h.ring.revs[int(h.seen+1-h.ring.revs[0].Rev)]
		if re.big {
			cost += h.matchLocked(re.first, re.last, re.Rev)
		}
		for _, e := range re.Events {
			if len(h.idle) == 0 {
				break
			}
			cost += 1 + h.matchLocked(e.Item.Key, e.Item.Key, re.Rev)
		}
		cost++
		h.seen = re.Rev
	}
	return h.seen < h.newest
}

// matchLocked wakes the idle watchers whose ranges contain a key from first to last. They try their patterns
// themselves, because Apply needs this lock. It returns the number of spans that it has checked.
func (h *Hub) matchLocked(first, last string, rev kv.Revision) (checked int) {
	q := search{first: first, last: last}
	h.spans = q.in(h.spans, func(w *Watcher) bool {
		h.wakeLocked(w, rev)
		return !w.idle
	})
	return q.visited
}

// wakeAllLocked wakes all idle watchers. Each reads from rev on, or from its own position if that is later.
func (h *Hub) wakeAllLocked(rev kv.Revision) {
	for w := range h.idle {
		if at := max(rev, w.next); at <= h.newest {
			h.wakeLocked(w, at)
		}
	}
}

// wakeLocked wakes w to read from rev on, if it is idle and has not received rev.
func (h *Hub) wakeLocked(w *Watcher, rev kv.Revision) {
	if !w.idle || rev < w.next {
		return
	}
	h.leaveLocked(w)
	w.next = rev
	wait.Signal(w.wake)
	h.rouseLocked(w)
}

// restLocked makes w idle. w must have received all events that concern it before w.next.
func (h *Hub) restLocked(w *Watcher) {
	w.idle = true
	h.idle[w] = struct{}{}
	for i := range w.spans {
		h.spans = h.spans.insert(&w.spans[i])
	}
}

// leaveLocked removes w from the idle watchers.
func (h *Hub) leaveLocked(w *Watcher) {
	w.idle = false
	delete(h.idle, w)
}
