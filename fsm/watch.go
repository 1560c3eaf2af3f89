package fsm

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

const (
	// A batch ends with the revision that reaches one of these limits.
	batchEvents = 1000
	batchBytes  = 256 << 10
	crowdBytes  = 32 << 10 // for more than crowd watchers
	// batchRevisions bounds the revisions that are searched for one batch.
	batchRevisions = 4096
)

// The kinds of watched ranges, by which the hub indexes its watchers.
const (
	watchRange = iota
	watchKey
	watchPrefix
)

// Watcher follows the changes of a range. It is not safe for concurrent use, except for Close. Recent events come from
// memory, others from disk. A slow watcher delays nobody. It fails if history is compacted before the watcher has read
// it.
type Watcher struct {
	admitted
	f     *FSM
	watch kv.Watch
	kind  int
	begun kv.Revision
	wake  chan struct{} // one token
	// debt is the cost of the last batch, for which the watcher has not waited yet. See pacer.
	debt int
	// since is when Next began to wait. A call that ctx ended leaves it to the next one.
	since time.Time
	// within is the number of changes of revision next that were returned or skipped. It is not 0 only if the revision
	// is too big for memory and is returned in parts.
	within int
	// base is the first revision of the data set that the watcher follows. It is 0 until the watcher has reported the
	// restore with which it begins.
	base kv.Revision

	// next is the first revision that the watcher has not received, as far as is known. idle reports that the hub knows
	// of no event for the watcher. Both are guarded by f.hub.mu.
	next   kv.Revision
	idle   bool
	closed bool
}

// Watch starts to follow changes. It returns invalid-argument if watch.From is later than the revision after the newest
// one, and compacted if it is older than the oldest revision that is kept. The caller must close the watcher.
func (f *FSM) Watch(watch kv.Watch) (*Watcher, error) {
	if err := f.err(); err != nil {
		return nil, err
	}
	w := &Watcher{f: f, watch: watch, wake: make(chan struct{}, 1)}
	if watch.Range.End == watch.Range.Start+"\x00" {
		w.kind = watchKey
	} else if _, ok := watch.Range.Prefix(); ok {
		w.kind = watchPrefix
	}
	h := f.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	select {
	case <-h.stop:
		return nil, f.watchEnd()
	default:
	}
	p := f.pub.Load()
	w.begun, w.base, w.next = h.newest, h.base, max(watch.From, h.base+1) // the first revision has no changes
	if watch.From == h.base && h.base > firstRevision {
		w.base = 0
	}
	switch {
	case watch.From == 0:
		w.next = h.newest + 1
	case watch.From > h.newest+1:
		return nil, kv.Errorf(kv.CodeInvalidArgument, "revision %d is in the future: a watch begins at %d at the latest", watch.From, h.newest+1)
	case watch.From < p.compact:
		return nil, p.compacted(watch.From)
	}
	// From here on, Apply collects events for the hub. The hub lacks the events of revisions that are committed but not
	// published yet; watchers read those from disk.
	h.watching.Add(1)
	if !h.started {
		h.started = true
		h.running.Go(h.run)
	}
	if w.next > h.newest {
		h.restLocked(w)
	}
	return w, nil
}

// watchEnd returns the reason why all watches end.
func (f *FSM) watchEnd() error {
	if err := f.err(); err != nil {
		return err
	}
	return &kv.Error{Code: kv.CodeNotReady, Msg: "this node is stopping; watch on another node", RetryAfter: time.Second}
}

// Revision returns the store's revision when the watch began.
func (w *Watcher) Revision() kv.Revision { return w.begun }

// Close ends the watch. It is idempotent.
func (w *Watcher) Close() {
	h := w.f.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if w.closed {
		return
	}
	w.closed = true
	h.leaveLocked(w)
	select {
	case w.wake <- struct{}{}: // wakes a waiting Next
	default:
	}
	if h.watching.Add(-1) == 0 {
		h.ring = ring{}
		h.seen = h.newest
	}
}

