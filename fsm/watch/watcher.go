package watch

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// A batch ends with the revision that reaches one of these limits.
	batchEvents = 1000
	batchBytes  = 256 << 10
	crowdBytes  = 32 << 10 // for more than crowd watchers
	crowd       = 16
	// batchRevisions bounds the revisions that are searched for one batch in memory, and historyRevisions in the History.
	batchRevisions   = 4096
	historyRevisions = 1 << 16
)

// Watcher follows the changes of a range. It is not safe for concurrent use, except for Close, Position and Rouse. Recent events come from
// memory, others from disk. A slow watcher delays neither writes nor other watchers. It fails if history is compacted before the watcher has read
// it.
type Watcher struct {
	hub   *Hub
	hold  *budget.Hold
	watch kv.Watch
	spans []span // all but their keys are guarded by hub.mu
	begun kv.Revision
	wake  chan struct{} // one token
	// since is when Next began to wait. A call that ctx ended leaves it to the next one.
	since time.Time
	// within is the number of changes of revision next that were returned or skipped. It is not 0 only if the revision
	// is too big for memory and is returned in parts.
	within int
	// base is the first revision of the data set that the watcher follows. It is 0 until the watcher has reported the
	// restore with which it begins.
	base    kv.Revision
	copies  uint32 // of the hub, when base was set
	prepaid bool   // it has waited for the memory of its next event from the History
	dozes   bool   // its caller waits with DozeAtMost instead of Next
	stored  bool   // it reads revision From from the History
	// stale is set if the next batch is a reset. listing is the rest of the keys that follow a reset.
	stale   bool
	listing listing

	// next is the first revision that the watcher has not received, as far as is known. idle reports that the hub knows
	// of no event for the watcher. resume is set while the watcher dozes, and alarm rouses it. All are guarded by
	// hub.mu.
	next   kv.Revision
	resume func()
	alarm  *time.Timer
	idle   bool
	closed bool
	// release ends the hold on the revision of listing. It may be nil, and is guarded by hub.mu too.
	release func()
}

// Watch starts to follow changes. It returns invalid-argument if From is later than the revision after the newest
// one, unless Future is set. The caller must check afterwards that From is not compacted, and must close the watcher.
func (h *Hub) Watch(watch kv.Watch) (*Watcher, error) {
	ranges := watch.Narrowed()
	w := &Watcher{hub: h, watch: watch, spans: make([]span, len(ranges)), wake: make(chan struct{}, 1)}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := context.Cause(h.life); err != nil {
		return nil, err
	}
	for i, keys := range ranges {
		h.numbered++
		w.spans[i] = span{keys: keys, watcher: w, number: h.numbered}
	}
	w.begun, w.base, w.next = h.newest, h.base, max(watch.From, h.base+1) // the first revision has no changes
	w.copies = h.copies
	switch {
	case watch.Initial && (watch.From <= 1 || watch.From > h.newest+1):
		w.Reset()
	case watch.From == 0:
		w.next = h.newest + 1
	case watch.From > h.newest+1 && !watch.Future:
		err := kv.Errorf(kv.CodeInvalidArgument, "revision %d is in the future: a watch begins at %d at the latest", watch.From, h.newest+1)
		err.Reason = kv.ReasonFutureRevision
		return nil, err
	case watch.From == h.base && h.base > 1: // revision 1 is the empty store, any other base a restore
		w.base = 0
	}
	// From here on, Apply collects events for the hub. The hub lacks the events of revisions that are committed but not
	// published yet; watchers read those from disk.
	h.watching.Add(1)
	h.start.Do(func() { h.running.Go(h.run) })
	if w.next > h.newest {
		h.restLocked(w)
	}
	return w, nil
}

// Admit makes the values that Next reads count for h, until Next is called again.
func (w *Watcher) Admit(h *budget.Hold) { w.hold = h }

// BeginInHistory makes the watcher read its first revision from the History, even if that is in memory.
func (w *Watcher) BeginInHistory() { w.stored = true }

// Revision returns the store's revision when the watch began.
func (w *Watcher) Revision() kv.Revision { return w.begun }

