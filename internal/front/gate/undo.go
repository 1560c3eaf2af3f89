package gate

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/internal/base/undo"
	"github.com/settkv/sett/kv"
)

const (
	// undoPartBytes bounds the keys and values in one transaction of an undo, unless it has only one key.
	undoPartBytes = 32 << 20
	// undoStepBytes estimates the memory of a step's nested transaction and of its result, without its key and its value.
	undoStepBytes = 1 << 10
	// undoPinTimeout bounds the change of the pin at the end of an undo.
	undoPinTimeout = 5 * time.Second
)

// Now returns the cluster's time.
func (s Session) Now(ctx context.Context) (time.Time, error) {
	return s.c.g.cfg.Store.Now(s.c.bound(ctx))
}

// RevisionAt returns the newest revision that was made by the time of day at. It prepares another operation of the
// call, and so has no audit record of its own.
func (s Session) RevisionAt(ctx context.Context, at time.Time, o kv.ReadOptions) (kv.Revision, error) {
	rev, err := s.c.backend.RevisionAt(s.c.bound(ctx), at, o, &s.c.Trace)
	return rev, s.c.beforeWrite(err)
}

// beforeWrite returns the error, which may be nil, of a read that prepares the call's operation. If that is a write, it was not applied.
func (c *Call) beforeWrite(err error) error {
	if err == nil || !c.Write {
		return err
	}
	e := *kv.AsError(err)
	e.Outcome = kv.OutcomeNotApplied
	return &e
}

// Changes returns a page of the revisions that q selects. The call must be Metered.
func (s Session) Changes(ctx context.Context, q kv.ChangesQuery) (kv.Changes, error) {
	return run(s.read, "", q.Check(), func() (kv.Changes, error) {
		page, err := s.c.backend.Changes(s.c.bound(ctx), q, s.c.admitResponseMemory, &s.c.Trace)
		s.c.Revision = page.Revision
		return page, err
	})
}

// Undo takes changes back, and lasts as long as its client wants. It calls begin once the revisions are known, and then report
// for each key. It reports a change only after that is applied, unless q is a dry run. The result is valid with an error too.
// The call must be Metered. ctx bounds only the start.
func (s Session) Undo(ctx context.Context, q kv.Undo, begin func(kv.UndoResult), report func(kv.UndoKey) error) (kv.UndoResult, error) {
	c := s.c
	var plan undo.Plan
	err := s.read("", q.Check(), func() (err error) {
		plan, err = c.backend.PlanUndo(c.bound(ctx), q, &c.Trace)
		if err != nil {
			return err
		}
		if q.Author == "" {
			return c.Hold.Keep(streamBytes)
		}
		return c.Hold.Keep(streamBytes + int64(plan.To-min(plan.To, plan.From))/8) // a bit for each revision
	})
	if err != nil {
		c.Write = !q.DryRun
		return kv.UndoResult{}, c.settle(c.beforeWrite(err))
	}
	u := undoing{s: s, q: q, plan: plan, report: report, result: kv.UndoResult{From: plan.From, To: plan.To}}
	life := c.stream(&c.out)
	begin(u.result)
	err = s.do(!q.DryRun, "", nil, func() error {
		c.in.paced, c.about.Author.Cause = true, kv.CauseUndo
		return u.settlePin(life, u.explain(u.run(life)))
	})
	return u.result, err
}

// undoing is an undo in progress.
type undoing struct {
	s      Session
	q      kv.Undo
	plan   undo.Plan
	pinned bool
	report func(kv.UndoKey) error
	result kv.UndoResult
	// inDoubt is true if the outcome of a transaction is unknown.
	inDoubt bool

	// ops are the next transaction, keys has their effects, and bytes is the size of their keys and values.
	ops   []kv.Op
	keys  []kv.UndoKey
	bytes int
}

func (u *undoing) run(ctx context.Context) error {
	if u.q.DryRun || u.q.Strict {
		err := u.preview(ctx)
		if err != nil || u.q.DryRun {
			return err
		}
	}
	// A worker would get a job that has lost its delay in an earlier transaction, so a second walk removes the delays.
	left, err := u.addSteps(ctx, func(s *undo.Step) bool { return !mayEndDelay(s) })
	if err == nil && left {
		_, err = u.addSteps(ctx, mayEndDelay)
	}
	if err != nil {
		return err
	}
	return u.commit()
}

// mayEndDelay reports whether a step removes the delay of a job. Skips count too, because a delay can expire between
// two walks.
func mayEndDelay(s *undo.Step) bool {
	return jobkey.Delayed(s.Key) != "" && (s.Action == kv.UndoRemove || s.Action == kv.UndoSkip)
}

// addSteps walks the plan, and adds the wanted steps. It reports whether there are others.
func (u *undoing) addSteps(ctx context.Context, wanted func(*undo.Step) bool) (left bool, err error) {
	for step, err := range u.plan.Steps(ctx) {
		switch {
		case err != nil:
		case wanted(step):
			err = u.add(step)
		default:
			left = true
		}
		if err != nil {
			return left, err
		}
	}
	return left, nil
}

