package fsm

import (
	"slices"
	"strings"
	"sync"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/watch"
	"github.com/settkv/sett/kv"
)

// Watcher follows the changes of a range. It implements request.Watcher.
type Watcher struct{ *watch.Watcher }

// Watch starts to follow changes. It returns invalid-argument if q.From is later than the revision after the newest
// one without q.Future, and compacted if it is older than the oldest revision that is kept. The caller must close the watcher.
func (rd *Reader) Watch(q kv.Watch) (*Watcher, error) {
	if err := rd.checkCopied(); err != nil {
		return nil, err
	}
	rd.hub.Await(rd.pub.Load().Rev) // readers see a revision a moment before the hub does
	w, err := rd.hub.Watch(q)
	if err != nil {
		return nil, err
	}
	// Check the history only after the watcher is registered. A restore is published to readers before the hub learns
	// of it, so either this check or the hub notices it.
	p := rd.pub.Load()
	s := p.State
	if q.Unpinned {
		s.Compact = max(s.Compact, p.floor)
	}
	if q.From != 0 && q.From < s.Compact {
		if !q.Initial {
			w.Close()
			return nil, s.Compacted(q.From)
		}
		w.Reset()
	}
	if q.From != 0 && rd.isErased(q.From) {
		w.BeginInHistory() // the events in memory still have the erased values
	}
	return &Watcher{w}, nil
}

// RouseWatchers resumes all watchers that doze.
func (rd *Reader) RouseWatchers() { rd.hub.Rouse() }

// freshBytes bounds the values in pieces that the events of one revision keep, or share once a watcher has read them.
// Each watcher reads bigger values from disk.
const freshBytes = 256 << 10

// events returns the events of a transaction that is about to be settled, or only its bounds if they are too big for
// memory. It copies keys and values, because they may be slices of whole log entries.
func (f *FSM) events(t *txn) *watch.Revision {
	if t.tail.count > 0 {
		return t.bounds()
	}
	re := &watch.Revision{Rev: t.rev, Events: make([]*kv.Event, 0, len(t.slots))}
	var stored []storedValue
	for i, s := range t.slots {
		value, previous := t.inMemory(s.next), t.inMemory(s.cur)
		size, shared := len(value)+len(previous), previous == nil && t.shares(s.cur)
		if shared {
			size += int(s.cur.Size)
			stored = append(stored, storedValue{event: i, record: *s.cur, hot: f.hot.Get(s.cur)})
		}
		if !re.Reserve(len(s.key), size) {
			return t.bounds()
		}
		key := strings.Clone(s.key)
		e := &kv.Event{Type: s.eventType(), Revision: t.rev, Item: kv.Item{Key: key}}
		if value != nil {
			e.Item = *s.next.Item(key)
			e.Item.Value = slices.Clone(value)
		}
		if previous != nil {
			e.Previous = s.cur.Item(key)
			e.Previous.Value = slices.Clone(previous)
		}
		re.NoValue = re.NoValue || s.next != nil && value == nil
		re.NoPrevious = re.NoPrevious || s.cur != nil && previous == nil && !shared
		re.Events = append(re.Events, e)
	}
	if base := f.state.Base; len(stored) > 0 {
		re.WithPrevious = sync.OnceValue(func() []*kv.Event { return f.withPrevious(re.Events, stored, base) })
	}
	return re
}

// bounds returns a revision without events that covers the keys of t, which must have a slot. It returns nil if they
// have no upper bound.
func (t *txn) bounds() *watch.Revision {
	if t.tail.count > 0 && t.tail.keys.End == "" {
		return nil
	}
	first, last := t.slots[0].key, t.tail.keys.End // a tail follows the slots
	for _, s := range t.slots {
		first, last = min(first, s.key), max(last, s.key)
	}
	return watch.BigRevision(t.rev, first, last)
}

// shares reports whether r, which may be nil, has a value in one piece that all watchers share.
func (t *txn) shares(r *mvcc.Record) bool {
	return r != nil && r.InPieces() && r.Size <= min(mvcc.PieceBytes, freshBytes/uint64(len(t.slots)))
}

// inMemory returns the value of r for an event, nil if r is nil or its value is on disk.
func (t *txn) inMemory(r *mvcc.Record) []byte {
	switch {
	case r == nil:
		return nil
	case t.shares(r):
		return t.v.image.Fresh[r.LastPiece()]
	}
	return r.Value
}

// storedValue is a previous value that an event lacks.
type storedValue struct {
	event  int
	record mvcc.Record
	hot    []byte // the value, if the cache had it
}

// withPrevious returns a copy of events with their previous values, or nil if it can't read them from the data set that
// began at base. Each watcher then meets the cause in the history.
func (rd *Reader) withPrevious(events []*kv.Event, stored []storedValue, base kv.Revision) []*kv.Event {
	im, err := rd.read()
	if err != nil {
		return nil
	}
	defer im.Close()
	im.Reader.Resume() // values that were written together are often replaced together
	events = slices.Clone(events)
	for _, s := range stored {
		e := events[s.event]
		previous := s.record.Item(e.Item.Key)
		previous.Value = slices.Clone(s.hot)
		if s.hot == nil {
			previous.Value, err = im.Value(&s.record)
		}
		if err != nil || im.State.Base != base {
			return nil
		}
		events[s.event] = &kv.Event{Type: e.Type, Revision: e.Revision, Item: e.Item, Previous: previous}
	}
	return events
}

// eventType returns how the current command has changed the key.
func (s *slot) eventType() kv.EventType {
	switch {
	case s.next != nil:
		return kv.EventPut
	case s.expired:
		return kv.EventExpire
	}
	return kv.EventDelete
}
