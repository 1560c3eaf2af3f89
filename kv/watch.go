package kv

import (
	"sort"
	"sync/atomic"
	"time"
)

// EventType is the kind of change to a key.
type EventType uint8

// The types of event.
const (
	EventPut    EventType = 1
	EventDelete EventType = 2
	EventExpire EventType = 3
)

var eventNames = []string{EventPut: "put", EventDelete: "delete", EventExpire: "expire"}

// String returns the type as the HTTP API spells it.
func (t EventType) String() string { return nameOf(eventNames, int(t)) }

// Event is one change of one key. All watchers share it, so it must not be modified.
type Event struct {
	Type     EventType
	Revision Revision
	// Item is the item after a put. For a delete or an expiry only its Key is set.
	Item Item
	// Previous is the item before the change, nil if the key was absent. Watchers that did not
	// request it must ignore it, because another watcher may have requested it for the shared event.
	Previous *Item
	// Attribution is set in the history of a key and with Watch.Attributed, unless the revision is compacted.
	Attribution *Attribution

	memos [EventMemos]atomic.Pointer[[]byte]
}

// EventMemos is the number of memo slots of an event.
const EventMemos = 2

// Memo returns the result of derive and caches it, so that many watchers of one key render its
// event only once. Concurrent first calls may each run derive. The result must not be modified.
// slot, below EventMemos, identifies the derivation.
func (e *Event) Memo(slot int, derive func(*Event) []byte) []byte {
	if b := e.memos[slot].Load(); b != nil {
		return *b
	}
	b := derive(e)
	e.memos[slot].Store(&b)
	return b
}

// Watch describes the changes to watch.
type Watch struct {
	Range Range
	// From is the first revision to return. 0 means the revision after the store's newest one
	// when the watch begins.
	From Revision
	// Previous requests the item before each change.
	Previous bool
	// Attributed requests the time and the author of each change.
	Attributed bool
	// Progress is the interval of empty batches that report the watch's revision while there are
	// no events; 0 means none.
	Progress time.Duration
	// Future allows a From that the store has not reached. The watch waits for it.
	Future bool
	// Unpinned rejects a From before the revision of etcd's last compaction, even if a pin or the undo window holds that history.
	Unpinned bool
	// OptionalPrevious leaves out the previous items that are older than the oldest revision, instead of ending the watch.
	OptionalPrevious bool
	// MinRevision, if not 0, spares the question to the leader. The watch begins as soon as the serving node has reached
	// that revision, which may be behind the cluster's.
	MinRevision Revision
	// Stream, if not 0, is the same for all watches that share one sender. That sender bounds their load, so each
	// counts less for the node's limits.
	Stream uint64
	// Initial makes the watch begin with the current keys, unless it can continue at a From above 1. It returns the
	// keys again whenever it has lost changes, so it never fails as compacted, and reports no restore.
	Initial bool
	// Match restricts the watch to the keys that it selects.
	Match *Patterns

	parts *[]Range // see SetPrefixes; a pointer keeps Watch comparable
}

// SetPrefixes restricts w to the keys that have one of the prefixes, and sets Range to one that covers them.
func (w *Watch) SetPrefixes(first string, more ...string) {
	shared, parts := first, []Range{PrefixRange(first)}
	for _, prefix := range more {
		shared, parts = commonPrefix(shared, prefix), append(parts, PrefixRange(prefix))
	}
	w.Range, w.parts = PrefixRange(shared), new(MergeRanges(parts))
}

// Ranges returns Range, or the ranges of SetPrefixes. They are sorted, don't overlap, and must not be modified.
func (w *Watch) Ranges() []Range {
	if w.parts == nil {
		return []Range{w.Range}
	}
	return *w.parts
}

// Narrowed returns the parts of the Ranges in which a pattern of Match can match: config/ and flags/ for the patterns
// config/*.json and flags/*. They are sorted, don't overlap, and must not be modified. There may be none.
func (w *Watch) Narrowed() (parts []Range) {
	if w.Match == nil {
		return w.Ranges()
	}
	var matching []Range
	for _, p := range w.Match.parsed {
		matching = append(matching, p.keys())
	}
	for _, keys := range MergeRanges(matching) {
		for _, r := range w.Ranges() {
			if part := r.intersect(keys); !part.Empty() {
				parts = append(parts, part)
			}
		}
	}
	return parts
}

// Covers reports whether key lies in one of the Ranges.
func (w *Watch) Covers(key string) bool {
	if w.parts == nil {
		return w.Range.Contains(key)
	}
	parts := *w.parts
	after := sort.Search(len(parts), func(i int) bool { return parts[i].Start > key })
	return after > 0 && parts[after-1].Contains(key)
}

// Selects reports whether the watch returns the changes of key.
func (w *Watch) Selects(key string) bool { return w.Covers(key) && w.Match.Matches(key) }

// WatchBatch holds events in revision order. The watch has returned all events up to Revision.
// Events may be empty.
type WatchBatch struct {
	Events   []*Event
	Revision Revision
	// Partial is true if the last event's revision continues in the next batch. Only revisions
	// that are too big for one batch are split.
	Partial bool
	// Restored reports that a restore replaced all data at Revision. The watch returns the changes after it, but those
	// since the last batch are lost.
	Restored bool
	// Initial marks the batches whose Events are no changes, but a put for each key that exists at Revision. The first
	// of them has Reset and no events: it makes all earlier batches obsolete. The last has Synced: the keys are
	// complete with it, and the changes after Revision follow. A Reset may come at any time, also before Synced.
	Initial, Reset, Synced bool
}
