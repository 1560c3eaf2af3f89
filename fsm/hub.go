package fsm

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	// ringBytes bounds the events of the newest revisions that are kept in memory for watchers. A revision with more
	// than revisionBytes is not kept; watchers read it from the change blocks.
	ringBytes     = 16 << 20
	revisionBytes = 4 << 20
	// eventOverheadBytes estimates the memory of an event without keys and values.
	eventOverheadBytes = 256

	// matchBudget bounds the watchers and events that the dispatcher checks while it holds the lock. Apply needs the
	// same lock at the end of each delivery.
	matchBudget = 2000
	// wakePause is how long the dispatcher pauses for each watcher that it woke beyond the first wakeFree. With many
	// watchers, each of them then receives more events at once, and writes get the processor in the meantime.
	wakePause = 50 * time.Microsecond
	wakeFree  = 16
)

// revisionEvents holds the events of one revision.
type revisionEvents struct {
	rev    kv.Revision
	events []*kv.Event
	bytes  int
	// noValue and noPrevious report that some event lacks a value or previous value that must be read from disk.
	noValue, noPrevious bool
}

// ring holds consecutive revisions, the newest last.
type ring struct {
	revs  []*revisionEvents
	bytes int
}

// add appends a revision and drops the oldest ones beyond most bytes. re is nil if the revision is too big for memory;
// the ring is then empty.
func (r *ring) add(re *revisionEvents, most int) {
	if re == nil || len(r.revs) > 0 && r.revs[len(r.revs)-1].rev+1 != re.rev {
		*r = ring{}
	}
	if re == nil {
		return
	}
	r.revs = append(r.revs, re)
	r.bytes += re.bytes
	for r.bytes > most {
		r.bytes -= r.revs[0].bytes
		r.revs[0] = nil
		r.revs = r.revs[1:]
	}
}

// hub keeps the newest revisions in memory and wakes the watchers that a change concerns (ADR 0012). Apply reports each
// delivery to it and never waits for a watcher.
type hub struct {
	watching atomic.Int64 // watchers, read by Apply without the lock
	ringMax  int
	crowd    int64 // number of watchers up to which none is paced
	pacer    *pacer

	stop     chan struct{} // closed when all watches must end
	stopOnce sync.Once
	wake     chan struct{} // one token
	running  sync.WaitGroup

	mu      sync.Mutex
	started bool
	ring    ring
	newest  kv.Revision // published
	base    kv.Revision // first revision of the data set
	seen    kv.Revision // newest revision that the dispatcher has checked
	// Idle watchers, indexed by their range. An idle watcher has received every event that concerns it. It is removed
	// when a new one concerns it, and added again when it has caught up.
	idle    int
	keys    map[string]map[*Watcher]struct{}
	prefix  map[string]map[*Watcher]struct{}
	lengths map[int]int // number of prefixes of each length
	ranges  map[*Watcher]struct{}
}

func newHub() *hub {
	return &hub{
		ringMax: ringBytes, crowd: crowd, pacer: newPacer(), stop: make(chan struct{}), wake: make(chan struct{}, 1),
		keys: map[string]map[*Watcher]struct{}{}, prefix: map[string]map[*Watcher]struct{}{}, lengths: map[int]int{}, ranges: map[*Watcher]struct{}{},
	}
}

// close ends all watches and waits for the dispatcher. It is idempotent.
func (h *hub) close() {
	h.end()
	h.running.Wait()
}

func (h *hub) end() { h.stopOnce.Do(func() { close(h.stop) }) }

// batchBytes returns the size in bytes at which a watcher's batch ends.
func (h *hub) batchBytes() int {
	if h.watching.Load() > h.crowd {
		return crowdBytes
	}
	return batchBytes
}

// collect returns the events of a transaction that is about to be settled, nil if they are too big for memory. It
// copies keys and values, because they may be slices of whole log entries.
func (h *hub) collect(t *txn) *revisionEvents {
	re := &revisionEvents{rev: t.rev, events: make([]*kv.Event, 0, len(t.slots))}
	for _, s := range t.slots {
		re.bytes += eventOverheadBytes + 2*len(s.key)
		for _, r := range []*record{s.cur, s.next} {
			if r != nil {
				re.bytes += 3 * len(r.value) // including its rendered form
			}
		}
		if re.bytes > revisionBytes {
			return nil
		}
		key := strings.Clone(s.key)
		e := &kv.Event{Type: kv.EventPut, Revision: t.rev, Item: kv.Item{Key: key}}
		switch {
		case s.next != nil && s.next.value != nil:
			e.Item = *s.next.item(key)
			e.Item.Value = cloneValue(e.Item.Value)
		case s.next != nil:
			re.noValue = true
		case s.expired:
			e.Type = kv.EventExpire
		default:
			e.Type = kv.EventDelete
		}
		switch {
		case s.cur != nil && s.cur.value != nil:
			e.Previous = s.cur.item(key)
			e.Previous.Value = cloneValue(e.Previous.Value)
		case s.cur != nil:
			re.noPrevious = true
		}
		re.events = append(re.events, e)
	}
	return re
}