// settlePin keeps the pin only if the undo may be partly applied. It works even if the client has left or its timeout
// is over. It returns err, the error of the undo, which then names a pin that could not be deleted.
func (u *undoing) settlePin(ctx context.Context, err error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoPinTimeout)
	defer cancel()
	switch {
	case err == nil && !u.q.DryRun:
		u.plan.Unpin(ctx)
	case !u.pinned:
	case len(u.result.Revisions) > 0 || u.inDoubt:
		_ = u.plan.Pin(ctx) // a concurrent attempt may have abandoned it; a repetition reports lost history
	default:
		if left := u.plan.Abandon(ctx); left != nil {
			e := *kv.AsError(err)
			e.Msg += "; " + left.Error()
			return &e
		}
	}
	return err
}

// preview reports the keys that would be skipped, and in a dry run the others too. It writes nothing.
func (u *undoing) preview(ctx context.Context) error {
	for step, err := range u.plan.Steps(ctx) {
		if err == nil && (u.q.DryRun || step.Action == kv.UndoSkip) {
			err = u.done(step.UndoKey)
		}
		if err != nil {
			return u.s.c.beforeWrite(err)
		}
	}
	if u.q.Strict && u.result.Skipped > 0 {
		return kv.NotApplied(kv.CodePreconditionFailed,
			"nothing was changed, because the undo is strict and would skip %d of its keys", u.result.Skipped)
	}
	return nil
}

func errChangedMeanwhile() error {
	return kv.NotApplied(kv.CodePreconditionFailed, "a key has changed while the strict undo ran; a dry run names it")
}

// pin keeps the history of an undo that needs several transactions. Its own writes could push that history out of
// the undo window.
func (u *undoing) pin() error {
	if u.pinned || len(u.ops) == 0 {
		return nil
	}
	u.pinned = true
	ctx, cancel := context.WithTimeout(u.s.c.ctx, u.s.c.Timeout)
	defer cancel()
	return u.plan.Pin(ctx)
}

func (u *undoing) add(step *undo.Step) error {
	if step.Action == kv.UndoSkip {
		if u.q.Strict {
			return errChangedMeanwhile()
		}
		return u.done(step.UndoKey)
	}
	size := 2*len(step.Key) + step.ValueBytes
	if len(u.ops) == kv.MaxUndoKeys || uint64(u.bytes+size) > min(undoPartBytes, u.s.c.g.cfg.Store.Settings().MaxRequestBytes) {
		if err := u.pin(); err != nil {
			return err
		}
		if err := u.commit(); err != nil {
			return err
		}
	}
	if err := u.s.c.Grow(int64(size + undoStepBytes)); err != nil {
		return err
	}
	op, err := step.Op(u.q.Overwrite)
	u.ops, u.keys, u.bytes = append(u.ops, op), append(u.keys, step.UndoKey), u.bytes+size
	return err
}

// commit executes the collected steps in one transaction, and reports their keys.
func (u *undoing) commit() (err error) {
	if len(u.ops) == 0 {
		return nil
	}
	c := u.s.c
	if u.q.Strict {
		u.ops = []kv.Op{undo.Together(u.ops)}
	}
	res, err := u.s.part(c.ctx, u.ops, kv.Idempotency{})
	if err != nil {
		u.inDoubt = kv.AsError(err).Outcome == kv.OutcomeUnknown
		return err
	}
	if u.q.Strict && !res.Ops[0].Txn.Succeeded {
		return errChangedMeanwhile()
	}
	keys := u.keys
	u.ops, u.keys, u.bytes = nil, nil, 0
	changed, names := false, 0
	for i := range keys {
		names += len(keys[i].Key)
		switch op := u.resultOf(&res, i); {
		case op != nil && (keys[i].Action != kv.UndoRemove || op.Deleted > 0):
			changed = true
		case !u.q.Strict: // a strict undo gets here only if it overwrites, and a key to remove is gone already
			keys[i].Action, keys[i].Reason = kv.UndoSkip, kv.SkipChanged
		}
	}
	if changed {
		c.Revision, u.result.Revisions = res.Revision, append(u.result.Revisions, res.Revision)
	}
	// A slow client must not keep other writes waiting, so only the names stay accounted for.
	c.memory.Release()
	defer c.memory.Release()
	c.memory.Add(int64(names))
	for _, k := range keys {
		err = cmp.Or(err, u.done(k))
	}
	return err
}

// resultOf returns the result of the write of step i, or nil if its condition has failed.
func (u *undoing) resultOf(res *kv.TxnResult, i int) *kv.OpResult {
	switch {
	case u.q.Strict:
		return &res.Ops[0].Txn.Ops[i]
	case res.Ops[i].Txn.Succeeded:
		return &res.Ops[i].Txn.Ops[0]
	}
	return nil
}

func (u *undoing) done(k kv.UndoKey) error {
	u.result.Add(k.Action)
	return u.report(k)
}

// explain returns the error of the whole undo. err may be nil.
func (u *undoing) explain(err error) error {
	if err == nil {
		return nil
	}
	c := u.s.c
	if errors.Is(err, context.Canceled) && kv.AsError(err).Outcome != kv.OutcomeUnknown {
		err = cmp.Or(c.g.Stopping(), err)
	}
	if e := kv.AsError(err); len(u.result.Revisions) > 0 || e.Outcome == kv.OutcomeUnknown {
		return kv.Unknown(err, "%d keys were undone, and then: %s; for the rest, repeat the undo with the revisions %d..%d",
			u.result.Changed(), e.Msg, u.result.From, u.result.To)
	}
	return err
}
