package gate

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

const (
	// undoPartBytes bounds the keys and values in one transaction of an undo, unless it has only one key.
	undoPartBytes = 32 << 20
	// undoStepBytes estimates the memory of a step's nested transaction and of its result, without its key and its value.
	undoStepBytes = 1 << 10
	// undoRevisionBits is the memory that a plan needs for each of its revisions.
	undoRevisionBits = 3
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
	rev, err := s.c.ops.RevisionAt(s.c.bound(ctx), at, o, &s.c.Trace)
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
		page, err := s.c.replica.Changes(s.c.bound(ctx), q, s.c.admitResponseMemory, &s.c.Trace)
		s.c.Revision = page.Revision
		return page, err
	})
}

// Undo takes changes back, and lasts as long as its client wants. It calls begin once the revisions are known, and then report
// for each key. It reports a change only after that is applied, unless q is a dry run. The result is valid with an error too.
// The call must be Metered. ctx bounds only the start.
func (s Session) Undo(ctx context.Context, q kv.Undo, begin func(kv.UndoResult), report func(kv.UndoKey) error) (kv.UndoResult, error) {
	c := s.c
	u := undoing{s: s, q: q, report: report}
	err := s.read("", q.Check(), func() error { return u.start(ctx) })
	if err != nil {
		c.Write = !q.DryRun
		return kv.UndoResult{}, c.settle(c.beforeWrite(err))
	}
	life := c.stream(&c.out)
	begin(u.result)
	err = s.do(!q.DryRun, "", nil, func() error {
		c.in.paced, c.about.Author.Cause = true, kv.CauseUndo
		return u.settlePin(life, u.explain(u.run(life)))
	})
	if u.result.Changed() == 0 {
		u.result.Torn = 0
	}
	return u.result, err
}

// undoing is an undo in progress.
type undoing struct {
	s    Session
	q    kv.Undo
	plan mvcc.UndoPlan
	// checked is true if check has passed.
	checked bool
	pinned  bool
	report  func(kv.UndoKey) error
	result  kv.UndoResult
	// inDoubt is true if the outcome of a transaction is unknown.
	inDoubt bool

	// ops are the next transaction, keys has their effects, and bytes is the size of their keys and values.
	ops   []kv.Op
	keys  []kv.UndoKey
	bytes int
}

// start plans the undo. It checks it too if that is quick, so that a refusal precedes the response.
func (u *undoing) start(ctx context.Context) (err error) {
	c := u.s.c
	u.plan, err = c.replica.PlanUndo(c.bound(ctx), u.q, &c.Trace)
	if err != nil {
		return err
	}
	u.result.From, u.result.To = u.plan.From, u.plan.To
	revisions := int64(u.plan.To - min(u.plan.To, u.plan.From))
	if err := c.Hold.Keep(streamBytes + revisions*undoRevisionBits/8); err != nil {
		return err
	}
	quick, cancel := context.WithTimeout(ctx, c.Timeout/4)
	defer cancel()
	err = u.check(quick)
	u.checked = err == nil
	if quick.Err() != nil {
		return nil
	}
	return err
}

// check returns an error if the undo selects no change, or would leave some out although it is not partial.
//
// Invariant (undo keeps revisions whole).
func (u *undoing) check(ctx context.Context) error {
	survey, err := u.plan.Survey(ctx)
	u.result.Torn = survey.Torn
	switch {
	case err != nil:
		return err
	case !survey.Found:
		return kv.Errorf(kv.CodeNotFound, "no change matches, so there is nothing to undo; check the selection")
	case u.q.Partial || u.q.DryRun && !u.q.Strict:
		return nil
	}
	var planned kv.UndoResult
	var first kv.UndoKey
	for step, err := range u.plan.Steps(ctx) {
		if err != nil {
			return err
		}
		planned.Add(step.Action)
		if step.Action == kv.UndoSkip && planned.Skipped == 1 {
			first = step.UndoKey
		}
	}
	switch {
	case planned.Skipped > 0:
		return kv.Errorf(kv.CodePreconditionFailed, "nothing was changed, because the undo would skip %d of its keys, "+
			"first %+.200q (%s)", planned.Skipped, first.Key, first.Reason)
	case planned.Changed() > 0 && survey.Torn != 0:
		return kv.Errorf(kv.CodePreconditionFailed, "nothing was changed, because the undo would take back only a part "+
			"of revision %d: its filters or the caller's permissions leave out the rest", survey.Torn)
	}
	return nil
}

func (u *undoing) run(ctx context.Context) error {
	if !u.checked {
		if err := u.check(ctx); err != nil {
			return u.s.c.beforeWrite(err)
		}
	}
	if u.q.DryRun {
		return u.preview(ctx)
	}
	// A worker would get a job that has lost its delay in an earlier transaction, so a second walk removes the delays.
	left, err := u.addSteps(ctx, func(s *mvcc.UndoStep) bool { return !mayEndDelay(s) })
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
func mayEndDelay(s *mvcc.UndoStep) bool {
	return jobkey.Delayed(s.Key) != "" && (s.Action == kv.UndoRemove || s.Action == kv.UndoSkip)
}

// addSteps walks the plan, and adds the wanted steps. It reports whether there are others.
func (u *undoing) addSteps(ctx context.Context, wanted func(*mvcc.UndoStep) bool) (left bool, err error) {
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

// preview reports the keys of a dry run.
func (u *undoing) preview(ctx context.Context) error {
	for step, err := range u.plan.Steps(ctx) {
		if err == nil {
			err = u.done(step.UndoKey)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func errChangedMeanwhile() error {
	return kv.NotApplied(kv.CodePreconditionFailed, "a key has changed while the undo ran; a dry run names it")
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

func (u *undoing) add(step *mvcc.UndoStep) error {
	if step.Action == kv.UndoSkip {
		if !u.q.Partial {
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
	if !u.q.Partial {
		u.ops = []kv.Op{mvcc.Together(u.ops)}
	}
	res, err := u.s.part(c.ctx, u.ops, kv.Idempotency{})
	if err != nil {
		u.inDoubt = kv.AsError(err).Outcome == kv.OutcomeUnknown
		return err
	}
	if !u.q.Partial && !res.Ops[0].Txn.Succeeded {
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
		case u.q.Partial: // another undo gets here only if it overwrites, and a key to remove is gone already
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
	case !u.q.Partial:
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
