package mvcc

import (
	"context"
	"slices"

	"github.com/settkv/sett/internal/base/undo"
	"github.com/settkv/sett/kv"
)

// Compare is like Each, for revisions that begin in a replaced data set. No change block names the keys that a restore
// has changed, so Compare reads all keys. It ignores Author and Reopen.
//
// open returns three versions: the one before From, the one at To, and the newest one. If To is compacted, the second
// is the oldest version after it.
func (p *UndoPlanner) Compare(ctx context.Context, open func() (Versions, error), visit func(*undo.Step) error) error {
	return EachKey(ctx, open, func(v Versions, key string, recs []*Record) error {
		before, after, cur := recs[0], recs[1], recs[2]
		later := after != nil && after.Mod > p.To // the key's record at To is compacted
		if !p.Key(key) || sameContent(before, after) || later && before == nil && after.Create > p.To {
			return nil
		}
		replaced, newest := v[0], v[2]
		before, err := outliveLease(replaced, newest, key, before)
		if err != nil || sameContent(before, cur) {
			return err
		}
		if before != nil {
			before.Value = slices.Clone(before.Value) // the transaction of the step outlives the scan's buffer
		}
		step := newStep(replaced, key, before, cur)
		step.Reason, err = p.obstacle(newest, key, before, cur)
		if err != nil {
			return err
		}
		// Invariant (undo keeps later writes).
		if step.Reason == "" && !p.Overwrite && (later || !sameContent(after, cur)) {
			step.Reason = kv.SkipChanged
		}
		if step.Reason != "" {
			step.Action = kv.UndoSkip
		}
		return visit(step)
	})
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
