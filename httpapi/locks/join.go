package locks

import (
	"cmp"
	"context"
	"math"
	"strconv"

	"github.com/settkv/sett/kv"
)

// put returns the operation that writes the claim.
func (w *waiter) put() kv.Op {
	put := kv.Op{Kind: kv.OpPut, Key: w.claim.Key, Value: w.Value, Lease: w.Lease}
	if w.Limit > 1 {
		put.ContentType = semaphoreType + strconv.Itoa(w.Limit)
	}
	return put
}

// write executes put if the claim has the fence that the request knows, or is absent if that is 0. The write outlasts
// the client. Otherwise it would be unknown whether there is a claim to remove.
func (w *waiter) write(ctx context.Context, put kv.Op, once kv.Idempotency) (kv.TxnResult, error) {
	absent := kv.Cond{Key: w.claim.Key, Target: kv.CondCreateRevision, Op: kv.CmpEqual}
	t := kv.Txn{If: []kv.Cond{absent}, Then: []kv.Op{put}, Once: once}
	if w.claim.Fence != 0 {
		t.If = []kv.Cond{w.claim.Held(), attached(w.claim)}
	}
	res, err := w.s.Txn(context.WithoutCancel(ctx), t)
	if err == nil && res.Succeeded && !res.Replayed {
		w.stamp, w.claim.Fence = res.Revision, cmp.Or(w.claim.Fence, res.Revision)
	}
	return res, err
}

// join creates the claim, or takes it over.
func (w *waiter) join(ctx context.Context) error {
	for once := w.Once; ; once = (kv.Idempotency{}) {
		switch res, err := w.write(ctx, w.put(), once); {
		case err != nil:
			return err
		case res.Replayed:
			return w.rejoin(ctx, res.Revision)
		case res.Succeeded:
			return nil
		}
		if err := w.find(ctx); err != nil {
			return err
		}
	}
}

// rejoin takes over the claim of an earlier copy of the request, which was decided at rev.
//
// Invariant (one holder): a copy neither creates a claim nor touches one that was created after rev.
func (w *waiter) rejoin(ctx context.Context, rev kv.Revision) error {
	if err := w.find(ctx); err != nil {
		return err
	}
	if w.claim.Fence != 0 && w.claim.Fence <= rev {
		// The leader may have proclaimed another value. The content type, with a semaphore's limit, is kept with it.
		put := kv.Op{Kind: kv.OpPut, Key: w.claim.Key, Lease: w.Lease, KeepValue: true}
		if res, err := w.write(ctx, put, kv.Idempotency{}); err != nil || res.Succeeded {
			return err
		}
	}
	return kv.NotApplied(kv.CodeNotFound, "an earlier request with this idempotency key has ended, and has no claim; "+
		"ask again with a new key").Because(kv.ReasonNotHolder)
}

// find sets the fence to that of the lease's claim, or to 0 if it has none. It fails if the request may not take over.
func (w *waiter) find(ctx context.Context) error {
	it, err := get(ctx, w.s, w.claim.Key, 0)
	switch {
	case err != nil || ctx.Err() != nil: // a client that is gone must not disturb another request of its lease
		return cmp.Or(err, ctx.Err())
	case it.CreateRevision == 0:
	case !isClaim(w.Name, &it): // it would be overwritten, and be ahead of the holder
		return kv.NotApplied(kv.CodeConflict,
			"the key %+.64q exists and is no claim of lease %s; use another lease, or another name for the lock",
			it.Key, w.Lease)
	case limitOf(&it) != w.Limit: // a lower limit could turn a holder into a waiter
		return kv.NotApplied(kv.CodeConflict,
			"lease %s has claimed this lock with the limit %d, not %d; release it first", w.Lease, limitOf(&it), w.Limit)
	}
	w.claim.Fence = it.CreateRevision
	return nil
}

// reject ends a try of a lock that is held. It uses up the idempotency key, so that a late copy can't get the lock.
func (w *waiter) reject(ctx context.Context) (kv.Claim, error) {
	if w.Once.Key != "" {
		w.claim.Fence = math.MaxInt64 // no key has it, so nothing is written
		res, err := w.write(ctx, w.put(), w.Once)
		if err != nil {
			return kv.Claim{}, err
		}
		if res.Replayed { // an earlier copy may have left its claim in the queue
			if err := w.rejoin(ctx, res.Revision); err != nil {
				return kv.Claim{}, err
			}
			return w.stay(ctx)
		}
	}
	return kv.Claim{}, cmp.Or(checkLease(ctx, w.s, w.Lease), w.errHeld())
}