// publish makes the revisions from base to rev available to watchers. fresh holds the events of the newest ones.
func (h *hub) publish(rev, base kv.Revision, fresh []*revisionEvents) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if rev == h.newest {
		return
	}
	for _, re := range fresh {
		h.ring.add(re, h.ringMax)
	}
	if n := len(h.ring.revs); n > 0 && h.ring.revs[n-1].rev != rev {
		h.ring = ring{}
	}
	h.newest, h.base = rev, base
	if h.watching.Load() == 0 {
		h.ring = ring{}
		h.seen = rev
		return
	}
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// fromLocked returns up to batchRevisions revisions, starting with rev. It returns nil if rev is not in memory.
func (h *hub) fromLocked(rev kv.Revision) []*revisionEvents {
	if len(h.ring.revs) == 0 || rev < h.ring.revs[0].rev || rev > h.newest {
		return nil
	}
	i := int(rev - h.ring.revs[0].rev)
	return slices.Clone(h.ring.revs[i:min(len(h.ring.revs), i+batchRevisions)])
}

// run is the dispatcher's goroutine. It wakes watchers until the hub stops.
func (h *hub) run() {
	for {
		select {
		case <-h.wake:
		case <-h.stop:
			return
		}
		woken := 0
		for {
			n, more := h.dispatch()
			woken += n
			if !more {
				break
			}
		}
		if woken <= wakeFree {
			continue
		}
		timer := time.NewTimer(time.Duration(woken-wakeFree) * wakePause)
		select {
		case <-timer.C:
		case <-h.stop:
			timer.Stop()
			return
		}
	}
}

// dispatch checks some of the new revisions and wakes the idle watchers that they concern. It returns the number of
// woken watchers, and whether revisions are left to check.
func (h *hub) dispatch() (woken int, more bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.seen >= h.newest {
		return 0, false
	}
	next := h.seen + 1
	if len(h.ring.revs) == 0 || h.ring.revs[0].rev > next {
		// Some revisions are not in memory. They may concern any watcher.
		woken = h.wakeAllLocked(next)
		h.seen = h.newest
		if len(h.ring.revs) > 0 {
			h.seen = h.ring.revs[0].rev - 1
		}
		return woken, h.seen < h.newest
	}
	cost := 0
	for h.seen < h.newest && cost < matchBudget {
		re := h.ring.revs[int(h.seen+1-h.ring.revs[0].rev)]
		if h.idle > 0 {
			for _, e := range re.events {
				n := h.matchLocked(e.Item.Key, re.rev)
				woken += n
				cost += 1 + n + len(h.ranges) + len(h.lengths)
			}
		}
		cost++
		h.seen = re.rev
	}
	return woken, h.seen < h.newest
}

func (h *hub) matchLocked(key string, rev kv.Revision) (woken int) {
	woken += h.wakeSetLocked(h.keys[key], rev)
	for n := range h.lengths {
		if n <= len(key) {
			woken += h.wakeSetLocked(h.prefix[key[:n]], rev)
		}
	}
	for w := range h.ranges {
		if w.watch.Range.Contains(key) {
			woken += h.wakeLocked(w, rev)
		}
	}
	return woken
}

func (h *hub) wakeSetLocked(set map[*Watcher]struct{}, rev kv.Revision) (woken int) {
	for w := range set {
		woken += h.wakeLocked(w, rev)
	}
	return woken
}

// wakeAllLocked wakes all idle watchers. Each reads from rev on, or from its own position if that is later.
func (h *hub) wakeAllLocked(rev kv.Revision) (woken int) {
	all := func(set map[*Watcher]struct{}) {
		for w := range set {
			if at := max(rev, w.next); at <= h.newest {
				woken += h.wakeLocked(w, at)
			}
		}
	}
	for _, sets := range []map[string]map[*Watcher]struct{}{h.keys, h.prefix} {
		for _, set := range sets {
			all(set)
		}
	}
	all(h.ranges)
	return woken
}

// wakeLocked wakes an idle watcher to read from rev on, unless it has received rev already.
func (h *hub) wakeLocked(w *Watcher, rev kv.Revision) int {
	if rev < w.next {
		return 0
	}
	h.leaveLocked(w)
	w.next = rev
	select {
	case w.wake <- struct{}{}:
	default:
	}
	return 1
}

// restLocked makes w idle. w must have received all events that concern it before w.next.
func (h *hub) restLocked(w *Watcher) {
	w.idle = true
	h.idle++
	set := h.ranges
	switch w.kind {
	case watchKey:
		set = joined(h.keys, w.watch.Range.Start)
	case watchPrefix:
		set = joined(h.prefix, w.watch.Range.Start)
		if len(set) == 0 {
			h.lengths[len(w.watch.Range.Start)]++
		}
	}
	set[w] = struct{}{}
}

func joined(sets map[string]map[*Watcher]struct{}, key string) map[*Watcher]struct{} {
	set := sets[key]
	if set == nil {
		set = map[*Watcher]struct{}{}
		sets[key] = set
	}
	return set
}

// leaveLocked removes w from the idle watchers.
func (h *hub) leaveLocked(w *Watcher) {
	if !w.idle {
		return
	}
	w.idle = false
	h.idle--
	key := w.watch.Range.Start
	switch w.kind {
	case watchKey:
		delete(h.keys[key], w)
		if len(h.keys[key]) == 0 {
			delete(h.keys, key)
		}
	case watchPrefix:
		delete(h.prefix[key], w)
		if len(h.prefix[key]) == 0 {
			delete(h.prefix, key)
			if h.lengths[len(key)]--; h.lengths[len(key)] == 0 {
				delete(h.lengths, len(key))
			}
		}
	default:
		delete(h.ranges, w)
	}
}