// Next blocks until there are changes and returns their events in order, whole revisions at a time. A revision that is
// too big for memory is returned in parts. If there are no events for Watch.Progress, Next returns the revision up to
// which the watcher has received everything. It returns compacted if history was compacted before the watcher read it.
func (w *Watcher) Next(ctx context.Context) (answer kv.WatchBatch, err error) {
	w.hold.Drop()
	if w.since.IsZero() {
		w.since = time.Now()
	}
	defer func() {
		if err == nil {
			w.since = time.Time{}
		}
	}()
	var progress <-chan time.Time
	if w.watch.Progress > 0 {
		timer := time.NewTimer(w.watch.Progress - time.Since(w.since))
		defer timer.Stop()
		progress = timer.C
	}
	due := false // Watch.Progress has passed
	if w.debt > 0 && w.f.hub.watching.Load() > w.f.hub.crowd && !w.f.hub.pacer.wait(ctx, w.debt, progress, w.f.hub.stop) {
		select {
		case <-ctx.Done():
			return kv.WatchBatch{}, ctx.Err()
		case <-w.f.hub.stop:
			return kv.WatchBatch{}, w.f.watchEnd()
		default:
			if w.within == 0 { // no progress is reported in the middle of a revision
				return kv.WatchBatch{Revision: w.told()}, nil
			}
		}
	}
	w.debt = 0
	paid := false // the first event from disk has been admitted
	for {
		revs, at, told, err := w.look()
		if errors.Is(err, errRestored) {
			return kv.WatchBatch{Revision: at, Restored: true}, nil
		}
		if err != nil {
			return kv.WatchBatch{}, err
		}
		if told {
			if due {
				return kv.WatchBatch{Revision: w.told()}, nil
			}
			select {
			case <-w.wake:
				continue
			case <-progress:
				due = true
				continue
			case <-ctx.Done():
				return kv.WatchBatch{}, ctx.Err()
			case <-w.f.hub.stop:
				return kv.WatchBatch{}, w.f.watchEnd()
			}
		}
		var batch []*kv.Event
		next, ok := at, false
		if w.within == 0 {
			batch, next, ok = w.fromMemory(revs, at)
		}
		fromDisk := !ok
		if !ok {
			before := w.f.pub.Load()
			if batch, next, w.within, err = w.history(at, paid); err != nil {
				w.hold.Drop()
				var short *shortage
				if paid = errors.As(err, &short); paid {
					err = w.hold.Await(ctx, short.need...)
				} else {
					err = w.pause(ctx, before, err)
				}
				if err != nil {
					return kv.WatchBatch{}, err
				}
				continue
			}
		}
		w.moveTo(next)
		if len(batch) > 0 {
			w.debt = batchPrice(batch, fromDisk)
			return kv.WatchBatch{Events: batch, Revision: next - 1, Partial: w.within > 0}, nil
		}
		select {
		case <-progress:
			due = true
		default:
		}
		if due {
			return kv.WatchBatch{Revision: next - 1}, nil
		}
		if err := ctx.Err(); err != nil {
			return kv.WatchBatch{}, err
		}
	}
}

// errRestored reports that a restore has replaced the data that a watcher follows.
var errRestored = errors.New("the data was replaced by a restore")

// look returns the revision at which the watcher continues, and the revisions from there on that are in memory. told
// reports that there is nothing to read and that the watcher is idle. If a restore has replaced the data, look returns
// errRestored and its revision, and the watcher continues after it.
func (w *Watcher) look() (revs []*revisionEvents, at kv.Revision, told bool, err error) {
	h := w.f.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case w.closed:
		// A closed watcher must not become idle, because nothing would remove it from the hub.
		return nil, 0, false, kv.Errorf(kv.CodeNotReady, "the watch was closed")
	case w.base != h.base:
		h.leaveLocked(w)
		w.base, w.next, w.within = h.base, h.base+1, 0
		return nil, h.base, false, errRestored
	case w.idle:
		return nil, 0, true, nil
	case w.next > h.newest:
		h.restLocked(w)
		return nil, 0, true, nil
	}
	return h.fromLocked(w.next), w.next, false, nil
}

