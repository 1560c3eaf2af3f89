package remote

import (
	"context"
	"errors"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// A transaction ends at the first of these limits.
const (
	batchKeys  = 500
	batchBytes = 512 << 10
)

// batch collects the parts of a transaction.
type batch[T Change | *pair] struct {
	send  func(context.Context, []T) error
	parts []T
	bytes int
}

func (b *batch[T]) add(ctx context.Context, part T, bytes int) error {
	b.parts, b.bytes = append(b.parts, part), b.bytes+bytes
	if b.bytes < batchBytes && len(b.parts) < batchKeys {
		return nil
	}
	return b.flush(ctx)
}

func (b *batch[T]) flush(ctx context.Context) error {
	parts := b.parts
	b.parts, b.bytes = nil, 0
	if len(parts) == 0 {
		return nil
	}
	return b.send(ctx, parts)
}

// inHalves sends each half of the parts.
func inHalves[T Change | *pair](ctx context.Context, parts []T, send func(context.Context, []T) error) error {
	if err := send(ctx, parts[:len(parts)/2]); err != nil {
		return err
	}
	return send(ctx, parts[len(parts)/2:])
}

// pair has both sides of a key.
type pair struct {
	*Entry
	live *kv.Item
	kind Kind
}

// leasedDelays finds delayed jobs in etcd's format, where a lease stands for the expiry. A merge skips leased keys, so
// those jobs would be free at once.
type leasedDelays struct{ queue string }

// note takes the entries in the order of their keys, in which a queue's delays precede its jobs.
func (d *leasedDelays) note(e *Entry) error {
	switch queue, directory, _ := jobkey.Split(e.Key); {
	case e.Deleted:
	case directory == jobkey.Idle && e.Lease != 0 && e.ValueBytes == 0:
		d.queue = queue
	case directory == jobkey.Jobs && queue == d.queue:
		return kv.NotApplied(kv.CodeConflict, "the queue %.256q has delayed jobs whose delays are leases, which an "+
			"import skips; use sett restore, with --prefix for a part, or import a backup or a JSON export", queue)
	}
	return nil
}

// compareNamed compares the keys that the source names, and reads no others.
func (r *run) compareNamed(ctx context.Context) error {
	b := batch[*pair]{send: r.comparePairs}
	var delays leasedDelays
	err := r.index.Each(func(e *Entry) error {
		if err := delays.note(e); err != nil {
			return err
		}
		r.matched = true
		r.result.Compared++
		switch {
		case r.base.covers(e) && !r.canCompare(e):
		case r.base == nil && e.Deleted && r.Source.Describe().Target != nil: // a moment has keys, and no deletes
		case e.Lease != 0 || e.Claim:
			r.result.Skipped++
		case r.base == nil && e.Expired(r.now()): // a bulk load skips it too
		case r.cluster.Settings.CheckKey(e.Key) != nil: // no request can name it
			return r.plan(ctx, e, nil, e.Differ(nil, r.now()))
		default:
			return b.add(ctx, &pair{Entry: e}, len(e.Key)+int(e.ValueBytes))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return b.flush(ctx)
}

func (r *run) comparePairs(ctx context.Context, pairs []*pair) error {
	var t kv.Txn
	for _, p := range pairs {
		t.Then = append(t.Then, kv.Op{Kind: kv.OpGet, Key: p.Key})
	}
	res, err := r.Client.View(ctx, t, kv.ReadOptions{})
	if errors.Is(err, kv.ErrTooLarge) && len(pairs) > 1 {
		return inHalves(ctx, pairs, r.comparePairs)
	}
	if err != nil {
		return err
	}
	r.result.Revision = res.Revision
	for i, p := range pairs {
		p.live = res.Ops[i].Item
		p.kind = p.Differ(p.live, r.now())
	}
	if err := r.dropCopied(ctx, pairs); err != nil {
		return err
	}
	if r.base != nil {
		err = r.dropConflicts(ctx, pairs)
	}
	for _, p := range pairs {
		if err == nil {
			err = r.plan(ctx, p.Entry, p.live, p.kind)
		}
		p.live = nil // the other half of a batch needs the memory
	}
	return err
}

// canCompare reports whether a merge could write e, so that a difference matters.
func (r *run) canCompare(e *Entry) bool {
	return e.Lease == 0 && !e.Claim && !e.Expired(r.now()) && r.cluster.Settings.CheckKey(e.Key) == nil
}
