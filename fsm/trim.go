package fsm

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// Compaction is replicated and sets the oldest revision that can be read. Each node removes the history before it at
// its own pace, in small steps between deliveries.
const (
	// changeBytes estimates what the deletion of a key writes in addition to the key.
	changeBytes = 100
	// trimKeys bounds the keys that one commit removes, because Apply waits for it. A big value has hundreds of pieces,
	// each under a key of its own.
	trimKeys = 5000
	// maxHold is the longest time for which a scan can hold history.
	maxHold = 10 * time.Minute
)

// errNoSpace ends a trim because the disk is too full. The next trim continues.
var errNoSpace = errors.New("the disk is too full even for a commit that frees space")

// Trim removes compacted history until none is left, the disk is too full, or ctx ends. It returns the number of
// removed changes.
func (f *FSM) Trim(ctx context.Context) (int, error) {
	f.awaitedTrims.Add(1)
	defer f.awaitedTrims.Add(-1)
	return f.TrimGradually(ctx)
}

// TrimGradually is Trim for a background job. While clients write, it spreads its work over up to half a minute, unless
// a call of Trim waits or the history was erased.
func (f *FSM) TrimGradually(ctx context.Context) (int, error) {
	f.oneTrim.Lock()
	defer f.oneTrim.Unlock()
	t := trimmer{f: f}
	defer t.end()
	for began, rev := time.Now(), f.pub.Load().Rev; ctx.Err() == nil; {
		// History that is hidden during a trim must not count for etcd's quota until its end.
		if err := f.countHidden(ctx); err != nil && ctx.Err() == nil {
			return t.removed, fmt.Errorf("measure the undo window: %w", err)
		}
		stepped, trimmed := time.Now(), f.pub.Load().Trimmed
		more, err := t.step()
		if err != nil && !errors.Is(err, errNoSpace) {
			return t.removed, fmt.Errorf("trim history: %w", f.failIfCorrupt(err))
		}
		if err != nil || !more {
			break
		}
		if now := f.pub.Load().Rev; now != rev && !f.store.Engine().Full() {
			rev = now
			wait.For(ctx, restAfterTrimStep(time.Since(stepped), time.Since(began), t.shareSince(trimmed)))
		}
	}
	return t.removed, nil
}

// shareSince returns the part of the compacted revisions after trimmed that are removed, or 0 if the trim must not be
// spread.
func (t *trimmer) shareSince(trimmed kv.Revision) float64 {
	p := t.f.pub.Load()
	urgent := t.f.awaitedTrims.Load() > 0 || p.erased > p.Trimmed
	if urgent || p.Trimmed <= trimmed || p.Trimmed >= t.limited {
		return 0
	}
	return float64(p.Trimmed-trimmed) / float64(t.limited-trimmed)
}

// end lets the engine free what the trim has removed.
func (t *trimmer) end() {
	f := t.f
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trimming = false
	f.reportNeededLocked()
}

// reportNeededLocked tells the engine how much data is needed. During a trim the amount only rises, so that the engine
// neither merges its tables after every step nor takes new data for garbage.
func (f *FSM) reportNeededLocked() {
	if n := f.needed(); !f.trimming || n > f.reportedBytes {
		f.reportedBytes = n
		f.store.Engine().SetNeeded(n)
	}
}

type trimmer struct {
	f       *FSM
	removed int
	// generation identifies the database that the other fields describe.
	generation uint64
	// limited is the last revision whose history may be removed, completely or in part.
	limited kv.Revision
	finder  mvcc.GarbageFinder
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
	defer im.Close()
	limit, err := t.finder.Limit(im)
	if err != nil {
		return false, err
	}
	if t.f.isErased(im.State.Compact) {
		limit = im.State.Compact
	}
	if limit = t.f.holds.limit(limit); limit <= im.State.Trimmed {
		return t.removeUnused(im)
	}
	t.limited = limit
	g, err := t.finder.Next(im, limit)
	if err != nil {
		return false, err
	}
	t.removed += g.Changes
	im.Close() // avoids a deadlock: an install waits for readers, and commit waits for the install
	for ; len(g.Keys) > trimKeys; g.Keys = g.Keys[trimKeys:] {
		// Keep the change blocks, and their size in the state, until all keys that they name are removed.
		if err := t.commit(g.Keys[:trimKeys], 0, im.State.Trimmed); err != nil {
			return false, err
		}
	}
	return true, t.commit(append(g.Keys, g.Blocks...), g.Bytes, g.Trimmed)
}

// removeUnused removes some keys of the data sets that are no longer kept, or whose restore has ended without an
// effect.
func (t *trimmer) removeUnused(im *mvcc.Image) (more bool, err error) {
	sets, err := dataSetsOf(im, false)
	if err != nil {
		return false, err
	}
	var used []mvcc.DataSet
	for _, set := range sets {
		used = append(used, set.State.Set)
	}
	v, found, err := im.Reader.Get(mvcc.MetadataKey(metaRestore))
	if err != nil {
		return false, err
	}
	if found {
		r, err := decodeRestoring(v)
		if err != nil {
			return false, codec.Corrupt(err, "the progress of a restore cannot be read")
		}
		used = append(used, r.set)
	}
	keys, err := im.UnusedKeys(used, trimKeys)
	im.Close()
	if err != nil || len(keys) == 0 {
		return false, err
	}
	t.removed += len(keys)
	return true, t.commit(keys, 0, im.State.Trimmed)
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
	f.state.Trimmed = trimmed
	f.state.History -= min(freed, f.state.History)
	f.hidden.bytes -= min(freed, f.hidden.bytes)
	if f.covered < t.limited {
		// A start updates the digest from its checkpoint with the history since then. Store a new checkpoint before
		// that history is removed.
		f.checkpoint(w)
	}
	if err := w.Commit(f.state.Encode()); err != nil {
		f.fatal(fmt.Errorf("trim history: %w", err))
		return err
	}
	f.publish() // the size of the history
	return nil
}

// needed estimates how many bytes the data store has to keep. It is called with mu held.
func (f *FSM) needed() uint64 {
	n := f.state.Live + f.state.History + f.state.ResultBytes + f.metadata.replacedBytes()
	if r := f.metadata.restore; r != nil {
		n += r.live
	}
	return min(n, math.MaxInt64)
}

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
	return h.takeLocked(rev, d), true
}

func (h *holds) takeLocked(rev kv.Revision, d time.Duration) (release func()) {
	if h.revs == nil {
		h.revs = map[*hold]struct{}{}
	}
	o := &hold{rev, time.Now().Add(d)}
	h.revs[o] = struct{}{}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.revs, o)
	}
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

// Hold keeps the history after rev on this node, even if it is compacted, until release is called or d has passed. If
// some of that history is gone, Hold keeps the rest.
func (rd *Reader) Hold(rev kv.Revision, d time.Duration) (release func()) {
	rd.holds.mu.Lock()
	defer rd.holds.mu.Unlock()
	return rd.holds.takeLocked(max(rev, rd.holds.floor), d)
}

// DropHolds lets the next trim remove all compacted history. Scans and backups that need it end with kv.ErrCompacted.
func (f *FSM) DropHolds() { f.holds.drop(f.pub.Load().Compact) }
