package kv

import (
	"strings"
	"time"

	"github.com/settkv/sett/internal/base/jobkey"
)

// ReasonNoJob is the reason of not-found if a queue has no free job.
const ReasonNoJob Reason = "no-job"

// Job is a job that a worker has taken from a queue.
type Job struct {
	Queue, ID string
	Value     []byte
	// Fence is the create revision of the claim. A later worker on the same job has a higher one.
	Fence Revision
	// Attempt is 1 for the first worker.
	Attempt uint64
}

// Key returns the key that has the job's value.
func (j Job) Key() string { return j.Queue + jobkey.Jobs + j.ID }

// Claim returns the key and the fence by which the worker holds the job.
func (j Job) Claim() Claim { return Claim{Key: j.Queue + jobkey.Held + j.ID, Fence: j.Fence} }

// Finish returns the transaction that deletes the job and then executes results. If the job's key was written
// after the take, the job stays for the next worker, because this one has not seen its value.
//
// Invariant (one holder): it succeeds only while the worker's claim exists, and the job was not deleted since the take.
// It deletes that claim in any case, so that a new job with the same id is free.
func (j Job) Finish(results ...Op) Txn {
	j.Fence = max(j.Fence, 1) // with 0, the condition on the claim would hold for a free job
	is := func(target CondTarget, op CondOp, rev Revision) Cond {
		return Cond{Key: j.Key(), Target: target, Op: op, Number: uint64(rev)}
	}
	remove := &Txn{If: []Cond{is(CondModRevision, CmpEqual, j.Fence)}, Then: []Op{{Kind: OpDelete, Key: j.Key()}}}
	held, release := j.Claim().Held(), Op{Kind: OpDelete, Key: j.Claim().Key}
	return Txn{
		If:   []Cond{held, is(CondCreateRevision, CmpGreater, 0), is(CondCreateRevision, CmpLess, j.Fence)},
		Then: append([]Op{{Kind: OpTxn, Txn: remove}, release}, results...),
		Else: []Op{{Kind: OpTxn, Txn: &Txn{If: []Cond{held}, Then: []Op{release}}}},
	}
}

// LostJob returns the error for a worker whose claim on j has ended.
func LostJob(j Job) *Error {
	return NotApplied(CodeConflict, "the job %+.64q of the queue %+.64q is not held with the fence %d: "+
		"its time or its lease has ended, or it was finished, released or deleted",
		j.ID, j.Queue, j.Fence).Because(ReasonNotHolder)
}

// JobID returns the id of the job that an OpEnqueue has added.
func (r *OpResult) JobID() string {
	if r.Item != nil { // the id has a prefix
		return r.Item.Key
	}
	return jobkey.ID(uint64(r.ModRevision), r.Number)
}

// QueueStatus describes a queue at one revision.
type QueueStatus struct {
	// Waiting, Taken and Dead count the jobs that are free, that workers have, and that were set aside.
	Waiting, Taken, Dead uint64
	// Holders describes the oldest of the taken jobs.
	Holders []JobHolder
}

// JobHolder says which worker has the job ID. The claim ends with Lease, or else at ExpiresAt.
type JobHolder struct {
	ID, Worker string
	Fence      Revision
	Attempt    uint64
	Lease      LeaseID
	ExpiresAt  time.Time
}

// CheckQueue rejects a name that no queue can have.
func CheckQueue(name string) error {
	switch {
	case name == "" || len(name) > jobkey.MaxQueueBytes:
		return NotApplied(CodeInvalidArgument, "a queue's name has 1 to %d bytes, not %d", jobkey.MaxQueueBytes, len(name))
	case strings.HasSuffix(name, "/"):
		return NotApplied(CodeInvalidArgument, "the queue's name %+.64q ends in a slash; leave that out", name)
	case strings.Contains(name, jobkey.Any):
		return NotApplied(CodeInvalidArgument,
			"the queue's name %+.64q contains %q, which begins the directories of a queue; choose another", name, jobkey.Any)
	}
	return nil
}
