package watch

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/settkv/sett/kv"
)

// batchKeys bounds the keys that are examined for one batch, whether or not they match.
const batchKeys = 10_000

// listing is the part of the keys at rev that a watcher has yet to return. Each batch reads from a new commit, so a
// client that stops reading keeps none open.
type listing struct {
	rev  kv.Revision
	rest []kv.Range
}

// Reset makes a watch with kv.Watch.Initial continue with the current keys.
func (w *Watcher) Reset() { w.stale = true }

// nextOfCopy is Next for a watch with kv.Watch.Initial.
func (w *Watcher) nextOfCopy(ctx context.Context) (kv.WatchBatch, error) {
	next := w.nextChanges
	if len(w.listing.rest) > 0 {
		next = w.nextKeys
	}
	if !w.stale {
		b, err := next(ctx)
		if lost := b.Restored || errors.Is(err, errRestored) || errors.Is(err, kv.ErrCompacted); !lost {
			return b, err
		}
	}
	return w.restart(), nil
}

// restart moves the watcher to the keys of the newest revision, and returns the batch that says so.
//
// Invariant (no gap after the keys): the revision of the keys, their data set and the position in the changes are set
// under one lock. So each change is either in the keys or follows them.
func (w *Watcher) restart() kv.WatchBatch {
	h := w.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	w.releaseLocked()
	w.listing = listing{h.newest, slices.Clone(w.watch.Ranges())}
	w.base, w.copies = h.base, h.copies
	w.next, w.within = h.newest+1, 0
	w.stale, w.watch.From = false, 0
	if !w.closed {
		w.release = h.history.Hold(h.newest)
		h.restLocked(w) // an idle watcher needs no history of other keys
	}
	return kv.WatchBatch{Revision: h.newest, Initial: true, Reset: true}
}

func (w *Watcher) releaseLocked() {
	if w.release != nil {
		w.release()
		w.release = nil
	}
}

// nextKeys returns the next batch of the listing. It may have no events.
func (w *Watcher) nextKeys(ctx context.Context) (kv.WatchBatch, error) {
	w.hold.Drop()
	w.prepaid = false
	for {
		_, _, _, err := w.look()
		r := &Reading{w: w, from: w.listing.rev, keys: new(w.listing.rest[0])}
		err = cmp.Or(err, ctx.Err(), context.Cause(w.hub.life))
		if err == nil {
			err = w.read(ctx, r)
		}
		if err == nil {
			return w.takeKeys(r), nil
		}
		if !errors.Is(err, ErrAgain) {
			return kv.WatchBatch{}, err
		}
	}
}

// takeKeys moves the listing past the keys of r, and returns them.
func (w *Watcher) takeKeys(r *Reading) kv.WatchBatch {
	l := &w.listing
	if r.done {
		l.rest[0] = *r.keys
	} else {
		l.rest = l.rest[1:]
	}
	synced := len(l.rest) == 0
	if synced {
		w.hub.mu.Lock()
		defer w.hub.mu.Unlock()
		w.releaseLocked()
	}
	return kv.WatchBatch{Events: r.events, Revision: l.rev, Initial: true, Synced: synced}
}

// Keys returns the range whose keys r needs. ok is false if r needs changes.
func (r *Reading) Keys() (keys kv.Range, ok bool) {
	if r.keys == nil {
		return kv.Range{}, false
	}
	return *r.keys, true
}

// OfferKey is Offer for the next of the Keys.
func (r *Reading) OfferKey(key string) bool {
	r.keys.Start = key // the next batch begins here if this one ends before the key
	r.seen++
	r.done = r.full() || r.seen > batchKeys
	return !r.done && r.w.watch.Match.Matches(key)
}
