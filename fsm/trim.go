package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// Compaction is replicated and sets the oldest revision that can be read. Each node removes the history before it at
// its own pace, in small steps between deliveries.
const (
	// changeBytes estimates what the deletion of a key writes in addition to the key.
	changeBytes = 100
	// trimChanges is the approximate number of changes that one step removes.
	trimChanges = 500
	// trimKeys bounds the keys that one commit removes, because Apply waits for it. A big value has hundreds of pieces,
	// each under a key of its own.
	trimKeys = 5000
	// oldestBytes bounds the size of the records that the oldest revision replaced. Only a watch that starts at that
	// revision and asks for previous values needs them. Bigger ones are trimmed, because a revision that deleted
	// everything would otherwise keep all the space.
	oldestBytes = 1 << 20
	// maxHold is the longest time for which a scan can hold history.
	maxHold = 10 * time.Minute
)

// holds contains the revisions that long reads use, so that their history is not trimmed.
type holds struct {
	mu    sync.Mutex
	revs  map[*hold]struct{}
	floor kv.Revision // history up to here is trimmed, or about to be
}

type hold struct {
	rev   kv.Revision
	until time.Time
}

// take holds the history after rev until release is called, or for at most d. ok is false if some of that history may
// already be trimmed.
func (h *holds) take(rev kv.Revision, d time.Duration) (release func(), ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if rev < h.floor {
		return nil, false
	}
	if h.revs == nil {
		h.revs = map[*hold]struct{}{}
	}
	o := &hold{rev, time.Now().Add(d)}
	h.revs[o] = struct{}{}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.revs, o)
	}, true
}

// keeps reports whether the history after rev is complete. Open the data before calling it, because a trim may run
// between the two.
func (h *holds) keeps(rev kv.Revision) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return rev >= h.floor
}

// drop releases the history before rev, even if a read holds it.
func (h *holds) drop(rev kv.Revision) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.floor = max(h.floor, rev)
	for o := range h.revs {
		if o.rev < rev {
			o.until = time.Time{}
		}
	}
}

// DropHolds lets the next trim remove all compacted history. Scans and backups that need it end with kv.ErrCompacted.
func (f *FSM) DropHolds() { f.holds.drop(f.pub.Load().compact) }

// limit returns the last revision, at most rev, up to which history may be trimmed, and raises the floor to it.
func (h *holds) limit(rev kv.Revision) kv.Revision {
	h.mu.Lock()
	defer h.mu.Unlock()
	for o := range h.revs {
		if time.Now().Before(o.until) {
			rev = min(rev, o.rev)
		}
	}
	h.floor = max(h.floor, rev)
	return rev
}

// errNoSpace ends a trim because the disk is too full. The next trim continues.
var errNoSpace = errors.New("the disk is too full even for a commit that frees space")

// Trim removes compacted history until none is left, the disk is too full, or ctx ends. It returns the number of
// removed changes.
func (f *FSM) Trim(ctx context.Context) (int, error) {
	t := trimmer{f: f}
	defer t.end()
	for ctx.Err() == nil {
		more, err := t.step()
		if err != nil && !errors.Is(err, errNoSpace) {
			return t.removed, fmt.Errorf("trim history: %w", f.failIfCorrupt(err))
		}
		if err != nil || !more {
			break
		}
	}
	return t.removed, nil
}

// end tells the engine how much data is needed. It does so once per trim, so that the engine does not merge its tables
// after every step.
func (t *trimmer) end() {
	f := t.f
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trimming = false
	f.store.Engine().SetNeeded(f.needed())
}

type trimmer struct {
	f       *FSM
	removed int
	// generation identifies the database that the other fields describe.
	generation uint64
	// The trim continues with the block that has this key: part number part of the blocks that end with revision last.
	last kv.Revision
	part uint32
	// limited is the last revision whose history may be removed, completely or in part.
	limited kv.Revision
	// unfinished counts the bytes freed so far from the history of the oldest revision. They are subtracted from the
	// state only after the revision's last block: its blocks are kept, so an interrupted trim reads them again and
	// would subtract them twice.
	unfinished uint64

	// oldest is the compaction revision for which big was computed. big is set if that revision replaced more than
	// oldestBytes of records.
	oldest kv.Revision
	big    bool
}

// limit returns the last revision whose replaced records may be removed.
func (t *trimmer) limit(im *image) (kv.Revision, error) {
	oldest := im.state.compact
	if t.oldest != oldest {
		// The blocks of the former oldest revision still exist. They are removed next.
		t.last, t.part, t.unfinished = 0, 0, 0
		t.oldest, t.big = oldest, false
		bs := im.readBlocks(oldest)
		defer bs.close()
		var replaced uint64
		for past := false; !past && replaced <= oldestBytes; {
			b, err := bs.next()
			if err != nil {
				return 0, err
			}
			if b == nil {
				break
			}
			for i := range b.changes {
				if b.changes[i].rev == oldest {
					replaced += b.changes[i].replacedBytes
				}
			}
			past = b.last > oldest
		}
		t.big = replaced > oldestBytes
	}
	if !t.big {
		oldest--
	}
	return t.f.holds.limit(oldest), nil
}

