package mvcc

import (
	"context"

	"github.com/settkv/sett/kv"
)

// UndoPlanner finds the writes that take the changes of a filter back. It needs no memory for each key: it walks the
// changes, and plans a key at its first one.
type UndoPlanner struct {
	Filter
	Overwrite bool
	// Reopen is as in NewWalk.
	Reopen func(from, to kv.Revision) (*Image, error)
	// Now returns the cluster time in milliseconds.
	Now func() uint64
	// Owns reports whether the caller may use the leases of an owner.
	Owns     func(owner string) bool
	Settings kv.ClusterSettings

	// authored has the revisions that the filter's Author has made. It is nil without an Author.
	authored *revisionSet
	// later and chosen look up the authors of later and of selected revisions. Each remembers its last block.
	later, chosen Attributions
}

// Each implements UndoPlan.Each.
func (p *UndoPlanner) Each(ctx context.Context, visit func(*UndoStep) error) error {
	if err := p.findAuthored(ctx); err != nil {
		return err
	}
	return p.walk(ctx, func(w *Walk, c *Change) error {
		if c.Replaced >= p.From || !p.Key(c.Key) {
			return nil
		}
		step, err := p.plan(w, c)
		if step == nil || err != nil {
			return err
		}
		return visit(step)
	})
}

// walk calls fn for all changes of the filter's revisions.
func (p *UndoPlanner) walk(ctx context.Context, fn func(*Walk, *Change) error) error {
	w := NewWalk(p.From-1, p.To, p.Reopen)
	defer w.Close()
	w.stop = ctx.Err
	for {
		c, err := w.NextChange()
		if c == nil {
			return err
		}
		if err := fn(w, c); err != nil {
			return err
		}
	}
}

// findAuthored sets p.authored.
func (p *UndoPlanner) findAuthored(ctx context.Context) error {
	if p.Author == "" || p.From > p.To {
		return nil
	}
	p.authored = newRevisionSet(p.From, p.To)
	return p.walk(ctx, func(w *Walk, c *Change) error {
		if p.byAuthor(w.block, c.Rev) {
			p.authored.add(c.Rev)
		}
		return nil
	})
}

// plan returns the step for the key of c. It is nil unless c is the key's first change in the walk, and the key needs one.
func (p *UndoPlanner) plan(w *Walk, c *Change) (*UndoStep, error) {
	before, first, err := w.begins(c)
	if err != nil || !first {
		return nil, err
	}
	im := *w.Image
	cur, err := im.Get(im.State.Set.CurrentKey(c.Key))
	if err != nil {
		return nil, err
	}
	newest, from, to, err := p.selected(&im, c, cur)
	if err == nil && from > c.Rev {
		im.Rev = from - 1
		before, err = im.Record(c.Key)
	}
	if err != nil || from == 0 || sameContent(before, cur) {
		return nil, err
	}
	step := newStep(&im, c.Key, before, cur)
	if from > c.Rev {
		step.StateAt = from - 1
	}
	step.Reason, err = p.obstacle(&im, c.Key, before, cur)
	// Invariant (undo keeps later writes).
	if err == nil && step.Reason == "" && newest > to && !p.Overwrite {
		step.Reason, err = p.laterChange(&im, c.Key, cur, to)
	}
	if step.Reason != "" {
		step.Action = kv.UndoSkip
	}
	return step, err
}

// laterChange returns SkipChanged if a change of a key after revision to is still in effect. None is if an undo has
// given the key its content of that revision back. A write in which the same author repeats that content does not
// count, because its undo writes nothing, and neither does a take. cur is the key's current record, or nil.
// Equal content alone is not enough: a key that somebody has created and deleted again stays deleted.
func (p *UndoPlanner) laterChange(im *Image, key string, cur *Record, to kv.Revision) (kv.SkipReason, error) {
	past := *im
	past.Rev = to
	left, err := past.Record(key)
	if err != nil || !sameContent(left, cur) {
		return kv.SkipChanged, err
	}
	p.later.Image, p.chosen.Image = im, im
	if cur == nil {
		return p.laterDelete(im, key)
	}
	selected, err := p.chosen.Of(left.Mod)
	if err != nil {
		return "", err
	}
	for cur.Mod > to {
		by, err := p.later.Of(cur.Mod)
		if err != nil || by.Cause == kv.CauseUndo {
			return "", err
		}
		later := cur
		past.Rev = cur.Mod - 1
		cur, err = past.Record(key)
		if err != nil || by.Author != selected.Author && !later.IsTake(key, cur) || !sameContent(left, cur) {
			return kv.SkipChanged, err
		}
	}
	return "", nil
}

