package queues

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// A part of RetryAll ends with the job that reaches one of these limits.
const (
	retriedJobs  = 500
	retriedBytes = 1 << 20
)

// A missing key compares as the mod revision absent, and no key has the mod revision never.
const absent, never kv.Revision = 0, 1

// moveTo returns the operation that puts a job under another key, with its expiry. It keeps its lease too, if the
// caller may use that.
func moveTo(ctx context.Context, s gate.Session, key string, it *kv.Item) (kv.Op, error) {
	op := kv.Op{Kind: kv.OpPut, Key: key, Value: it.Value, ContentType: it.ContentType, ExpiresAt: it.ExpiresAt}
	if it.Lease == 0 {
		return op, nil
	}
	switch _, err := s.Lease(ctx, it.Lease, false); {
	case err == nil:
		op.Lease = it.Lease
	case isTransient(err):
		return op, err
	}
	return op, nil
}

// GiveUp sets a job aside, if its worker still has it. A job that was put again is released instead, because the worker
// has not seen its value.
func GiveUp(ctx context.Context, s gate.Session, j kv.Job, reason string, once kv.Idempotency) error {
	res, err := setAside(ctx, s, j, reason, once)
	if err != nil || res.Succeeded {
		return err
	}
	if held, exists := res.Ops[0].Txn.Succeeded, res.FailedRevision != 0; held && exists {
		return nil
	}
	return kv.LostJob(j)
}

// setAside moves a job to the dead ones. If the job was changed since its take, it only removes the claim.
func setAside(ctx context.Context, s gate.Session, j kv.Job, reason string, once kv.Idempotency) (kv.TxnResult, error) {
	it, err := get(ctx, s, j.Key())
	if err != nil {
		return kv.TxnResult{}, err
	}
	id, err := deadID(ctx, s, j, it.Value)
	if err != nil {
		return kv.TxnResult{}, err
	}
	move, err := moveTo(ctx, s, j.Queue+jobkey.Dead+id, &it)
	if err != nil {
		return kv.TxnResult{}, err
	}
	explain := kv.Op{Kind: kv.OpDelete, Key: j.Queue + jobkey.Fail + id} // an earlier job may have had the id
	if reason != "" {
		explain.Kind, explain.Value = kv.OpPut, []byte(reason)
		explain.ExpiresAt, explain.Lease = move.ExpiresAt, move.Lease
	}
	t := j.Finish(move, explain)
	t.If, t.Once = append(t.If, j.Fence.Unchanged(j.Key())), once
	return s.Txn(ctx, t)
}

// deadID returns the id under which a job with a value replaces no other dead one. A user's own id can repeat.
func deadID(ctx context.Context, s gate.Session, j kv.Job, value []byte) (string, error) {
	other, err := get(ctx, s, j.Queue+jobkey.Dead+j.ID)
	if err != nil || other.ModRevision == 0 || bytes.Equal(other.Value, value) {
		return j.ID, err
	}
	if id := fmt.Sprintf("%s-%d", j.ID, j.Fence); len(id) <= jobkey.MaxIDBytes { // the key may be at its limit
		return id, nil
	}
	return jobkey.ID(uint64(j.Fence), 0) + "-dead", nil
}

// revive returns the transaction that returns a dead job to its place. dead is zero if it was absent.
func revive(ctx context.Context, s gate.Session, j kv.Job, dead *kv.Item) (kv.Txn, error) {
	key := j.Queue + jobkey.Dead + j.ID
	move, err := moveTo(ctx, s, j.Key(), dead)
	return kv.Txn{
		If:   []kv.Cond{max(dead.ModRevision, never).Unchanged(key), absent.Unchanged(j.Key())},
		Then: []kv.Op{{Kind: kv.OpDelete, Key: key}, move},
	}, err
}

func deleteReason(j kv.Job) kv.Op { return kv.Op{Kind: kv.OpDelete, Key: j.Queue + jobkey.Fail + j.ID} }