// Close ends the watch. It is idempotent.
func (w *Watcher) Close() {
	h := w.hub
	h.mu.Lock()
	defer h.unlock()
	if w.closed {
		return
	}
	w.closed = true
	w.releaseLocked()
	h.leaveLocked(w)
	for i := range w.spans {
		h.spans = h.spans.remove(&w.spans[i])
	}
	wait.Signal(w.wake) // for a waiting Next
	h.rouseLocked(w)
	if h.watching.Add(-1) == 0 {
		h.ring = ring{}
		h.seen = h.newest
	}
}

// Next blocks until there are changes and returns their events in order, whole revisions at a time. A revision that is
// too big for memory is returned in parts. If there are no events for Watch.Progress, Next returns the revision up to
// which the watcher has received everything. It returns compacted if history was compacted before the watcher read it.
func (w *Watcher) Next(ctx context.Context) (kv.WatchBatch, error) {
	if w.watch.Initial {
		return w.nextOfCopy(ctx)
	}
	return w.nextChanges(ctx)
}

func (w *Watcher) nextChanges(ctx context.Context) (b kv.WatchBatch, err error) {
	w.hold.Drop()
	if w.since.IsZero() {
		w.since = time.Now()
	}
	defer func() {
		if b.Revision != 0 {
			w.since = time.Time{}
		}
	}()
	var progress <-chan time.Time
	if w.watch.Progress > 0 {
		timer := time.NewTimer(w.watch.Progress - time.Since(w.since))
		defer timer.Stop()
		progress = timer.C
	}
	due := func() bool { return w.watch.Progress > 0 && time.Since(w.since) >= w.watch.Progress }
	w.prepaid = false
	for {
		revs, at, idle, err := w.look()
		if errors.Is(err, errRestored) {
			return kv.WatchBatch{Revision: at, Restored: true}, nil
		}
		if err != nil {
			return kv.WatchBatch{}, err
		}
		if idle {
			if due() && w.within == 0 { // no progress is reported in the middle of a revision
				return kv.WatchBatch{Revision: at}, nil
			}
			if w.dozes && w.within == 0 && w.hub.life.Err() == nil {
				return kv.WatchBatch{}, ctx.Err()
			}
			select {
			case <-w.wake:
			case <-progress:
			case <-ctx.Done():
				return kv.WatchBatch{}, ctx.Err()
			case <-w.hub.life.Done():
				return kv.WatchBatch{}, context.Cause(w.hub.life)
			}
			continue
		}
		var batch []*kv.Event
		next, inMemory := at, false
		if w.within == 0 && !(w.stored && at == w.watch.From) {
			batch, next, inMemory = w.fromMemory(revs, at)
		}
		if !inMemory {
			if batch, next, err = w.fromHistory(ctx, at); errors.Is(err, ErrAgain) {
				continue
			} else if err != nil {
				return kv.WatchBatch{}, err
			}
		}
		w.moveTo(next)
		if len(batch) > 0 {
			return kv.WatchBatch{Events: batch, Revision: next - 1, Partial: w.within > 0}, nil
		}
		if due() {
			return kv.WatchBatch{Revision: next - 1}, nil
		}
		if err := ctx.Err(); err != nil {
			return kv.WatchBatch{}, err
		}
	}
}

// DozeAtMost lets the caller wait for events without a goroutine. It returns true if Next would block. It then calls
// resume once: when Next may have something to return, after limit unless that is 0, or after Rouse. resume must not
// block. The contexts are not watched: after ending one of them, call Watcher.Rouse or Hub.Rouse.
//
// After the first call of DozeAtMost, Next returns the zero batch instead of waiting between two revisions.
func (w *Watcher) DozeAtMost(resume func(), limit time.Duration, contexts ...context.Context) bool {
	w.dozes = true
	if w.stale || len(w.listing.rest) > 0 {
		return false
	}
	if w.watch.Progress > 0 {
		w.since = cmp.Or(w.since, time.Now())
		left := w.watch.Progress - time.Since(w.since)
		if left <= 0 {
			return false
		}
		limit = min(left, cmp.Or(limit, left))
	}
	h := w.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	ended := slices.ContainsFunc(contexts, func(ctx context.Context) bool { return ctx.Err() != nil })
	if ended || h.life.Err() != nil || w.closed || w.replacedLocked() || !w.idle && w.next <= h.newest {
		return false
	}
	h.restLocked(w)
	w.resume = resume
	if limit > 0 {
		w.alarm = time.AfterFunc(limit, w.Rouse)
	}
	return true
}