// step trims some blocks. more is false if nothing is left to trim.
func (t *trimmer) step() (more bool, err error) {
	switch p := t.f.pub.Load(); {
	case p.switching:
		return false, nil
	case p.generation != t.generation:
		// The blocks of the other database end at other revisions, and it may be trimmed less.
		*t = trimmer{f: t.f, removed: t.removed, generation: p.generation}
	}
	im, err := t.f.read()
	if err != nil {
		return false, err
	}
	defer im.close()
	limit, err := t.limit(im)
	if err != nil {
		return false, err
	}
	if limit <= im.state.trimmed {
		return t.removeUnused(im)
	}
	t.limited = limit
	set := im.state.set
	var keys, done [][]byte
	var freed uint64
	trimmed, n := im.state.trimmed, 0
	bs := im.readBlocks(0)
	bs.start = math.MaxUint64 // earlier blocks were removed, so the first one may be a continued block
	defer bs.close()
	if t.last > 0 {
		bs.it.Seek(set.blockKey(t.last, t.part))
	}
	for n < trimChanges && trimmed < limit {
		b, err := bs.next()
		if err != nil {
			return false, err
		}
		if b == nil {
			trimmed = limit
			break
		}
		for i := range b.changes {
			c := &b.changes[i]
			if c.rev <= im.state.trimmed || c.rev > limit {
				continue
			}
			n++
			if c.replaced != 0 {
				keys = append(keys, set.historyKey(c.key, c.replaced))
			}
			if b.continues && c.rev == im.state.compact {
				t.unfinished += c.cost()
			} else {
				freed += c.cost()
			}
			for _, u := range c.ended {
				for j := range u.count {
					keys = append(keys, set.pieceKey(u.piece(j)))
				}
			}
		}
		if b.last <= limit && b.last < im.state.compact {
			done = append(done, set.blockKey(b.last, b.part))
		}
		if !b.continues || b.last > im.state.compact {
			freed += t.unfinished
			t.unfinished = 0
		}
		t.last, t.part = b.last, b.part+1
		switch {
		case b.last > limit:
			trimmed = limit
		case !b.continues:
			trimmed = b.last
		default:
			trimmed = max(trimmed, b.last-1)
		}
	}
	t.removed += n
	if trimmed >= limit {
		t.last, t.part = 0, 0 // start again at the first block when the limit has moved
	}
	im.close() // avoids a deadlock: an install waits for readers, and commit waits for the install
	for len(keys) > trimKeys {
		// Keep the change blocks, and their size in the state, until all keys that they name are removed.
		if err := t.commit(keys[:trimKeys], 0, im.state.trimmed); err != nil {
			return false, err
		}
		keys = keys[trimKeys:]
	}
	return true, t.commit(append(keys, done...), freed, trimmed)
}

// removeUnused removes some keys of the data sets that were replaced, or whose restore has ended without an effect.
func (t *trimmer) removeUnused(im *image) (more bool, err error) {
	used := []dataset{im.state.set}
	v, found, err := im.r.Get(metadataKey(metaRestore))
	if err != nil {
		return false, err
	}
	if found {
		r, err := decodeRestoring(v)
		if err != nil {
			return false, corrupt(err, "the progress of a restore cannot be read")
		}
		used = append(used, r.set)
	}
	// The order of the keys is not that of the numbers, because a varint begins with its lowest bits.
	slices.SortFunc(used, func(a, b dataset) int { return bytes.Compare(a.key(0, 0), b.key(0, 0)) })
	var keys [][]byte
	for _, space := range []byte{spaceCurrent, spaceCounters, spaceChanges, spaceHistory, spaceLeases, spaceAttached, spacePieces, spaceExpiry} {
		start := []byte{space}
		for _, set := range used {
			if keys, err = im.appendKeys(keys, start, set.key(space, 0)); err != nil {
				return false, err
			}
			start = set.end(space)
		}
		if keys, err = im.appendKeys(keys, start, []byte{space + 1}); err != nil {
			return false, err
		}
	}
	im.close()
	if len(keys) == 0 {
		return false, nil
	}
	t.removed += len(keys)
	return true, t.commit(keys, 0, im.state.trimmed)
}

// appendKeys appends the keys of the store from start to end until there are trimKeys.
func (im *image) appendKeys(keys [][]byte, start, end []byte) ([][]byte, error) {
	it := im.r.Scan(engine.ScanOptions{Start: start, End: end, KeysOnly: true})
	defer it.Close()
	for len(keys) < trimKeys && it.Next() {
		keys = append(keys, bytes.Clone(it.Key()))
	}
	return keys, it.Err()
}

func (t *trimmer) commit(keys [][]byte, freed uint64, trimmed kv.Revision) error {
	f := t.f
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.err(); err != nil {
		return err
	}
	if f.generation != t.generation {
		return nil // an installed snapshot has replaced the database
	}
	// Check the free space before deleting anything. Long keys can fill a commit in several parts, and rolling them back
	// would write the same amount again.
	bytes := 0
	for _, k := range keys {
		bytes += 2*len(k) + changeBytes
	}
	if !f.mayFree(bytes) {
		return errNoSpace
	}
	w, err := f.store.Engine().Begin()
	if err != nil {
		return err
	}
	defer w.Discard()
	for _, k := range keys {
		w.Delete(k)
	}
	f.trimming = true
	f.state.trimmed = trimmed
	f.state.history -= min(freed, f.state.history)
	if f.covered < t.limited {
		// A start updates the digest from its checkpoint with the history since then. Store a new checkpoint before
		// that history is removed.
		f.checkpoint(w)
	}
	if err := w.Commit(f.state.encode()); err != nil {
		f.fatal(fmt.Errorf("trim history: %w", err))
		return err
	}
	return nil
}

// needed estimates how many bytes the data store has to keep. It is called with mu held.
func (f *FSM) needed() uint64 {
	n := f.state.live + f.state.history + f.state.resultBytes
	if r := f.metadata.restore; r != nil {
		n += r.live
	}
	return min(n, math.MaxInt64)
}
