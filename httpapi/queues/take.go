package queues

import (
	"cmp"
	"context"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// Request asks for a job.
type Request struct {
	Queue, Worker string
	// The claim ends after TTL, or with Lease.
	TTL   time.Duration
	Lease kv.LeaseID
	// Attempts, unless it is 0, sets aside the jobs that were taken so many times already.
	Attempts uint64
	// Wait bounds the wait for a job. With 0 the request only tries.
	Wait time.Duration
	// Once gives all copies of the request the same job. It is used up only by a copy that finds one.
	Once kv.Idempotency
}

// IsEmpty reports whether err, which may be nil, says that a queue had no free job.
func IsEmpty(err error) bool { return err != nil && kv.AsError(err).Reason == kv.ReasonNoJob }

// Take claims the oldest free job. ctx ends when the client is gone. While it waits, the call counts as a watch.
// Its error has kv.ReasonNotHolder if an earlier copy of the request has taken a job whose claim has ended.
func (w *Waiters) Take(ctx context.Context, s gate.Session, r Request) (kv.Job, error) {
	t := &taker{Request: r, s: s}
	err := t.claim(ctx)
	if IsEmpty(err) && r.Wait > 0 {
		err = w.wait(ctx, t, err)
	}
	if err != nil {
		return kv.Job{}, err
	}
	return t.deliver(ctx)
}

// taker is a request in progress.
type taker struct {
	Request
	s   gate.Session
	job kv.Job
	// rev is the revision of the last write. Each copy of the request writes the claim before it delivers the job, so
	// no later copy relies on a claim that still has this mod revision.
	rev kv.Revision
}

// write executes a transaction that outlasts the client. Otherwise it would be unknown whether there is a claim.
func (t *taker) write(ctx context.Context, txn kv.Txn) (res kv.TxnResult, err error) {
	err = t.s.Step(func(s gate.Session) error {
		res, err = s.Txn(context.WithoutCancel(ctx), txn)
		return err
	})
	t.rev = res.Revision
	return res, err
}

// claim makes the first free job that has attempts left t.job, without its value.
func (t *taker) claim(ctx context.Context) error {
	take := kv.Op{Kind: kv.OpTake, Key: t.Queue, Value: []byte(t.Worker), TTL: t.TTL, Lease: t.Lease}
	take.MaxAttempts = t.Attempts
	for ctx.Err() == nil {
		res, err := t.write(ctx, kv.Txn{Then: []kv.Op{take}, Once: t.Once})
		if err != nil {
			return err
		}
		taken := res.Ops[0].Taken
		_, _, id := jobkey.Split(taken.Key)
		t.job = kv.Job{Queue: t.Queue, ID: id, Fence: res.Revision, Attempt: taken.Attempt}
		switch {
		case taken.Spent:
		case res.Replayed:
			return t.takeOver(ctx)
		default:
			return nil
		}
		// If a quota or a full disk rejects the move, takes pass the job until its claim ends, and then try again.
		err = t.s.Step(func(s gate.Session) error {
			_, err := setAside(context.WithoutCancel(ctx), s, t.job, "", kv.Idempotency{})
			return err
		})
		if err != nil && isTransient(err) {
			return err
		}
	}
	return ctx.Err()
}

// takeOver writes the claim of an earlier copy again, with its full time.
func (t *taker) takeOver(ctx context.Context) error {
	res, err := t.write(ctx, renew(t.job, t.TTL, t.Lease))
	switch {
	case err != nil: // the client may not know of the earlier copy, because the node retries too
		return errUndelivered(err)
	case !res.Succeeded:
		return t.errLost()
	}
	return nil
}

func errUndelivered(cause error) error {
	return kv.Unknown(cause, "a job was taken but not delivered (%s); retry with the same idempotency key, "+
		"or the job returns when its time or its lease ends", kv.AsError(cause).Code)
}

func (t *taker) errLost() error {
	return kv.LostJob(t.job).Restate("an earlier request with this idempotency key took the job %+.64q, "+
		"and no longer has it; take again with a new key", t.job.ID)
}

// deliver returns the claimed job with its value. It reads the value after the take, so that the cost of a take and
// its stored result are small for any job.
func (t *taker) deliver(ctx context.Context) (kv.Job, error) {
	it, err := t.s.Get(ctx, t.job.Key(), kv.ReadOptions{Consistency: kv.Stale, Revision: t.rev, MinRevision: t.rev})
	err = cmp.Or(ctx.Err(), err)
	if err != nil {
		return kv.Job{}, t.fail(ctx, err)
	}
	t.job.Value, t.job.ContentType = it.Value, it.ContentType
	return t.job, nil
}

// fail ends a request that has a claim. If the client can retry with its key, the claim stays for that copy.
// Otherwise fail frees the job, unless a later copy has taken it over.
func (t *taker) fail(ctx context.Context, cause error) error {
	if t.Once.Key != "" && ctx.Err() == nil && isTransient(cause) {
		return errUndelivered(cause)
	}
	release := Release(t.job)
	release.If = append(release.If, t.rev.Unchanged(t.job.Claim().Key))
	if _, err := t.write(ctx, release); err != nil && isTransient(err) {
		return errUndelivered(cause)
	}
	return cause
}

// isTransient reports whether a retry may succeed after err.
func isTransient(err error) bool {
	switch kv.AsError(err).Code {
	case kv.CodeNoLeader, kv.CodeNotReady, kv.CodeOverloaded, kv.CodeTimeout, kv.CodeOutcomeUnknown, kv.CodeCompacted:
		return true
	default:
		return false
	}
}
