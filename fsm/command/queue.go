package command

import (
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// delayMark precedes an enqueue that has a delay, as counterMark precedes an increment.
const delayMark = 33

// decodeDelay reads the bytes after delayMark.
func decodeDelay(d *codec.Decoder) time.Duration {
	ms := d.Uvarint()
	d.FailIf(ms == 0 || ms > uint64(MaxTTL/time.Millisecond))
	return time.Duration(ms) * time.Millisecond
}

// TakeResult returns the result of a take at rev. Its older fields are those of the stored form.
func TakeResult(rev kv.Revision, t kv.Taken) kv.OpResult {
	return kv.OpResult{
		Kind: kv.OpTake, ModRevision: rev, Taken: &t, Item: &kv.Item{Key: t.Key}, Count: t.Attempt, More: t.Spent,
	}
}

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

// validateQueueOp checks op, which is a part of t, if it adds or takes a job.
func validateQueueOp(t *kv.Txn, op *kv.Op) error {
	switch take := op.Kind == kv.OpTake; {
	case op.Delay != 0 && (op.Kind != kv.OpEnqueue || !validTTL(op.Delay)):
		return badTxn("only an enqueue can have a delay, in whole milliseconds")
	case op.MaxAttempts != 0 && !take:
		return badTxn("only a take can limit the attempts")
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
