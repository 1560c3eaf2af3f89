package mvcc

import (
	"context"
	"slices"

	"github.com/settkv/sett/kv"
)

// Compare is like Each, for revisions that begin in a replaced data set. No change block names the keys that a restore
// has changed, so Compare reads all keys. It ignores Author and Reopen.
//
// open returns three versions: the one before From, the one at To, and the newest one. If To is compacted, the second
// is the oldest version after it.
func (p *UndoPlanner) Compare(ctx context.Context, open func() (Versions, error), visit func(*UndoStep) error) error {
	// Keys that go or shrink come first, so that a quota which both states satisfy does not stop the undo halfway.
	for _, first := range []bool{true, false} {
		err := EachKey(ctx, open, func(v Versions, key string, recs []*Record) error {
			shrinks := recs[0] == nil || recs[1] != nil && recs[0].Size < recs[1].Size
			if shrinks != first || !p.Key(key) {
				return nil
			}
			step, err := p.compare(v, key, recs)
			if step == nil || err != nil {
				return err
			}
			return visit(step)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// compare returns the step for a key, or nil if it needs none.
func (p *UndoPlanner) compare(v Versions, key string, recs []*Record) (*UndoStep, error) {
	before, after, cur := recs[0], recs[1], recs[2]
	later := after != nil && after.Mod > p.To // the key's record at To is compacted
	if sameContent(before, after) || later && before == nil && after.Create > p.To {
		return nil, nil
	}
	replaced, newest := v[0], v[2]
	before, err := outliveLease(replaced, newest, key, before)
	if err != nil || sameContent(before, cur) {
		return nil, err
	}
	if before != nil {
		before.Value = slices.Clone(before.Value) // the transaction of the step outlives the scan's buffer
	}
	step := newStep(replaced, key, before, cur)
	step.Reason, err = p.obstacle(newest, key, before, cur)
	// Invariant (undo keeps later writes).
	switch {
	case err != nil || step.Reason != "" || p.Overwrite:
	case later || !sameContent(after, cur):
		step.Reason = kv.SkipChanged
	default:
		step.Reason, err = p.rewritten(newest, key, cur)
	}
	if step.Reason != "" {
		step.Action = kv.UndoSkip
	}
	return step, err
}

// rewritten returns SkipChanged if the last change of a key came after To, unless a restore or an undo has made it.
func (p *UndoPlanner) rewritten(im *Image, key string, cur *Record) (kv.SkipReason, error) {
	var last kv.Revision
	err := im.eachChange(key, cur, func(rev kv.Revision) bool {
		last = rev
		return false
	})
	if err != nil || last <= max(p.To, im.State.Base) {
		return "", err
	}
	p.later.Image = im
	by, err := p.later.Of(last)
	if by.Cause != kv.CauseUndo {
		return kv.SkipChanged, err
	}
	return "", err
}

// outliveLease returns rec, which may be nil. If the restore has ended its lease, the result has no lease, and expires
// when that would have run out. A claim keeps its lease, and so never returns.
func outliveLease(replaced, newest *Image, key string, rec *Record) (*Record, error) {
	if LeaseOf(rec) == 0 || rec.Item(key).IsClaim() {
		return rec, nil
	}
	restored, err := newest.State.Set.Lease(newest.Reader, rec.Lease)
	if err != nil || restored != nil {
		return rec, err
	}
	l, err := replaced.State.Set.Lease(replaced.Reader, rec.Lease)
	if l == nil {
		return rec, err
	}
	expiring := *rec
	expiring.Lease, expiring.Expires = 0, l.Ends
	if l.Short() { // its renewals are not stored
		expiring.Expires = replaced.State.Clock + l.TTL
	}
	return &expiring, nil
}