// told returns the revision up to which the watcher has received everything. For an idle watcher this includes the
// revisions that the hub has checked.
func (w *Watcher) told() kv.Revision {
	h := w.f.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if w.idle {
		return max(w.next-1, h.seen)
	}
	return w.next - 1
}

func (w *Watcher) moveTo(next kv.Revision) {
	h := w.f.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	w.next = next
}

// fromMemory selects the watcher's events from revs, which begin at revision at. ok is false if revs is empty, if
// the first revision lacks a value that the watcher needs, or if its events are not admitted. They need admission because
// a slow watcher keeps them after the hub has dropped them.
func (w *Watcher) fromMemory(revs []*revisionEvents, at kv.Revision) (batch []*kv.Event, next kv.Revision, ok bool) {
	for _, most := range [...]int{w.f.hub.batchBytes(), budget.FreeBytes / 8} {
		batch, next, ok = w.pick(revs, at, most)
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

// pick is fromMemory for a batch that ends at most bytes, without admission.
func (w *Watcher) pick(revs []*revisionEvents, at kv.Revision, most int) (batch []*kv.Event, next kv.Revision, ok bool) {
	next = at
	size := 0
	for _, re := range revs {
		mine := 0
		for _, e := range re.events {
			if !w.watch.Range.Contains(e.Item.Key) {
				continue
			}
			if re.noValue || re.noPrevious && w.watch.Previous {
				// Return the events before this revision first. The next call reads it from disk.
				return batch[:len(batch)-mine], next, next > at
			}
			batch = append(batch, e)
			mine++
			size += eventBytes(e)
		}
		next = re.rev + 1
		if len(batch) >= batchEvents || size >= most {
			break
		}
	}
	return batch, next, next > at
}

func eventBytes(e *kv.Event) int {
	n := len(e.Item.Key) + len(e.Item.Value) + 100
	if e.Previous != nil {
		n += len(e.Previous.Value)
	}
	return n
}

// pause decides whether a watch continues after an error of reading history. If a snapshot was being installed or the
// data was just restored, pause waits until the new data is in use and returns nil. Other errors are returned. before is the state that was
// published when the read began.
func (w *Watcher) pause(ctx context.Context, before *published, err error) error {
	var e *kv.Error
	restored := errors.As(err, &e) && e.RestoredAt > w.base
	if !restored && !errors.Is(err, kv.ErrNotReady) && !errors.Is(err, engine.ErrClosed) {
		return err
	}
	for {
		p := w.f.pub.Load()
		if err := w.f.err(); err != nil {
			return err
		}
		if restored && p.base >= e.RestoredAt || !restored && !p.switching && (before.switching || p.generation != before.generation) {
			return nil
		}
		select {
		case <-p.changed:
		case <-w.f.hub.stop:
			return w.f.watchEnd()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// shortage is the error of an event that was not admitted.
type shortage struct{ need []budget.Value }

func (*shortage) Error() string { return "no memory for an event" }

// history reads events from the change blocks, starting with revision from and skipping its first w.within changes. next
// is the first revision that it has not read completely, and within the number of changes of next that it has read. On an
// error, within is unchanged. The batch ends before an event that is not admitted. If that is the first, the error is a
// *shortage, so that the watcher can wait without an open image. paid reports that it has done so.
func (w *Watcher) history(from kv.Revision, paid bool) (batch []*kv.Event, next kv.Revision, within int, err error) {
	f, passed := w.f, w.within
	fail := func(err error) ([]*kv.Event, kv.Revision, int, error) { return nil, 0, passed, f.noticed(err) }
	im, err := f.read()
	if err != nil {
		return fail(err)
	}
	im.values = &f.values
	defer im.close()
	if from < im.state.compact {
		return fail(im.state.compacted(from))
	}
	bs := im.readBlocks(from)
	defer bs.close()
	size, most := 0, f.hub.batchBytes()
	next = from
	n := 0 // changes of revision next so far
	for {
		b, err := bs.next()
		if err != nil {
			return fail(err)
		}
		if b == nil {
			break
		}
		if n == 0 && b.from > next {
			return fail(kv.Errorf(kv.CodeCorruption, "the changes of revision %d are missing", next))
		}
		if len(b.changes) == 0 {
			next, n = b.last, 1
		}
		for i := range b.changes {
			c := &b.changes[i]
			if c.rev < from {
				continue
			}
			if c.rev > next {
				if next, n = c.rev, 0; len(batch) >= batchEvents || size >= most || next-from >= batchRevisions {
					return batch, next, 0, nil
				}
			}
			if n++; next == from && n <= passed || !w.watch.Range.Contains(c.key) {
				continue
			}
			if size > revisionBytes {
				return batch, next, n - 1, nil
			}
			e, err := w.event(im, c, paid && len(batch) == 0)
			if _, short := errors.AsType[*shortage](err); short && len(batch) > 0 {
				if batch[len(batch)-1].Revision < next {
					return batch, next, 0, nil // the batch ends with a whole revision
				}
				return batch, next, n - 1, nil
			}
			if err != nil {
				return fail(err)
			}
			batch = append(batch, e)
			size += eventBytes(e)
		}
	}
	if next > im.state.rev || n == 0 {
		return fail(kv.Errorf(kv.CodeCorruption, "the changes of revision %d are missing", next))
	}
	return batch, next + 1, 0, nil
}

// event returns the event of a change, with the key as it was after the change and, if the watch asks for it, before it.
// Unless paid is set, both values are admitted first, and together.
func (w *Watcher) event(im *image, c *change, paid bool) (e *kv.Event, err error) {
	var after, before *record
	if c.kind == kv.EventPut {
		after, err = im.changed(c, c.rev)
	}
	if err == nil && w.watch.Previous && c.replaced != 0 {
		before, err = im.changed(c, c.replaced)
	}
	if err != nil {
		return nil, err
	}
	need := [...]budget.Value{{Bytes: eventMemory(len(c.key))}, after.inEvent(), before.inEvent()}
	if !paid && !w.hold.Try(need[:]...) {
		return nil, &shortage{slices.Clone(need[:])}
	}
	e = &kv.Event{Type: c.kind, Revision: c.rev, Item: kv.Item{Key: c.key}}
	if after != nil {
		if after.value, err = im.value(after); err != nil {
			return nil, err
		}
		e.Item = *after.item(c.key)
	}
	if before != nil {
		if before.value, err = im.value(before); err != nil {
			return nil, err
		}
		e.Previous = before.item(c.key)
	}
	return e, nil
}

// inEvent returns what the value of r takes in an event. r may be nil.
func (r *record) inEvent() budget.Value {
	if r == nil {
		return budget.Value{}
	}
	v := r.memory()
	if r.size < pieceBytes {
		v.Bytes *= 2 // see kv.Event.Memo
	}
	return v
}

// changed returns the record that revision rev wrote for the key of c.
func (im *image) changed(c *change, rev kv.Revision) (*record, error) {
	rec, err := im.version(c.key, rev)
	switch {
	case err != nil || rec != nil:
		return rec, err
	case rev < c.rev && c.rev <= im.state.compact:
		// A trim may have removed the records that the oldest revision replaced, completely or in part.
		err := kv.Errorf(kv.CodeCompacted, "the values that revision %d replaced are no longer kept; watch from %d on, or without previous", c.rev, c.rev+1)
		err.OldestRevision = c.rev + 1
		return nil, err
	}
	return nil, kv.Errorf(kv.CodeCorruption, "revision %d changed a key whose record of revision %d is missing", c.rev, rev)
}