// Rouse resumes the watcher if it dozes.
func (w *Watcher) Rouse() {
	w.hub.mu.Lock()
	defer w.hub.unlock()
	w.hub.rouseLocked(w)
}

// errRestored reports that a restore has replaced the data that a watcher follows.
var errRestored = errors.New("the data was replaced by a restore")

// look returns the revision at which the watcher continues, and the revisions from there on that are in memory. idle
// reports that there is nothing to read; at is then its progress. If a restore has
// replaced the data, look returns errRestored and its revision, and the watcher continues after it.
func (w *Watcher) look() (revs []*Revision, at kv.Revision, idle bool, err error) {
	h := w.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case w.closed:
		// A closed watcher must not become idle, because nothing would remove it from the hub.
		return nil, 0, false, kv.Errorf(kv.CodeNotReady, "the watch was closed")
	case w.replacedLocked():
		h.leaveLocked(w)
		w.copies = h.copies
		w.base, w.next, w.within = h.base, max(h.base+1, w.watch.From), 0
		return nil, h.base, false, errRestored
	case w.idle:
		return nil, w.progressLocked(), true, nil
	case w.next > h.newest:
		h.restLocked(w)
		return nil, w.progressLocked(), true, nil
	}
	return h.fromLocked(w.next), w.next, false, nil
}

// progressLocked returns the revision up to which the watcher has received everything. For an idle watcher this
// includes the revisions that the hub has checked.
func (w *Watcher) progressLocked() kv.Revision {
	switch h := w.hub; {
	case w.next == w.watch.From && w.next > h.newest: // it may begin in the future
		return h.newest
	case w.idle:
		return max(w.next-1, h.seen)
	}
	return w.next - 1
}

// Position implements request.Positioner.
func (w *Watcher) Position() kv.Revision {
	h := w.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if w.idle {
		return w.progressLocked()
	}
	return 0
}

func (w *Watcher) moveTo(next kv.Revision) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	w.next = next
}

// fromMemory selects the watcher's events from revs, which begin at revision at. ok is false if revs is empty, if
// the first revision lacks a value that the watcher needs, or if its events are not admitted. They need admission because
// a slow watcher keeps them after the hub has dropped them.
func (w *Watcher) fromMemory(revs []*Revision, at kv.Revision) (batch []*kv.Event, next kv.Revision, ok bool) {
	for _, limit := range [...]int{w.hub.batchBytes(), budget.FreeBytes / 8} {
		batch, next, ok = w.pick(revs, at, limit)
		var size int64
		for _, e := range batch {
			size += eventMemory(eventBytes(e))
		}
		if w.hold.Try(budget.Value{Bytes: size}) {
			return batch, next, ok
		}
	}
	return nil, at, false
}

// eventMemory estimates the memory of an event with so many bytes of keys and small values, its rendered form included.
func eventMemory(bytes int) int64 { return int64(eventOverheadBytes + 2*bytes) }

// pick is fromMemory for a batch that ends at limit bytes, without admission.
func (w *Watcher) pick(revs []*Revision, at kv.Revision, limit int) (batch []*kv.Event, next kv.Revision, ok bool) {
	next = at
	size := 0
	concerns := func(e *kv.Event) bool { return w.watch.Selects(e.Item.Key) }
	for _, re := range revs {
		if re.big && w.overlaps(re.first, re.last) {
			break
		}
		if first := slices.IndexFunc(re.Events, concerns); first >= 0 {
			events := re.eventsFor(&w.watch)
			if events == nil {
				break // return the events before this revision first; the next call reads it from disk
			}
			for _, e := range events[first:] {
				if concerns(e) {
					batch = append(batch, e)
					size += eventBytes(e)
				}
			}
		}
		next = re.Rev + 1
		if len(batch) >= batchEvents || size >= limit {
			break
		}
	}
	return batch, next, next > at
}

// overlaps reports whether the ranges of w contain a key from first to last.
func (w *Watcher) overlaps(first, last string) bool {
	for i := range w.spans {
		if overlaps(w.spans[i].keys, first, last) {
			return true
		}
	}
	return false
}

func eventBytes(e *kv.Event) int {
	n := len(e.Item.Key) + len(e.Item.Value) + 100
	if e.Previous != nil {
		n += len(e.Previous.Value)
	}
	return n
}

// replacedLocked reports whether w has yet to report a restore.
func (w *Watcher) replacedLocked() bool { return w.base != w.hub.base || w.copies != w.hub.copies }