// Retry returns a dead job to its place in the queue. Its attempts count from 1 again.
func Retry(ctx context.Context, s gate.Session, j kv.Job, once kv.Idempotency) error {
	dead, err := get(ctx, s, j.Queue+jobkey.Dead+j.ID)
	if err != nil {
		return err
	}
	// A repeated request finds no dead job, and needs the transaction for its stored result.
	t, err := revive(ctx, s, j, &dead)
	if err != nil {
		return err
	}
	t.Once = once
	explained := t
	explained.Then = append(slices.Clip(t.Then), deleteReason(j))
	res, err := s.Txn(ctx, explained)
	if errors.Is(err, kv.ErrForbidden) { // a policy may name only the directories of jobs
		res, err = s.Txn(ctx, t)
	}
	switch {
	case err != nil || res.Succeeded:
		return err
	case res.FailedRevision == 0:
		return kv.NotApplied(kv.CodeNotFound, "the queue %+.64q has no dead job %+.64q", j.Queue, j.ID)
	}
	return kv.NotApplied(kv.CodeConflict, "the queue has another job with the id %+.64q; retry when it is finished", j.ID)
}

// RetryAll returns the jobs that are dead when it begins, in several transactions. A copy of the request with the same
// idempotency key goes on with those, so no job returns twice. ctx ends when the client is gone.
func RetryAll(ctx context.Context, s gate.Session, queue string, once kv.Idempotency) (kv.Retried, error) {
	r := retrier{queue: queue, rest: kv.PrefixRange(queue + jobkey.Dead)}
	// This write changes nothing. It checks the permissions, and its stored result keeps the revision for a copy.
	reasons := kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange(queue + jobkey.Fail)}
	begun, err := s.Txn(ctx, kv.Txn{If: []kv.Cond{never.Unchanged(r.rest.Start)}, Then: []kv.Op{reasons}, Once: once})
	r.deadBy = begun.Revision
	for err == nil && !r.rest.Empty() {
		err = s.Step(func(s gate.Session) error { return r.part(ctx, s) })
	}
	if err != nil && r.Returned > 0 {
		return r.Retried, kv.Unknown(err, "%d jobs were returned, and the others may still be dead (%s); repeat the request",
			r.Returned, kv.AsError(err).Msg)
	}
	if err == nil && r.Retried == (kv.Retried{}) && !begun.Replayed {
		return r.Retried, kv.NotApplied(kv.CodeNotFound, "the queue %+.64q has no dead job", queue)
	}
	return r.Retried, err
}

// retrier is a call of RetryAll.
type retrier struct {
	kv.Retried
	queue  string
	deadBy kv.Revision
	rest   kv.Range // of the dead jobs
}

// part returns some jobs in one transaction.
func (r *retrier) part(ctx context.Context, s gate.Session) error {
	dead, err := r.read(ctx, s)
	if err != nil || len(dead) == 0 {
		return err
	}
	var t kv.Txn
	for i := range dead {
		j := kv.Job{Queue: r.queue, ID: dead[i].Key[len(r.queue+jobkey.Dead):]}
		one, err := revive(ctx, s, j, &dead[i])
		if err != nil {
			return err
		}
		one.Then = append(one.Then, deleteReason(j))
		t.Then = append(t.Then, kv.Op{Kind: kv.OpTxn, Txn: &one})
	}
	res, err := s.Txn(ctx, t)
	for _, o := range res.Ops {
		if o.Txn.Succeeded {
			r.Returned++
		} else {
			r.Skipped++
		}
	}
	return err
}

// read returns the jobs of the next part.
func (r *retrier) read(ctx context.Context, s gate.Session) (dead []kv.Item, err error) {
	scan, err := s.Stream(ctx, kv.Scan{Range: r.rest}, kv.ReadOptions{})
	if err != nil {
		return nil, err
	}
	defer scan.Close()
	for n, size := 0, 0; n < retriedJobs && size < retriedBytes; n++ {
		if !scan.Next() {
			r.rest.Start = r.rest.End
			return dead, scan.Err()
		}
		it := scan.Entry().Item
		r.rest.Start = it.Key + "\x00"
		if it.ModRevision <= r.deadBy {
			it.Value = slices.Clone(it.Value)
			dead, size = append(dead, it), size+len(it.Value)
		}
	}
	return dead, nil
}
