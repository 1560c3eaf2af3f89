package standby

// A switch must survive the loss of its command and of the leader. So a step only stores the next phase in the record.
// The leader's job does the work of that phase (phases.go), and the request waits in await until the record shows the
// result. Each step can be repeated, so the same command continues an interrupted switch.
//
// For example, the step drain stores the phase draining. The job fences the source at revision 900, replays up to
// there, and stores the phase drained. If the leader dies at revision 890, the next one finds the phase draining,
// repeats the fence, and replays the last ten revisions.

import (
	"cmp"
	"context"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

const (
	// A drain needs a lag of at most switchLag, and an equal comparison that is at most proofAge old.
	switchLag = 2 * time.Second
	proofAge  = 15 * time.Minute
	// A step fails if the lag stays too high for lagPatience, and a check if a problem lasts for checkPatience.
	lagPatience   = 3 * time.Second
	checkPatience = 10 * time.Second
	// pollPause is the pause between two looks at the view. A change of the record ends it at once.
	pollPause = 50 * time.Millisecond
)

// Switch takes a step, and waits for its result. If ctx ends first, it fails with kv.CodeTimeout, and every step but a
// promotion goes on. Every step can be repeated. This node must lead.
func (f *Follower) Switch(ctx context.Context, s kv.Switch) error {
	if s.Back != nil {
		if err := checkSource(*s.Back); err != nil {
			return err
		}
	}
	step := map[kv.SwitchStep]action{
		kv.SwitchCheck:   func(ctx context.Context) error { return f.check(ctx, s) },
		kv.SwitchDrain:   func(ctx context.Context) error { return f.askDrain(ctx, s) },
		kv.SwitchPromote: f.askPromotion, kv.SwitchAbort: f.askAbort, kv.SwitchForce: f.force,
		kv.SwitchUnfence: f.liftFence, kv.SwitchForget: f.forget,
	}[s.Step]
	switch rec := f.record(); {
	case step == nil:
		return kv.NotApplied(kv.CodeInvalidArgument,
			"a switch has no step %.40q: use check, drain, promote, abort, force, unfence or forget", s.Step)
	case s.Step == kv.SwitchForce && (rec.SourceID != "" || f.revision() > 1):
	case s.Step == kv.SwitchUnfence, s.Step == kv.SwitchForget:
	case rec.Phase == kv.StandbyFenced:
		return refuse("%s", f.watchAdvice(rec))
	case rec.Phase == kv.StandbyNone && rec.Fence.Standby != f.cfg.Cluster.ID(kv.SourceSett):
		return refuse("this cluster takes writes, and is no standby: send the command to the standby")
	}
	err := step(ctx)
	if err != nil && ctx.Err() != nil {
		st := f.Status()
		return kv.NotApplied(kv.CodeTimeout, "the step %s has not ended yet: %s", s.Step,
			cmp.Or(st.Problem, "repeat it to wait for its result"))
	}
	return err
}

// await calls done with the current record until it returns true or an error.
func (f *Follower) await(ctx context.Context, done func(role.Record) (bool, error)) error {
	for {
		rec, _, changed := f.store.Record()
		if ok, err := done(rec); ok || err != nil {
			return err
		}
		if leads, _ := f.cfg.Cluster.Leads(); !leads {
			return errDeposed()
		}
		select {
		case <-changed:
		case <-time.After(pollPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// check fails if a switch would. It has nothing to do once the switch has begun.
func (f *Follower) check(ctx context.Context, s kv.Switch) error {
	err := f.await(ctx, func(r role.Record) (bool, error) { return r.Phase != kv.StandbyAborting, nil })
	rec := f.record()
	if err != nil || rec.Phase != kv.StandbyFollowing {
		return err
	}
	if _, err := f.prepare(ctx, s, rec); err != nil {
		return err
	}
	return f.update(ctx, func(r *role.Record) error {
		if r.SameAttempt(rec) {
			r.Failure = ""
		}
		return nil
	})
}

// prepare returns the fence of a switch that can begin at rec. It waits for a new comparison for a check, or if the
// last one is old. It returns no error if another request has begun a switch meanwhile.
func (f *Follower) prepare(ctx context.Context, s kv.Switch, rec role.Record) (role.Fence, error) {
	old := rec.Comparison == nil || time.Since(rec.Comparison.Time).Abs() > proofAge
	p := purpose{Step: s.Step, Source: s.Back, After: rec.Fence}
	fence, err := f.checks.join(ctx, p, func(ctx context.Context) (role.Fence, error) {
		fence, err := f.checkFence(ctx, s.Back)
		if err == nil {
			err = f.awaitResults(ctx)
		}
		if err == nil && (s.Step == kv.SwitchCheck || old) {
			err = f.awaitComparison(ctx)
		}
		if err == nil {
			err = f.awaitSmallLag(ctx)
		}
		return fence, err
	})
	if err == nil && !s.AllowUnfit {
		err = mayReplace(rec.Source.Kind, f.view.lacks())
	}
	if now := f.record(); !now.SameAttempt(rec) && now.Phase != kv.StandbyFollowing {
		err = nil
	}
	return fence, err
}

func (f *Follower) awaitComparison(ctx context.Context) error {
	ticket := f.drawn.Add(1)
	return f.awaitWork(ctx, func() bool { return f.served.Load() >= ticket })
}

// awaitWork waits for a task of the phase following. It fails if a problem lasts, or the copy has a fault.
func (f *Follower) awaitWork(ctx context.Context, done func() bool) error {
	return f.await(ctx, func(r role.Record) (bool, error) {
		if problem, age := f.view.problem(); age > checkPatience {
			return false, refuse("%s", problem)
		}
		// The record is read again, because a comparison is stored before it serves its ticket.
		return done() || r.Phase != kv.StandbyFollowing, checkCopy(f.record())
	})
}

// checkCopy returns an error unless the standby has a whole copy without a known fault.
func checkCopy(r role.Record) error {
	switch why := fault(r); {
	case r.Phase == kv.StandbyNone:
	case why != "":
		return refuse("%s", why)
	case !r.Copied || r.Recopy:
		return refuse("the standby is still copying its source: wait until sett standby status shows that it follows")
	}
	return nil
}

// checkFence asks the job's own source, so that its caches are full before the writes pause.
func (f *Follower) checkFence(ctx context.Context, back *kv.StandbySource) (role.Fence, error) {
	var src role.Source
	var fence role.Fence
	err := f.await(ctx, func(r role.Record) (bool, error) {
		if !r.IsStandby() {
			return false, refuse("this cluster is no standby any more")
		}
		src, fence = f.sourceOf(r), r.NextFence(f.cfg.Cluster.ID(kv.SourceSett), back)
		return src != nil, checkCopy(r)
	})
	if err != nil {
		return fence, err
	}
	fence, err = src.CheckFence(ctx, fence)
	switch {
	case err == nil:
		return fence, nil
	case f.sourceOf(f.record()) != src:
		return fence, errDeposed()
	}
	return fence, refuse("the switch can't begin: %s", cause(err))
}

func errDeposed() error { return kv.Unknown(nil, "the leader has changed during the step; repeat it") }

func (f *Follower) awaitSmallLag(ctx context.Context) error {
	began := time.Now()
	return f.await(ctx, func(r role.Record) (bool, error) {
		lag := f.view.lag(r, f.revision())
		problem, _ := f.view.problem()
		if r.Phase != kv.StandbyFollowing || f.view.settled() && lag <= switchLag && problem == "" {
			return true, nil
		}
		if time.Since(began) < lagPatience {
			return false, nil
		}
		return false, refuse("the switch can't begin: %s", cmp.Or(problem, health.Text(behind(lag))))
	})
}

func errAborted(r role.Record) error {
	return refuse("the switch was aborted, and the source takes writes again: %s",
		cmp.Or(r.Failure, "another command has asked for that"))
}

func (f *Follower) askDrain(ctx context.Context, s kv.Switch) error {
	if rec := f.record(); rec.Phase == kv.StandbyFollowing {
		if err := f.beginSwitch(ctx, s, rec); err != nil {
			return err
		}
	}
	return f.await(ctx, func(r role.Record) (bool, error) {
		if r.Phase == kv.StandbyFollowing {
			return false, errAborted(r)
		}
		return r.Phase != kv.StandbyDraining && r.Phase != kv.StandbyAborting, nil
	})
}

// beginSwitch records the fence before anybody raises it, so that an abort always knows of it.
func (f *Follower) beginSwitch(ctx context.Context, s kv.Switch, rec role.Record) error {
	if rec.Failure != "" { // without a new check, a request that is repeated after its timeout would fence again and again
		return errAborted(rec)
	}
	fence, err := f.prepare(ctx, s, rec)
	if err != nil {
		return err
	}
	return f.update(ctx, func(r *role.Record) error {
		if !r.Begin(rec, fence) {
			return nil
		}
		return checkCopy(*r)
	})
}

func (f *Follower) askPromotion(ctx context.Context) error {
	f.promoters.Add(1)
	defer f.promoters.Add(-1)
	var fence uint64
	err := f.update(ctx, func(r *role.Record) error {
		fence = r.Fence.Number
		return r.AskPromotion()
	})
	if err != nil {
		return err
	}
	return f.await(ctx, func(r role.Record) (bool, error) {
		if r.IsStandby() && (r.Phase == kv.StandbyFollowing || r.Fence.Number != fence) {
			return false, errAborted(r)
		}
		return !r.IsStandby(), nil
	})
}

func (f *Follower) askAbort(ctx context.Context) error {
	var fence uint64
	err := f.update(ctx, func(r *role.Record) error {
		r.AskAbort(f.cfg.Cluster.ID(kv.SourceSett))
		fence = r.Fence.Number
		return nil
	})
	if err != nil {
		return err
	}
	return f.await(ctx, func(r role.Record) (bool, error) {
		switch {
		case !r.IsStandby():
			return false, refuse("it is too late for an abort: the switch is complete, and this cluster takes the writes")
		case r.Switching() && r.Fence.Number != fence:
			return false, refuse("the switch was aborted, but another command has begun a new one")
		}
		return r.Phase == kv.StandbyFollowing, nil
	})
}
