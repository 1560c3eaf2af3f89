package watch

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	// ringBytes bounds the events of the newest revisions that are kept in memory for watchers. A revision with more
	// than revisionBytes is not kept; watchers read it from the History.
	ringBytes     = 16 << 20
	revisionBytes = 4 << 20
	// eventOverheadBytes estimates the memory of an event without keys and values.
	eventOverheadBytes = 256

	// matchBudget bounds the watchers and events that the dispatcher checks while it holds the lock. Apply needs the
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

// add appends a revision and drops the oldest ones beyond limit bytes. re is nil if the revision is too big for memory;
// the ring is then empty.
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
	// Idle watchers, indexed by their range. An idle watcher has received every event that concerns it. It is removed
	// when a new one concerns it, and added again when it has caught up.
	idle    map[group]watchers
	lengths map[int]int // number of idle prefixes of each length
	roused  []func()    // what unlock calls

	published sync.Cond // signals a change of newest
}

type watchers map[*Watcher]struct{}

// group names the watchers of one key or one prefix. The zero value names those of all other ranges.
type group struct {
	key    string
	prefix bool
}

func groupOf(r kv.Range) group {
	if r.End == r.Start+"\x00" {
		return group{key: r.Start}
	}
	if _, ok := r.Prefix(); ok {
		return group{r.Start, true}
	}
	return group{}
}

// NewHub returns a hub whose watchers read older revisions from history.
func NewHub(history History) *Hub {
	h := &Hub{
		RingBytes: ringBytes, history: history, wake: make(chan struct{}, 1),
		idle: map[group]watchers{{}: {}}, lengths: map[int]int{},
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
	for _, set := range h.idle {
		for w := range set {
			h.rouseLocked(w)
		}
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

// Add keeps the next revision for Publish. re is nil if the revision is too big for memory.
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
	signal(h.wake)
}

// Replace tells the watchers that a standby has copied the revision base again. Call it after Publish.
func (h *Hub) Replace(base kv.Revision) {
	h.mu.Lock()
	defer h.unlock()
	h.base = base
	h.copies++
	for _, set := range h.idle {
		for w := range set {
			h.wakeLocked(w, w.next)
		}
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

// signal puts a token into wake, unless it has one.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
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
		for _, e := range re.Events {
			ranges := len(h.idle[group{}])
			if ranges == 0 && len(h.idle) == 1 {
				break // no watcher is idle
			}
			cost += 1 + h.matchLocked(e.Item.Key, re.Rev) + ranges + len(h.lengths)
		}
		cost++
		h.seen = re.Rev
	}
	return h.seen < h.newest
}

// matchLocked wakes the idle watchers whose range contains key.
func (h *Hub) matchLocked(key string, rev kv.Revision) (woken int) {
	wake := func(g group) {
		for w := range h.idle[g] {
			if w.watch.Covers(key) { // the watcher tries its patterns itself, because Apply needs this lock
				woken += h.wakeLocked(w, rev)
			}
		}
	}
	wake(group{})
	wake(group{key: key})
	for n := range h.lengths {
		if n <= len(key) {
			wake(group{key[:n], true})
		}
	}
	return woken
}

// wakeAllLocked wakes all idle watchers. Each reads from rev on, or from its own position if that is later.
func (h *Hub) wakeAllLocked(rev kv.Revision) {
	for _, set := range h.idle {
		for w := range set {
			if at := max(rev, w.next); at <= h.newest {
				h.wakeLocked(w, at)
			}
		}
	}
}

// wakeLocked wakes an idle watcher to read from rev on, unless it has received rev already.
func (h *Hub) wakeLocked(w *Watcher, rev kv.Revision) int {
	if rev < w.next {
		return 0
	}
	h.leaveLocked(w)
	w.next = rev
	signal(w.wake)
	h.rouseLocked(w)
	return 1
}

// restLocked makes w idle. w must have received all events that concern it before w.next.
func (h *Hub) restLocked(w *Watcher) {
	w.idle = true
	if h.idle[w.group] == nil {
		h.idle[w.group] = watchers{}
		if w.group.prefix {
			h.lengths[len(w.group.key)]++
		}
	}
	h.idle[w.group][w] = struct{}{}
}

// leaveLocked removes w from the idle watchers.
func (h *Hub) leaveLocked(w *Watcher) {
	if !w.idle {
		return
	}
	w.idle = false
	g := w.group
	delete(h.idle[g], w)
	if len(h.idle[g]) > 0 || g == (group{}) { // the zero group is never removed
		return
	}
	delete(h.idle, g)
	if g.prefix {
		n := len(g.key)
		h.lengths[n]--
		if h.lengths[n] == 0 {
			delete(h.lengths, n)
		}
	}
}
