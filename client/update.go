package client

// Update is optimistic. The function reads at one revision, and its writes stay in the client. The commit is one
// transaction whose conditions say that a second run would read the same:
//
//	the function has read       the commit requires
//	a key                       the same mod revision, which is 0 for an absent key
//	a range, at revision 17     that for each of its keys, and that no key of the range has a mod revision above 17
//
// A restore that keeps revisions can bring other values with the same mod revisions. So the commit also reads one key
// at revision 17, which fails after any restore of all keys, and after a forced switch.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// firstConflictPause and longestConflictPause bound the mean wait after a conflict.
const (
	firstConflictPause   = 2 * time.Millisecond
	longestConflictPause = 250 * time.Millisecond
)

// leastRuns is the number of runs that Update allows without a deadline, however slow they are.
const leastRuns = 5

// Update runs fn as a serializable transaction, like Badger's DB.Update. If fn returns nil, Update commits its
// writes at one revision, provided that all keys and ranges that fn has read are unchanged. If fn returns an error,
// Update writes nothing and returns that error.
//
// After a conflict, Update waits briefly and runs fn again with a new Tx. So fn must have no effect that a second run
// does not replace. The retries end with kv.ErrConflict shortly before the deadline of ctx. Without one, they end
// after Config.Timeout and at least five runs. Update never runs fn again after a commit that may have been applied.
// If it can't learn the result of that commit, it returns kv.ErrOutcomeUnknown.
// The wait after a conflict is random, and half a second at most. A compaction, a restore or a forced switch that ends
// the revision counts as a conflict. A commit beyond the limits of a transaction gives kv.ErrTooLarge; each key that
// fn has read is a condition.
// If fn only reads, Update sends no commit.
func (c *Client) Update(ctx context.Context, fn func(tx *Tx) error) error {
	end := time.Now().Add(c.timeout)
	deadline, limited := ctx.Deadline()
	if limited { // a commit just before the deadline would have an unknown outcome
		end = deadline.Add(-responseTime(time.Until(deadline)))
	}
	pause := backoff.ExponentialBackOff{
		InitialInterval: firstConflictPause, MaxInterval: longestConflictPause, Multiplier: 2, RandomizationFactor: 1,
	}
	for runs := 1; ; runs++ {
		began := time.Now()
		tx := &Tx{c: c, ctx: ctx, writable: true, seen: map[string]kv.Revision{}, writes: map[string]kv.Op{}}
		conflict, err := tx.update(fn)
		if !conflict {
			return err
		}
		delay := pause.NextBackOff()
		if delay+time.Since(began) > time.Until(end) && (limited || runs >= leastRuns) {
			e := kv.NotApplied(kv.CodeConflict, "the data that the transaction read has changed before each of its "+
				"%d commits: allow more time, or read fewer keys", runs)
			e.Err = err
			return e
		}
		wait.For(ctx, delay)
	}
}

// ViewFunc runs fn once as a read-only transaction, like Badger's DB.View. It returns the error of fn, or else the
// first error of the Tx. That is kv.ErrCompacted if a compaction, a restore or a switch to another cluster has made
// the transaction's revision unreadable. Config.Timeout bounds each read, but not fn.
func (c *Client) ViewFunc(ctx context.Context, fn func(tx *Tx) error) error {
	return (&Tx{c: c, ctx: ctx}).run(fn)
}

// run calls fn and ends the transaction.
func (tx *Tx) run(fn func(*Tx) error) error {
	defer func() { tx.ended = true }()
	if err := tx.check(); err != nil {
		return err
	}
	if err := fn(tx); err != nil {
		return err
	}
	return tx.err
}

// update runs fn and commits. conflict is true if nothing was written and another run can succeed.
func (tx *Tx) update(fn func(*Tx) error) (conflict bool, err error) {
	err = tx.run(fn)
	switch {
	case revisionGone(tx.err):
		return true, tx.err
	case err != nil || len(tx.writes)+len(tx.extra.If)+len(tx.extra.Then) == 0:
		return false, err
	case tx.ctx.Err() != nil:
		return false, tx.fail(endOfContext(tx.ctx))
	}
	return tx.commit()
}

// commit sends the guards and the writes.
//
// Invariant (no blind repetition): only a commit that was certainly not applied is a conflict.
func (tx *Tx) commit() (conflict bool, err error) {
	t := kv.Txn{If: tx.guards()}
	for _, key := range slices.Sorted(maps.Keys(tx.writes)) {
		t.Then = append(t.Then, tx.writes[key])
	}
	t.Then = append(t.Then, tx.extra.Then...)
	required := len(tx.extra.If) > 0
	if required { // nested, so that the result tells a failed requirement from a conflict
		t.Then = []kv.Op{{Kind: kv.OpTxn, Txn: &kv.Txn{If: tx.extra.If, Then: t.Then}}}
	}
	if len(t.If) > 0 {
		t.Then = append(t.Then, tx.pastRead(t.If[0]))
	}
	res, err := tx.c.Txn(tx.ctx, t)
	switch {
	case err != nil:
		return revisionGone(err), commitError(err, len(t.If))
	case !res.Succeeded:
		return true, nil
	case required && !res.Ops[0].Txn.Succeeded:
		return false, kv.NotApplied(kv.CodePreconditionFailed, "a condition of Tx.Require does not hold")
	}
	tx.committed = res.Revision
	return false, nil
}

// guards returns the conditions under which all reads of tx are still valid.
func (tx *Tx) guards() (conds []kv.Cond) {
	for _, key := range slices.Sorted(maps.Keys(tx.seen)) {
		conds = append(conds, tx.seen[key].Unchanged(key))
	}
	for _, r := range tx.scanned {
		conds = append(conds, kv.Cond{Range: r, Target: kv.CondModRevision, Op: kv.CmpLessEqual, Number: uint64(tx.revision)})
	}
	return conds
}

// pastRead returns an operation that fails unless the revision of tx is readable. It reads the first key of a guard,
// so it needs no further permission.
func (tx *Tx) pastRead(guard kv.Cond) kv.Op {
	key := guard.Key
	if guard.Range != nil {
		key = guard.Range.Start
	}
	return kv.Op{Kind: kv.OpRange, Range: KeyRange(key), Query: &kv.Query{Revision: tx.revision, CountOnly: true}}
}

// revisionGone reports whether err, which may be nil, says that a request had no effect because its revision is
// unreadable. A revision is in the future if the request has reached another cluster.
func revisionGone(err error) bool {
	e, ok := errors.AsType[*kv.Error](err)
	return ok && e.Outcome != kv.OutcomeUnknown && (e.Code == kv.CodeCompacted || e.Reason == kv.ReasonFutureRevision)
}

// commitError rewords the error of a commit with that many guards for the caller of Update.
func commitError(err error, guards int) error {
	e := *kv.AsError(err)
	switch {
	case e.Hint == kv.HintGetResult: // the caller can't send the same commit again
		cause, _, _ := strings.Cut(e.Msg, ": "+e.HintText)
		return e.Restate("%s: read the keys to see whether the transaction was committed", cause)
	case e.Code == kv.CodeTooLarge && guards > 0:
		e.Msg += "; the keys and ranges that the transaction has read count too"
	}
	return &e
}
