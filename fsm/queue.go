package fsm

import (
	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/kv"
)

// enqueue puts the value of op under a new id. It skips the ids that are in use, as they may be after an import.
func (t *txn) enqueue(op *kv.Op) (kv.OpResult, error) {
	for {
		res := kv.OpResult{Kind: op.Kind, ModRevision: t.rev, Number: t.jobs}
		t.jobs++
		s, err := t.at(op.Key + jobkey.Jobs + res.JobID())
		if err != nil {
			return res, err
		}
		if t.creates(s) {
			return res, t.putValue(op, s)
		}
	}
}

// take creates the claim of the first job that has none. It also raises the job's version, which counts the attempts.
// The result lacks the value, so that a take costs the same for a job of any size.
func (t *txn) take(op *kv.Op) (res kv.OpResult, err error) {
	if op.Lease != 0 { // a worker must not begin to wait with a lease that has ended
		if _, err := t.v.ownLease(op.Lease); err != nil {
			return res, err
		}
	}
	job, err := t.taken.firstFree(t.v, op.Key)
	if err != nil {
		return res, err
	}
	if job == nil {
		return res, kv.NotApplied(kv.CodeNotFound, "the queue has no free job").Because(kv.ReasonNoJob)
	}
	_, _, id := jobkey.Split(job.key)
	if len(id) > jobkey.MaxIDBytes {
		return res, kv.NotApplied(kv.CodeConflict,
			"the id of the next job, %+.64q, has more than %d bytes; rename or delete its key", id, jobkey.MaxIDBytes)
	}
	claim, err := t.at(op.Key + jobkey.Held + id)
	if err != nil {
		return res, err
	}
	put := *op
	put.ContentType = jobkey.ClaimType
	if err := t.putValue(&put, claim); err != nil {
		return res, err
	}
	res = kv.OpResult{Kind: op.Kind, ModRevision: t.rev, Item: &kv.Item{Key: job.key}, Count: job.next.Version}
	return res, t.change(job, new(*job.next))
}
