package command

import (
	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/kv"
)

// IsTake reports whether t takes a job, and does nothing else.
func IsTake(t *kv.Txn) bool {
	return len(t.Then) == 1 && t.Then[0].Kind == kv.OpTake && len(t.If)+len(t.Else) == 0
}

// OnlyClaims reports whether t does nothing but take a job, renew the claims of jobs, and delete keys. It adds at most
// one claim for each job, and workers need it to empty a queue.
func OnlyClaims(t *kv.Txn) bool {
	for op := range t.Ops {
		_, directory, _ := jobkey.Split(op.Key)
		renews := op.KeepValue && directory == jobkey.Held
		if !renews && op.Kind != kv.OpTake && op.Kind != kv.OpDelete && op.Kind != kv.OpTxn {
			return false
		}
	}
	return true
}

// GaveNoJob reports whether r is the result of a take that has found no job, or one without attempts.
func GaveNoJob(r *Result) bool {
	if r.Err != nil {
		return r.Err.Reason == kv.ReasonNoJob
	}
	return len(r.Txn.Ops) == 1 && r.Txn.Ops[0].Kind == kv.OpTake && r.Txn.Ops[0].More
}

// validateQueueOp checks op, which is a part of t, if it adds or takes a job.
func validateQueueOp(t *kv.Txn, op *kv.Op) error {
	switch take := op.Kind == kv.OpTake; {
	case !take && op.Kind != kv.OpEnqueue:
		return nil
	case op.Previous:
		return badTxn("%s has no previous item", op.Kind)
	case take && !IsTake(t):
		return badTxn("take must be the only part of its transaction")
	case take && op.TTL == 0 && op.Lease == 0:
		return badTxn("take needs a ttl or a lease")
	case take && len(op.Value) > jobkey.MaxWorkerBytes:
		return badTxn("a worker's name may have %d bytes, not %d", jobkey.MaxWorkerBytes, len(op.Value))
	}
	return kv.CheckQueue(op.Key)
}
