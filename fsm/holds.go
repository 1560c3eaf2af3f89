package fsm

import (
	"sync"
	"time"

	"github.com/settkv/sett/kv"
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

// DropHolds lets the next trim remove all compacted history. Scans and backups that need it end with kv.ErrCompacted.
func (f *FSM) DropHolds() { f.holds.drop(f.pub.Load().Compact) }