// laterDelete returns SkipChanged unless an undo has made the last deletion of a key.
func (p *UndoPlanner) laterDelete(im *Image, key string) (kv.SkipReason, error) {
	last, err := im.lastEnded(key, im.State.Rev)
	if last == nil {
		return kv.SkipChanged, err
	}
	by, err := p.later.Of(last.End)
	if by.Cause != kv.CauseUndo {
		return kv.SkipChanged, err
	}
	return "", err
}

// selected returns the revision of the newest change of a key, and the revisions from which and up to which its changes are
// taken back. from is 0 if there are none. c is its first change in the walk, and cur its current record.
func (p *UndoPlanner) selected(im *Image, c *Change, cur *Record) (newest, from, to kv.Revision, err error) {
	err = im.eachChange(c.Key, cur, func(rev kv.Revision) bool {
		newest = max(newest, rev)
		switch {
		case p.authored == nil:
			from, to = c.Rev, p.To
			return false
		case p.authored.has(rev):
			from, to = rev, max(to, rev)
		case from != 0 && !p.Overwrite: // the change of another author stays
			return false
		}
		return rev > c.Rev
	})
	return newest, from, to, err
}

// eachChange calls fn with the revisions that have changed a key, the newest first, until it returns false. cur is the key's
// current record, or nil. The take of a job is no change.
func (im *Image) eachChange(key string, cur *Record, fn func(kv.Revision) bool) error {
	var newer kv.Revision
	var undecided *Record // the record of newer, if only the one before it tells whether it is a take
	written := func(rec *Record) bool {
		newer, undecided = rec.Mod, nil
		if !rec.MayBeTake(key) {
			return fn(rec.Mod)
		}
		undecided = new(*rec)
		undecided.DropValue() // the iterator reuses its memory
		return true
	}
	if cur != nil && !written(cur) {
		return nil
	}
	it := im.versions(key, im.State.Rev, false)
	defer it.Close()
	for it.Next() {
		rec, err := im.decode(it.Value())
		if err != nil || undecided != nil && !undecided.IsTake(key, rec) && !fn(newer) {
			return err
		}
		if rec.End != newer && !fn(rec.End) || !written(rec) {
			return nil
		}
	}
	if undecided != nil {
		fn(newer)
	}
	return it.Err()
}

// sameContent reports whether a put of one record would leave a key as the other. Either may be nil.
func sameContent(a, b *Record) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Size == b.Size && a.ContentType == b.ContentType && a.Expires == b.Expires && a.Lease == b.Lease && a.ValueHash() == b.ValueHash()
}

// newStep returns the step that replaces the record cur by before. One of them may be nil.
func newStep(im *Image, key string, before, cur *Record) *UndoStep {
	s := &UndoStep{UndoKey: kv.UndoKey{Key: key, Action: kv.UndoReturn}}
	if cur != nil {
		s.Action, s.Seen = kv.UndoRevert, cur.Mod
	}
	if before == nil {
		s.Action = kv.UndoRemove
		return s
	}
	s.ValueBytes, s.Load = int(before.Size), func() (*kv.Item, error) { return im.Item(key, before) }
	return s
}

// obstacle returns why before must never replace cur, or "". A claim that is put back or removed could give a lock two holders.
func (p *UndoPlanner) obstacle(im *Image, key string, before, cur *Record) (kv.SkipReason, error) {
	isClaim := func(r *Record) bool { return r != nil && r.Item(key).IsClaim() }
	exceeds := func(size, limit uint64) bool { return limit != 0 && size > limit }
	switch {
	case isClaim(before) || isClaim(cur):
		return kv.SkipClaim, nil
	case expiryOf(before) != 0 && before.Expires < max(p.Now(), im.State.Clock):
		return kv.SkipExpired, nil
	case before != nil && (exceeds(uint64(len(key)), p.Settings.MaxKeyBytes) || exceeds(before.Size, p.Settings.MaxValueBytes)):
		return kv.SkipTooLarge, nil
	case LeaseOf(before) != 0 && before.Lease != LeaseOf(cur):
		l, err := im.State.Set.Lease(im.Reader, before.Lease)
		if l == nil {
			return kv.SkipLeaseEnded, err
		}
		if !p.Owns(l.Owner) {
			return kv.SkipForeignLease, nil
		}
	}
	return "", nil
}
