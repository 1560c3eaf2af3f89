package standby

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// The pauses between two reads of the source's revision, and of its setup or its leases.
	headPause   = 200 * time.Millisecond
	mirrorPause = time.Second
	// sweepPause is the pause between two searches for a late fence.
	sweepPause = 5 * time.Second
)

// task is a part of a job that fails and retries by itself. The status shows the problem of the first one.
type task int

const (
	taskPhase task = iota
	taskHead
	taskData
	taskLeases
	taskSurvey
	taskResults
	taskProof
	taskSweep
	tasks
)

func (t task) String() string {
	return [tasks]string{
		"take the next step", "reach the source", "copy the source's data", "copy the source's leases",
		"compare its settings with the source's",
		"copy the results of idempotency keys", "compare itself with the source", "confirm that the source is not fenced",
	}[t]
}

// verdictError ends a job, and changes the record.
type verdictError struct {
	edit func(*role.Record) error
	// bad is set if the job has found a fault. That overrules the success of another task.
	bad bool
}

func (*verdictError) Error() string { return "the job has ended" }

// job is the leader's work for one version of the record.
type job struct {
	*Follower
	rec role.Record
	src role.Source
	// proved is the end of the last comparison. Only prove uses it.
	proved time.Time

	settingUp *semaphore.Weighted        // is held from reading the setup to storing it
	setup     atomic.Pointer[role.Setup] // the last one that was stored
}

// work runs the tasks of rec's phase until one has a verdict. It returns nil if ctx ends first.
func (f *Follower) work(ctx context.Context, rec role.Record) *verdictError {
	err := f.retry(ctx, taskPhase, func(ctx context.Context) error {
		return errors.Join(f.store.CatchUp(ctx), f.openSource(rec))
	})
	j := &job{Follower: f, rec: f.record(), src: f.sourceOf(rec), settingUp: semaphore.NewWeighted(1)}
	if current := err == nil && j.rec.Version == rec.Version; !current {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	verdicts := wait.Each(j.tasks(), func(_ int, run action) *verdictError {
		defer cancel()
		v, _ := errors.AsType[*verdictError](run(ctx))
		return v
	})
	var verdict *verdictError
	for _, v := range verdicts {
		if v != nil && (verdict == nil || !verdict.bad) {
			verdict = v
		}
	}
	return verdict
}

type action = func(context.Context) error

// tasks returns the work of the phase. Each action returns a verdict, or runs until its context ends.
func (j *job) tasks() []action {
	switch j.rec.Phase {
	case kv.StandbyDraining:
		return []action{j.every(0, taskPhase, j.drain), j.limitDrain}
	case kv.StandbyDrained:
		return j.guards()
	case kv.StandbyPromoting:
		return append(j.guards(), j.every(0, taskPhase, j.promote))
	case kv.StandbyAborting:
		return []action{j.every(0, taskPhase, j.unfence)}
	}
	all := []action{j.every(headPause, taskHead, j.readHead), j.every(surveyPause, taskSurvey, j.survey)}
	if j.rec.Source.Kind == kv.SourceEtcd && j.rec.Fence.Number != 0 {
		// etcd does not remember ended fences. The request of a deposed leader may arrive at any time after the abort.
		all = append(all, j.every(sweepPause, taskSweep, func(ctx context.Context) error {
			return j.src.Unfence(ctx, j.rec.Fence)
		}))
	}
	if j.rec.Stopped != "" && !j.rec.LockedOut {
		all = append(all, j.every(mirrorPause, taskData, j.checkRevocations))
	}
	if j.rec.Stopped != "" {
		return all
	}
	all = append(all, j.every(0, taskData, j.follow))
	if j.rec.Copied && !j.rec.Recopy {
		all = append(all, j.every(mirrorPause, taskLeases, j.mirrorLeases), j.every(headPause, taskProof, j.prove))
		all = append(all, j.every(mirrorPause, taskResults, j.mirrorResults))
	}
	return all
}

// every returns an action that repeats do, with a pause after each success.
func (j *job) every(pause time.Duration, t task, do action) action {
	return func(ctx context.Context) error {
		for {
			if err := j.retry(ctx, t, do); err != nil {
				return err
			}
			wait.For(ctx, pause)
		}
	}
}

// done returns the verdict of a job that has done its work. It has no effect if a request was faster.
func (j *job) done(edit func(*role.Record)) error {
	return &verdictError{edit: func(r *role.Record) error {
		if r.Version == j.rec.Version {
			edit(r)
		}
		return nil
	}}
}

// fail returns the verdict that aborts the job's switch.
func (j *job) fail(format string, args ...any) error {
	return &verdictError{bad: true, edit: func(r *role.Record) error {
		r.Fail(j.rec, fmt.Sprintf(format, args...))
		return nil
	}}
}

// wentBack returns the verdict that stops the standby, and aborts its switch.
//
// Invariant (the last good copy stays): the refusal is replicated, so it outlasts the source's next writes.
func (j *job) wentBack(format string, args ...any) error {
	how := fmt.Sprintf(format, args...)
	j.log.Error("the source went back in time, so the standby stops; see sett standby status", "evidence", how)
	return &verdictError{bad: true, edit: func(r *role.Record) error {
		if r.IsStandby() {
			r.Stopped, r.Recopy = how, false
		}
		if r.Switching() {
			r.Phase, r.Failure = kv.StandbyAborting, "the source went back in time: "+how
		}
		return nil
	}}
}
