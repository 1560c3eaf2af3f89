package remote

import (
	"bytes"
	"context"
	"errors"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// applyGuarded applies the changes whose keys are still as the comparison saw them.
func (r *run) applyGuarded(ctx context.Context, source kv.Backup) error {
	b := batch[Change]{send: r.commit}
	err := r.index.Changes(ctx, source, func(c Change) error {
		c.Item.Value = bytes.Clone(c.Item.Value)
		return b.add(ctx, c, 2*len(c.Item.Key)+len(c.Item.Value))
	})
	if err != nil {
		return err
	}
	return b.flush(ctx)
}

// commit applies the changes in one transaction, or else each half of them.
func (r *run) commit(ctx context.Context, changes []Change) (err error) {
	if r.base != nil {
		changes, err = r.dropDeleted(ctx, changes)
	}
	if err != nil || len(changes) == 0 {
		return err
	}
	var t kv.Txn
	for _, c := range changes {
		t.If = append(t.If, kv.Cond{Key: c.Item.Key, Target: kv.CondModRevision, Op: kv.CmpEqual, Number: uint64(c.Seen)})
		t.Then = append(t.Then, r.opOf(c))
	}
	switch res, err := r.Client.Txn(ctx, t); {
	case len(changes) > 1 && (errors.Is(err, kv.ErrTooLarge) || err == nil && !res.Succeeded):
		return inHalves(ctx, changes, r.commit)
	case err != nil:
		return err
	case res.Succeeded:
		r.result.Revision = res.Revision
		for _, c := range changes {
			r.found(c.Item.Key, actions[c.Kind])
		}
	case r.base != nil:
		r.found(changes[0].Item.Key, restore.Conflict)
	default:
		r.spared++
	}
	return nil
}

func (r *run) opOf(c Change) kv.Op {
	it := &c.Item
	if c.Kind == Deleted {
		return kv.Op{Kind: kv.OpDelete, Key: it.Key}
	}
	put := kv.Op{Kind: kv.OpPut, Key: it.Key, Value: it.Value, ContentType: it.ContentType}
	if !it.ExpiresAt.IsZero() { // only a bulk load takes a time, and that has no conditions
		put.TTL = kv.RoundTTL(min(max(it.ExpiresAt.Sub(r.now()), kv.MinTTL), kv.MaxTTL))
	}
	return put
}
