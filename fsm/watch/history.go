package watch

import (
	"cmp"
	"context"
	"errors"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// History reads the revisions that are not in memory.
type History interface {
	// Read offers r the changes of its range from revision from on, in order, until r is Done or the history ends. While the data is being
	// replaced, it returns the result of r.Pause.
	// If r has Keys, Read offers it those keys as they were at revision from instead.
	Read(ctx context.Context, from kv.Revision, r *Reading) error
	// Hold keeps the keys of rev readable despite compactions, until release is called or for a bounded time. release
	// is nil if they are gone already. Neither function blocks.
	Hold(rev kv.Revision) (release func())
}

// Reading collects one batch of events from a History.
type Reading struct {
	w      *Watcher
	events []*kv.Event
	bytes  int
	done   bool
	// from is the first revision of the batch, and rev the current one. seen counts the changes of rev in the range.
	from, rev kv.Revision
	seen      int
	// need is the memory of the last event.
	need [3]budget.Value
	// keys is set if the batch has keys instead of changes. It begins at the key that was offered last.
	keys *kv.Range
}

// Done reports whether the batch is complete.
func (r *Reading) Done() bool { return r.done }

// Previous reports whether an event needs the item that its change replaced. old is true if that item may have been
// compacted.
func (r *Reading) Previous(old bool) bool {
	return r.w.watch.Previous && (!old || !r.w.watch.OptionalPrevious)
}

// Unpinned returns the field of kv.Watch.
func (r *Reading) Unpinned() bool { return r.w.watch.Unpinned }

// Ranges returns the keys whose changes r needs. They are sorted, and don't overlap.
func (r *Reading) Ranges() []kv.Range {
	ranges := make([]kv.Range, len(r.w.spans))
	for i := range ranges {
		ranges[i] = r.w.spans[i].keys
	}
	return ranges
}

// Reach tells r that it was offered all changes before revision rev, and reports whether the batch goes on. The History must
// reach its last revision, even if that has no change for r.
func (r *Reading) Reach(rev kv.Revision) bool {
	if rev > r.rev {
		r.rev, r.seen = rev, 0
		// If the batch began within a big revision, end it with that revision. A caller that joins the parts then gets
		// exactly one revision.
		r.done = r.full() || rev-r.from >= historyRevisions || r.w.within > 0
	}
	return !r.done
}

func (r *Reading) full() bool { return len(r.events) >= batchEvents || r.bytes >= r.w.hub.batchBytes() }

// Offer reports whether the watcher wants the next change. If so, the History calls Admit, and then Add.
func (r *Reading) Offer(rev kv.Revision, key string) bool {
	if !r.Reach(rev) || !r.w.watch.Selects(key) {
		return false
	}
	wanted := rev > r.from || r.seen >= r.w.within
	if r.done = wanted && r.bytes > revisionBytes; !r.done {
		r.seen++
	}
	return wanted && !r.done
}

// Admit asks the budget for both values of an event together. If it returns false, the batch ends before the event.
func (r *Reading) Admit(key string, value, previous budget.Value) bool {
	r.need = [...]budget.Value{{Bytes: eventMemory(len(key))}, value, previous}
	n := len(r.events)
	if r.w.prepaid && n == 0 || r.w.hold.Try(r.need[:]...) {
		return true
	}
	r.done, r.seen = true, r.seen-1
	if n > 0 && r.events[n-1].Revision < r.rev {
		r.seen = 0 // the batch ends with a whole revision
	}
	return false
}

// Add appends the event of the admitted change.
func (r *Reading) Add(e *kv.Event) {
	r.events = append(r.events, e)
	r.bytes += eventBytes(e)
}

// Expect counts a value that the History will put into an added event before Read returns.
func (r *Reading) Expect(bytes int) { r.bytes += bytes }

// ErrAgain makes the watcher start over. A History returns it if the data was replaced while it read.
var ErrAgain = errors.New("read again")

// Pause discards the batch and blocks until changed is closed. The watcher then reads again.
func (r *Reading) Pause(ctx context.Context, changed <-chan struct{}) error {
	r.events = nil
	r.w.hold.Drop()
	select {
	case <-changed:
		return ErrAgain
	case <-r.w.hub.life.Done():
		return context.Cause(r.w.hub.life)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// fromHistory reads events from revision from on, without its first w.within changes. next is the first revision that
// it has not read completely.
func (w *Watcher) fromHistory(ctx context.Context, from kv.Revision) (batch []*kv.Event, next kv.Revision, err error) {
	r := &Reading{w: w, from: from, rev: from}
	if err := w.read(ctx, r); err != nil {
		return nil, 0, err
	}
	if !r.done {
		r.rev, r.seen = r.rev+1, 0
	}
	w.within = r.seen
	return r.events, r.rev, nil
}

// read fills r. If the first event is not admitted, it waits for memory and returns ErrAgain. It waits outside of
// History.Read, which holds an old commit open.
func (w *Watcher) read(ctx context.Context, r *Reading) error {
	err := w.hub.history.Read(ctx, r.from, r)
	w.prepaid = false
	switch {
	case err != nil:
		w.hold.Drop()
	case r.done && len(r.events) == 0 && r.need[0].Bytes > 0:
		w.hold.Drop()
		w.prepaid = true
		return cmp.Or(w.hold.Await(ctx, r.need[:]...), ErrAgain)
	}
	return err
}
