package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// farBehind is the lag that needs an operator.
	farBehind = 30 * time.Second
	// Nodes that don't lead ask the leader for its status.
	observePause   = 500 * time.Millisecond
	observeTimeout = 5 * time.Second
)

// Status describes the standby as this node knows it. Only the leader knows the causes of problems.
func (f *Follower) Status() kv.StandbyStatus {
	rec, rev, _ := f.store.Record()
	st := kv.StandbyStatus{
		Phase: rec.Phase, Kind: rec.Source.Kind, SourceID: rec.SourceID, Endpoints: rec.Source.Endpoints,
		Copied: rec.Copied, Revision: rev, Lag: f.view.lag(rec, rev), Comparison: rec.Comparison, Fork: rec.Fork,
	}
	st.Members, st.Inactive = rec.Members, rec.Phase == kv.StandbyNone && !f.store.Active()
	st.FencesOnReturn = rec.FencesOnReturn() && !rec.LockedOut
	st.Problem = f.watchAdvice(rec)
	if slices.Contains(f.situations(rec), role.Superseded) { // the other side took writes long before its fence arrived
		st.Lag = max(st.Lag, f.store.Age())
	}
	if !rec.IsStandby() {
		return st
	}
	f.view.fill(&st)
	st.Findings = f.standbyFindings(rec)
	if rec.Copied && rec.Stopped == "" {
		st.SourceRevision = max(st.SourceRevision, rev)
	}
	if !rec.Copied || rec.Recopy {
		st.Copy = cmp.Or(st.Copy, &kv.StandbyCopy{})
	}
	if rec.Recopy {
		st.Copy.Reason = "sett standby follow has asked for it, or a corrected clock has moved the expiry times"
	}
	problem, _ := f.view.problem()
	switch st.Problem = cmp.Or(fault(rec), problem, st.Problem); {
	case rec.Phase == kv.StandbyAborting:
		st.Problem = sentences("the switch is being aborted, and the source may still be fenced", rec.Failure, problem,
			"if the source is stopped, start it again; if it is lost, run sett standby switch --force")
	case st.Problem == "" && st.Copy == nil && st.Lag > farBehind:
		st.Problem = health.Text(behind(st.Lag))
	}
	st.Problem = sentences(st.Problem, describe(st.Findings, isGrave))
	return st
}

// LastBehind returns the last span in which this node saw its standby far behind. It has no end while that lasts.
func (f *Follower) LastBehind() clock.Span {
	_, rev, _ := f.store.Record()
	return f.view.lastBehind(rev)
}

// State summarizes the Status without naming keys or addresses. It is zero in a sound cluster that takes writes.
func (f *Follower) State() kv.StandbyState {
	st := f.Status()
	if st.Phase == kv.StandbyNone && st.Problem == "" {
		return kv.StandbyState{}
	}
	s := kv.StandbyState{Phase: st.Phase, Kind: st.Kind, SourceID: st.SourceID, LagMS: st.Lag.Milliseconds()}
	if c := st.Comparison; c != nil && c.Difference == "" {
		s.ComparedAt = c.Time
	}
	s.Warning = describe(f.risks(st), isGrave)
	if st.Phase == kv.StandbyNone || st.Phase == kv.StandbyFenced {
		s.Warning = st.Problem
	}
	return s
}

// fault describes a state that only an operator can end, or returns "".
func fault(r role.Record) string {
	switch {
	case r.Stopped != "":
		return r.StoppedAdvice()
	case differs(r) && !r.Recopy:
		return fmt.Sprintf("the standby differs from its source at revision %d: %s. If the source's data is right, "+
			"run sett standby follow again, which makes a new copy", r.Comparison.Revision, r.Comparison.Difference)
	}
	return ""
}

// sentences joins the parts that are not empty.
func sentences(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "; ")
}

// cause returns the text of err without the code of a kv.Error.
func cause(err error) string {
	if e, ok := errors.AsType[*kv.Error](err); ok {
		return strings.Replace(err.Error(), string(e.Code)+": ", "", 1)
	}
	return err.Error()
}

// observeLeader keeps the view of a node that does not lead. Its lag grows while no leader responds, and while the node
// is behind the leader.
func (f *Follower) observeLeader(ctx context.Context) {
	for ok := true; ok; ok = wait.For(ctx, wait.UntilTick(observePause)) {
		asked := time.Now()
		asking, cancel := context.WithTimeout(ctx, observeTimeout)
		st, err := f.leader(asking)
		cancel()
		if err == nil && st.Copied {
			f.view.sawHead(asked.Add(-st.Lag), st.Revision, f.revision())
			f.view.sawRevision(st.SourceRevision)
			f.view.copying(st.Copy)
		}
		if err == nil {
			f.view.assessed(onlyLacks(st.Findings))
		}
		if st.Problem != "" {
			err = errors.New(st.Problem)
		}
		f.view.report(taskHead, err)
	}
}
