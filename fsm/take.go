package fsm

import (
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// A job without attempts gets a claim of spentWorker, so that takes pass it even if it can't be set aside. The claim
// lasts for spentTTL, and each further one twice as long, up to spentDoublings times.
const (
	spentWorker    = "(to be set aside)"
	spentTTL       = 5 * time.Second
	spentDoublings = 8
)

// applyTake applies a transaction whose only part is the take op. No quota applies, because workers must be able to
// empty a full queue. The result lacks the job's value, so that a take costs the same for a job of any size.
func (b *batch) applyTake(t *txn, op *kv.Op) (Result, error) {
	t.ops = 1
	job, err := b.chooseJob(t, op)
	var taken kv.Taken
	if err == nil {
		taken, err = t.claim(job, op)
	}
	r, err := b.conclude(t, kv.TxnResult{Succeeded: true, Ops: []kv.OpResult{command.TakeResult(t.rev, taken)}}, err)
	if err != nil {
		return r, err
	}
	if r.Err != nil {
		b.provisional = r.Err.Reason == kv.ReasonNoJob // so a request can wait under one idempotency key
	} else {
		b.provisional = taken.Spent
		if isSample(uint64(t.rev)) {
			err = b.noteCrowded(b.view, op.Key, jobkey.Held)
		}
	}
	return r, err
}

// chooseJob returns the slot of the first job that has neither a claim nor a delay.
func (b *batch) chooseJob(t *txn, op *kv.Op) (*slot, error) {
	if op.Lease != 0 { // a worker must not begin to wait with a lease that has ended
		if _, err := t.v.ownLease(op.Lease); err != nil {
			return nil, err
		}
	}
	key, err := b.f.taken.firstFree(b.jobsOf(op.Key))
	switch {
	case err != nil:
		return nil, err
	case key == "":
		return nil, kv.NotApplied(kv.CodeNotFound, "the queue has no free job").Because(kv.ReasonNoJob)
	}
	return t.v.slot(key)
}

// claim creates the claim of a job. It also raises the job's version, which counts the attempt, and its mod revision,
// which workers compare with their fence.
func (t *txn) claim(job *slot, op *kv.Op) (kv.Taken, error) {
	taken := kv.Taken{Key: job.key, Attempt: job.next.Attempts() + 1}
	_, _, id := jobkey.Split(job.key)
	claim, err := t.at(op.Key + jobkey.Held + id)
	if err != nil {
		return taken, err
	}
	put := *op
	if op.MaxAttempts != 0 && taken.Attempt > op.MaxAttempts {
		put = kv.Op{Value: []byte(spentWorker), TTL: spentTTL << min(taken.Attempt-op.MaxAttempts-1, spentDoublings)}
		taken.Spent = true
	}
	put.ContentType = jobkey.ClaimType
	if err := t.putValue(&put, claim); err != nil {
		return taken, err
	}
	r := *job.next
	r.Mod, r.Version = t.rev, r.Version+1
	return taken, t.put(job, &r)
}
