package fsm

import (
	"context"
	"errors"
	"slices"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/watch"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// history implements watch.History with the change blocks.
type history struct{ *Reader }

// Read implements watch.History. If a snapshot is being installed, or the store has a restore that is not published
// yet, Read pauses the watcher until the next state is published.
func (h history) Read(ctx context.Context, from kv.Revision, r *watch.Reading) error {
	before := h.pub.Load()
	err := h.failIfCorrupt(h.readEvents(from, r))
	if err == nil {
		return nil
	}
	switch restored := kv.AsError(err).RestoredAt; {
	case restored != 0 && restored <= before.Base:
		return watch.ErrAgain
	case restored != 0 || errors.Is(err, kv.ErrNotReady) || errors.Is(err, engine.ErrClosed):
		return r.Pause(ctx, before.changed)
	}
	return err
}

func (h history) readEvents(from kv.Revision, r *watch.Reading) error {
	if keys, ok := r.Keys(); ok {
		return h.readKeys(from, keys, r)
	}
	im, err := h.imageAt(0)
	if err != nil {
		return err
	}
	defer im.Close()
	oldest := im.State.Compact
	if r.Unpinned() {
		oldest = max(oldest, h.pub.Load().floor)
	}
	if from < oldest {
		s := im.State
		s.Compact = oldest
		return s.Compacted(from)
	}
	if from > im.State.Rev {
		return mvcc.ErrMissing(from)
	}
	im.Replayed = true
	b := storedBatch{rd: h.Reader, im: im, r: r, oldest: oldest}
	if err := b.addChanges(from); err != nil {
		return err
	}
	return b.readAwaited()
}

// storedBatch reads one batch of events from the change blocks.
type storedBatch struct {
	rd *Reader
	im *mvcc.Image
	r  *watch.Reading
	// oldest is the oldest revision that r may read.
	oldest kv.Revision
	// awaited has the previous values that the disk is reading. They are old and lie far apart, so a watcher that
	// waited for each in turn would be slower than the writers.
	awaited []awaitedValue
}

// awaitedValue is an item that lacks the value of its record.
type awaitedValue struct {
	item   *kv.Item
	record *mvcc.Record
}

// addChanges offers the changes from revision from on, until the batch is complete.
func (b *storedBatch) addChanges(from kv.Revision) error {
	r, ranges := b.r, b.r.Ranges()
	for part, err := range b.im.Changes(from) {
		if err != nil {
			return err
		}
		for c := range part.In(ranges...) {
			if r.Offer(c.Rev, c.Key) {
				err = b.addEvent(c)
			}
			if err != nil || r.Done() {
				return err
			}
		}
		if !r.Reach(part.Last) {
			break
		}
	}
	return nil
}

// addEvent adds the event of a change, if it is admitted.
func (b *storedBatch) addEvent(c *mvcc.KeyChange) (err error) {
	im, r := b.im, b.r
	var after, before *mvcc.Record
	if c.Kind == kv.EventPut {
		after, err = im.Changed(c, c.Rev)
	}
	if err == nil && r.Previous(c.Rev <= b.oldest) && c.Replaced != 0 {
		if b.rd.isErased(c.Rev) {
			return mvcc.ErrReplacedGone(c.Rev)
		}
		before, err = im.Changed(c, c.Replaced)
	}
	if err != nil || !r.Admit(c.Key, inEvent(after), inEvent(before)) {
		return err
	}
	e := &kv.Event{Type: c.Kind, Revision: c.Rev, Item: kv.Item{Key: c.Key}}
	if before != nil {
		e.Previous = b.previous(c.Key, before)
	}
	if after != nil {
		after.Value, err = im.Value(after)
		e.Item = *after.Item(c.Key)
	}
	r.Add(e) // the watcher discards the batch after an error
	return err
}

// previous returns the item of a replaced record. A value in pieces is left to readAwaited.
func (b *storedBatch) previous(key string, rec *mvcc.Record) *kv.Item {
	it := rec.Item(key)
	if rec.InPieces() {
		b.im.Reader.Prefetch(b.im.State.Set.PieceKey(rec.Runs[0].Piece(0)))
		b.r.Expect(int(rec.Size))
		b.awaited = append(b.awaited, awaitedValue{it, rec})
	}
	return it
}

// readAwaited completes the events.
func (b *storedBatch) readAwaited() (err error) {
	for _, a := range b.awaited {
		a.item.Value, err = b.im.Value(a.record)
		if err != nil {
			return err
		}
	}
	return nil
}

// Hold implements watch.History.
func (h history) Hold(rev kv.Revision) (release func()) {
	release, _ = h.holds.take(rev, maxHold)
	return release
}

// readKeys offers r the keys of a range at rev.
func (h history) readKeys(rev kv.Revision, keys kv.Range, r *watch.Reading) error {
	im, err := h.reopen(rev, rev)
	if err != nil {
		return err
	}
	defer im.Close()
	im.Replayed = true
	scan := im.Scan(keys, false)
	defer scan.Close()
	for !r.Done() {
		key, rec, err := scan.Next()
		if err != nil || rec == nil {
			return err
		}
		if !r.OfferKey(key) || !r.Admit(key, inEvent(rec), budget.Value{}) {
			continue
		}
		it, err := im.Item(key, rec)
		if err != nil {
			return err
		}
		if !rec.InPieces() {
			it.Value = slices.Clone(it.Value) // the scan reuses its memory
		}
		r.Add(&kv.Event{Type: kv.EventPut, Revision: rev, Item: *it})
	}
	return nil
}

// inEvent returns the memory of the value of r in an event. r may be nil.
func inEvent(r *mvcc.Record) budget.Value {
	if r == nil {
		return budget.Value{}
	}
	v := r.Memory()
	if r.Size < mvcc.PieceBytes {
		v.Bytes *= 2 // see kv.Event.Memo
	}
	return v
}
