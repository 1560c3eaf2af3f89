package remote

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// historyReads is the number of histories that are read at once.
const historyReads = 8

// covers reports whether the standby has copied the revision of e. b may be nil.
func (b *base) covers(e *Entry) bool {
	return b != nil && b.copied && e.ModRevision <= b.revision
}

// dropCopied clears the kinds of the changes that the standby has copied. Their revisions don't prove that, because
// a site that was rolled back uses them again.
func (r *run) dropCopied(ctx context.Context, pairs []*pair) error {
	var t kv.Txn
	var old []*pair
	for _, p := range pairs {
		if p.kind != Same && r.base.covers(p.Entry) {
			old, t.Then = append(old, p), append(t.Then, kv.Op{Kind: kv.OpGet, Key: p.Key})
		}
	}
	if len(old) == 0 {
		return nil
	}
	res, err := r.Client.View(ctx, t, kv.ReadOptions{Revision: r.base.until})
	switch {
	case errors.Is(err, kv.ErrTooLarge) && len(old) > 1:
		return inHalves(ctx, old, r.dropCopied)
	case errors.Is(err, kv.ErrCompacted): // they count as conflicts
		return nil
	case err != nil:
		return err
	}
	for i, p := range old {
		if then := res.Ops[i].Item; p.Deleted == (then == nil) && (p.Deleted || p.SameContent(then)) {
			p.kind = Same
		}
	}
	return nil
}

// dropConflicts reports the differing keys that this cluster may have changed, and clears their kinds.
func (r *run) dropConflicts(ctx context.Context, pairs []*pair) error {
	var absent []string
	for _, p := range pairs {
		if p.kind == Added {
			absent = append(absent, p.Key)
		}
	}
	r.base.checked = cmp.Or(r.base.checked, r.result.Revision)
	deleted, err := r.deletedHere(ctx, absent, r.base.until)
	if err != nil {
		return err
	}
	for _, p := range pairs {
		both := r.base.copied && !r.base.covers(p.Entry) && p.live != nil && p.live.ModRevision > r.base.until
		if both && p.kind == Same {
			r.alike++
			r.firstAlike = cmp.Or(r.firstAlike, p.Key)
		}
		if p.kind == Same || !deleted[p.Key] && !r.base.changedHere(p) {
			continue
		}
		// A transaction takes only a time to live, so an earlier run has given the key a slightly later expiry.
		equal := p.kind == Changed && p.SameContent(p.live) && p.ExpiresMS != 0 && !p.live.ExpiresAt.IsZero()
		if !equal {
			r.found(p.Key, restore.Conflict)
		}
		p.kind = Same
	}
	return nil
}

// changedHere reports whether the live key exists, and is not the one of the base. A key that differs from
// a change before the base counts too, because only the user can tell which is right.
func (b *base) changedHere(p *pair) bool {
	if p.ModRevision <= b.revision {
		return true
	}
	if p.live == nil {
		return false
	}
	if b.restored {
		return p.live.ModRevision > b.until
	}
	other := !p.Deleted && p.CreateRevision <= b.revision && p.CreateRevision != p.live.CreateRevision
	return p.live.ModRevision > b.revision || other
}

// deletedHere returns those of the absent keys that this cluster may have deleted after a revision.
func (r *run) deletedHere(ctx context.Context, keys []string, after kv.Revision) (map[string]bool, error) {
	changed, cut := make([]bool, len(keys)), make([]bool, len(keys))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(historyReads)
	for i, key := range keys {
		reads.Go(func() error {
			h, err := r.Client.History(ctx, key, client.HistoryOptions{Limit: 1})
			changed[i] = len(h.Changes) > 0 && h.Changes[0].Revision > after
			cut[i] = h.OldestRevision > after
			return err
		})
	}
	err := reads.Wait()
	deleted := map[string]bool{}
	for i, key := range keys {
		deleted[key] = changed[i] || cut[i]
		if cut[i] && !changed[i] {
			r.unproven++
		}
	}
	return deleted, err
}

// dropDeleted reports and removes the additions whose keys a client has created and deleted since the comparison. No
// condition can see that, so the history is read again just before the write.
func (r *run) dropDeleted(ctx context.Context, changes []Change) ([]Change, error) {
	var absent []string
	for _, c := range changes {
		if c.Kind == Added {
			absent = append(absent, c.Item.Key)
		}
	}
	deleted, err := r.deletedHere(ctx, absent, r.base.checked)
	if err != nil {
		return nil, err
	}
	for _, key := range absent {
		if deleted[key] {
			r.found(key, restore.Conflict)
		}
	}
	return slices.DeleteFunc(changes, func(c Change) bool { return deleted[c.Item.Key] }), nil
}
