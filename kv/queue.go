package kv

import (
	"strings"
	"time"

	"github.com/settkv/sett/kv/jobkey"
)

// ReasonNoJob is the reason of not-found if a queue has no free job.
const ReasonNoJob Reason = "no-job"

// Job is a job that a worker has taken from a queue.
type Job struct {
	Queue, ID string
	Value     []byte
	// Fence is the create revision of the claim. A later worker on the same job has a higher one.
	Fence Revision
	// Attempt is 1 for the first worker since the job was put.
	Attempt     uint64
	ContentType string
}

// Taken describes the job that an OpTake has claimed.
type Taken struct {
	Key     string
	Attempt uint64
	// Spent is set if the job has no attempts left. The claim then only reserves it while the caller sets it aside, and
	// the result is not stored for retries.
	Spent bool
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
	if r.Item != nil { // the id is not just the revision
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

	Name string
	// Delayed counts the jobs that are not due yet. They are not among the waiting ones.
	Delayed uint64
	// OldestAge is the time since the first waiting job was added or became due, or 0 if none waits. For a job with an
	// id of the user's, it reaches back only as far as the history.
	OldestAge time.Duration
	// DeadJobs describes the first of the dead jobs.
	DeadJobs []DeadJob
}

// DeadJob is a job that was set aside. Reason is empty unless a worker has given it up with one.
type DeadJob struct{ ID, Reason string }

// MaxQueuesLimit is the highest limit of a QueuesQuery.
const MaxQueuesLimit = 1000

// QueuesQuery selects a page of the queues that have jobs, dead ones included.
type QueuesQuery struct {
	// Prefix is the beginning of their names.
	Prefix string
	// After, if not empty, is the last name of the previous page.
	After string
	// Limit is the size of the page. A client's default is 100.
	Limit int
}

// QueueList is a page of queues, in the order of their keys. They lack Holders and DeadJobs.
type QueueList struct {
	Queues []QueueStatus
	More   bool
}

// Retried is the result of a request to return all dead jobs.
type Retried struct {
	// Returned counts the jobs that wait again. Skipped counts those that stay dead, because the queue has another job
	// with their id, or because they have changed during the request.
	Returned, Skipped uint64
}

// checkDelay rejects the delay of an enqueue that is out of bounds, or that the job would not outlive.
func checkDelay(op *Op) error {
	switch {
	case op.Delay == 0:
		return nil
	case op.Delay < 0 || op.Delay > MaxTTL:
		return NotApplied(CodeInvalidArgument, "the delay %v is not between 0s and %s", op.Delay, FormatDuration(MaxTTL))
	case op.TTL != 0 && op.TTL <= op.Delay:
		return NotApplied(CodeInvalidArgument, "the job would expire after %s, and is due only after %s; its ttl must "+
			"include the delay", FormatDuration(op.TTL), FormatDuration(op.Delay))
	}
	return nil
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
