package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// Tx is a transaction of Update or ViewFunc. All its reads see the revision of the first one, and its own writes.
// Only one goroutine may use it, and only until the function returns. It shares no byte slice with its caller.
//
// Any error of a Tx, except for the kv.ErrNotFound of Get, fails the transaction even if the function ignores it.
// Its first read is linearizable. A token needs only the permissions of the calls that the function makes.
type Tx struct {
	c   *Client
	ctx context.Context

	writable, ended bool
	// err is the first error.
	err error
	// revision is that of all reads, and cluster is the id of its cluster. The first read sets them.
	revision kv.Revision
	cluster  string
	// committed is the revision of the commit.
	committed kv.Revision

	// seen has the mod revision of each key that was read, or 0 if it was absent. It is nil unless writable is true.
	seen map[string]kv.Revision
	// scanned has the part of its range that each scan has passed.
	scanned []*kv.Range
	// writes has the last put or delete of each key.
	writes map[string]kv.Op
	// extra has the conditions of Require and the operations of Also.
	extra kv.Txn
}

// SetOptions are the options of Tx.SetWith. They are as in WriteOptions. TTL counts from the commit.
type SetOptions struct {
	TTL         time.Duration
	Lease       kv.LeaseID
	ContentType string
}

// Revision returns the revision of all reads, or 0 before the first one.
func (tx *Tx) Revision() kv.Revision { return tx.revision }

// Committed returns the revision of the commit, after Update has succeeded with tx. It is 0 if there was no commit.
func (tx *Tx) Committed() kv.Revision { return tx.committed }

// Get reads key like Client.Get. It returns kv.ErrNotFound if the key is absent. If the transaction has set the key,
// the item's revisions and version are 0, and its ExpiresAt is an estimate.
func (tx *Tx) Get(key string) (kv.Item, error) {
	if err := tx.check(); err != nil {
		return kv.Item{}, err
	}
	if op, ok := tx.writes[key]; ok {
		if op.Kind == kv.OpDelete {
			return kv.Item{}, kv.Errorf(kv.CodeNotFound, "the transaction has deleted the key %+.64q", key)
		}
		item := pendingItem(op, false)
		item.ContentType = cmp.Or(item.ContentType, "application/octet-stream")
		return item, nil
	}
	item, a, err := tx.c.get(tx.ctx, key, kv.ReadOptions{Revision: tx.revision}, tx.cluster)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return kv.Item{}, tx.fail(err)
	}
	if revisionOf(a) == 0 {
		return kv.Item{}, tx.fail(kv.Errorf(kv.CodeInternal, "the response lacks Sett-Revision: check the proxies"))
	}
	tx.readAt(revisionOf(a), a.get(headerCluster))
	tx.see(key, item.ModRevision)
	return item, err
}

// Set stores value under key at the commit. Like Client.Put, it removes the key's expiry, lease and content type.
func (tx *Tx) Set(key string, value []byte) error { return tx.SetWith(key, value, SetOptions{}) }

// SetWith is Set with options.
func (tx *Tx) SetWith(key string, value []byte, o SetOptions) error {
	return tx.write(kv.Op{
		Kind: kv.OpPut, Key: key, Value: bytes.Clone(value), TTL: o.TTL, Lease: o.Lease, ContentType: o.ContentType,
	})
}

// Delete deletes key at the commit. An absent key is no error.
func (tx *Tx) Delete(key string) error { return tx.write(kv.Op{Kind: kv.OpDelete, Key: key}) }

// Also adds operations to the commit, such as a kv.OpEnqueue or a kv.OpIncr. They execute in order, after all sets
// and deletes. The transaction's reads don't see them, and their results are dropped.
func (tx *Tx) Also(ops ...kv.Op) error { return tx.extend(kv.Txn{Then: ops}) }

// Require adds conditions to the commit, such as kv.Claim.Held. They see the state just before the commit. If one does
// not hold, Update writes nothing and returns kv.ErrPreconditionFailed, without a retry.
func (tx *Tx) Require(conds ...kv.Cond) error { return tx.extend(kv.Txn{If: conds}) }

func (tx *Tx) write(op kv.Op) error {
	if err := tx.checkWrite(); err != nil {
		return err
	}
	tx.writes[op.Key] = op
	return nil
}

func (tx *Tx) extend(t kv.Txn) error {
	if err := tx.checkWrite(); err != nil {
		return err
	}
	t = cloneTxn(t)
	tx.extra.If = append(tx.extra.If, t.If...)
	tx.extra.Then = append(tx.extra.Then, t.Then...)
	return nil
}

// check returns an error if tx can't be used any more.
func (tx *Tx) check() error {
	switch {
	case tx.ended:
		return kv.NotApplied(kv.CodeInvalidArgument, "the transaction has ended; use a Tx only inside its function")
	case tx.ctx.Err() != nil:
		return tx.fail(endOfContext(tx.ctx))
	}
	return tx.err
}

func (tx *Tx) checkWrite() error {
	if err := tx.check(); err != nil || tx.writable {
		return err
	}
	return tx.fail(kv.NotApplied(kv.CodeInvalidArgument, "the transaction of ViewFunc is read-only; use Update"))
}

// fail records err unless tx has failed before, and returns the first error. No commit follows it.
func (tx *Tx) fail(err error) error {
	if tx.err == nil {
		e := *kv.AsError(err)
		if tx.writable {
			e.Outcome = kv.OutcomeNotApplied
		}
		tx.err = &e
	}
	return tx.err
}

// readAt records the revision and the cluster of a read.
func (tx *Tx) readAt(revision kv.Revision, cluster string) {
	tx.revision = cmp.Or(tx.revision, revision)
	tx.cluster = cmp.Or(tx.cluster, cluster)
}

// see records that the function has read key.
func (tx *Tx) see(key string, modified kv.Revision) {
	if tx.writable {
		tx.seen[key] = modified
	}
}

// pendingItem returns the item that a put will store.
func pendingItem(put kv.Op, keysOnly bool) kv.Item {
	item := kv.Item{Key: put.Key, ContentType: put.ContentType, Lease: put.Lease}
	if !keysOnly {
		item.Value = bytes.Clone(put.Value)
	}
	if put.TTL != 0 {
		item.ExpiresAt = time.Now().Add(put.TTL).UTC().Truncate(time.Millisecond)
	}
	return item
}

// cloneTxn returns a copy of t that shares no value with it.
func cloneTxn(t kv.Txn) kv.Txn {
	t.If = slices.Clone(t.If)
	for i := range t.If {
		t.If[i].Value = bytes.Clone(t.If[i].Value)
	}
	for _, ops := range []*[]kv.Op{&t.Then, &t.Else} {
		*ops = slices.Clone(*ops)
		for i := range *ops {
			op := &(*ops)[i]
			op.Value = bytes.Clone(op.Value)
			if op.Txn != nil {
				op.Txn = new(cloneTxn(*op.Txn))
			}
		}
	}
	return t
}
