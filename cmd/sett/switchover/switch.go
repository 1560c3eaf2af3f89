package switchover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// attempts is the number of the client's timeouts that a step gets while the source is fenced.
	attempts = 3
	// lastLook bounds the request for the phase after a failure.
	lastLook = 2 * time.Second

	waysOn = "run sett standby switch again to finish, or sett standby switch --abort to give the source its writes back"
)

// errDone is the result of a step that has failed although the switch was completed.
var errDone = errors.New("the switch is done, and this cluster takes writes")

// Cluster is a client of a standby.
type Cluster interface {
	Standby(ctx context.Context) (kv.StandbyStatus, error)
	Switch(ctx context.Context, s kv.Switch) (kv.StandbyStatus, error)
}

// Operator switches one cluster. Only Run and AllowUnfit are optional.
type Operator struct {
	Cluster Cluster
	// Log gets the plan and the progress.
	Log io.Writer
	// Confirm returns an error unless the user agrees to the plan.
	Confirm func(context.Context) error
	// Back returns kv.Switch.Back.
	Back func(context.Context) (*kv.StandbySource, error)
	// Run leads the clients to the standby.
	Run func(context.Context) error
	// AllowUnfit is kv.Switch.AllowUnfit.
	AllowUnfit bool
}

// Result is the end of a command.
type Result struct {
	Status   kv.StandbyStatus
	Sentence string
	// Pause is an upper bound of the time in which neither cluster took writes. It is 0 if another run began the switch.
	Pause time.Duration
}

func (o *Operator) say(format string, args ...any) { fmt.Fprintf(o.Log, format+"\n", args...) }

// sayFindings names the ways in which the standby falls short of its source.
func (o *Operator) sayFindings(st kv.StandbyStatus) {
	for _, f := range st.Findings {
		o.say("%s: %s: %s", f.Gravity, f.Message, f.Remedy)
	}
}

// status returns the status, or an error if the command belongs to the other cluster of the pair.
func (o *Operator) status(ctx context.Context) (kv.StandbyStatus, error) {
	st, err := o.Cluster.Standby(ctx)
	if err == nil && st.Phase == kv.StandbyFenced {
		err = fmt.Errorf("this cluster is the fenced source; give --endpoints of its standby, %s; "+
			"if that is lost or was forced, sett standby status here names the ways on", located(st))
	}
	return st, err
}

// done returns the result for a cluster that takes writes already.
func (o *Operator) done(ctx context.Context) (Result, error) {
	st, err := o.step(ctx, kv.Switch{Step: kv.SwitchCheck}) // it fails unless this cluster has switched
	if err != nil {
		return Result{}, err
	}
	if err := Trouble(st); err != nil {
		return Result{}, fmt.Errorf("this cluster takes writes already, but %w", err)
	}
	text := "nothing to do: the switch from " + other(st) + " is done, and this cluster takes writes"
	if st.Kind == kv.SourceSett {
		text += "; to switch back, give --endpoints of " + located(st)
	}
	return Result{Status: st, Sentence: text}, nil
}

// Switch makes the standby take the writes of its source. It continues a switch that was interrupted.
func (o *Operator) Switch(ctx context.Context) (Result, error) {
	st, err := o.status(ctx)
	if err == nil && st.Phase == kv.StandbyAborting {
		o.say("finishing the abort of an earlier switch")
		st, err = o.step(ctx, kv.Switch{Step: kv.SwitchAbort})
	}
	if err != nil {
		return Result{}, err
	}
	if st.Phase == kv.StandbyNone {
		return o.done(ctx)
	}
	fresh := st.Phase == kv.StandbyFollowing
	back, err := o.prepare(ctx, st)
	if err != nil && fresh {
		return Result{}, err
	}
	began := time.Now()
	if err == nil {
		st, err = o.finish(ctx, st, back)
	}
	if err != nil {
		if err := o.unfinished(ctx, err); !errors.Is(err, errDone) {
			return Result{}, err
		}
		return o.done(context.WithoutCancel(ctx))
	}
	res := Result{Status: st, Sentence: "switched: this cluster takes writes"}
	if fresh {
		res.Pause = time.Since(began)
		res.Sentence += fmt.Sprintf("; they paused for %d ms", res.Pause.Milliseconds())
	}
	if st.Kind == kv.SourceSett {
		res.Sentence += "; " + other(st) + " is now its standby"
	} else {
		res.Sentence += "; " + other(st) + " must stay down"
	}
	return res, nil
}

func undrained(st kv.StandbyStatus) bool {
	return st.Phase == kv.StandbyFollowing || st.Phase == kv.StandbyDraining
}

// prepare checks and asks. It changes nothing.
func (o *Operator) prepare(ctx context.Context, st kv.StandbyStatus) (back *kv.StandbySource, err error) {
	if st.Kind == kv.SourceSett && undrained(st) {
		back, err = o.Back(ctx)
		if err != nil {
			return nil, err
		}
	}
	if st.Phase == kv.StandbyFollowing {
		o.say("comparing all keys with %s", other(st))
		st, err = o.step(ctx, kv.Switch{Step: kv.SwitchCheck, Back: back, AllowUnfit: o.AllowUnfit})
		if err != nil {
			return nil, fmt.Errorf("the check failed, and nothing was changed: %w", err)
		}
	}
	o.say("%s\nThe switch ends the writes of %s. This cluster then takes them.", Line(st, time.Now()), located(st))
	switch {
	case st.Kind == kv.SourceSett:
		o.say("The source becomes its standby.")
	case o.Run == nil:
		o.say("Without --run, all writes pause until you have stopped every member of etcd.")
	default:
		o.say("--run must stop every member of etcd. The only way back is a snapshot.")
	}
	o.sayFindings(st)
	return back, o.Confirm(ctx)
}

// finish takes the steps during which no cluster takes writes.
func (o *Operator) finish(ctx context.Context, st kv.StandbyStatus, back *kv.StandbySource) (kv.StandbyStatus, error) {
	if undrained(st) {
		drained, err := o.step(ctx, kv.Switch{Step: kv.SwitchDrain, Back: back, AllowUnfit: o.AllowUnfit})
		if err != nil {
			return st, err
		}
		o.say("the source is fenced, and both clusters are at revision %d", drained.Revision)
	}
	if o.Run != nil {
		if err := o.Run(ctx); err != nil {
			return st, fmt.Errorf("--run failed: %w", err)
		}
	} else if st.Kind == kv.SourceEtcd {
		o.say("now lead the clients to this cluster, and stop every member of etcd")
	}
	return o.step(ctx, kv.Switch{Step: kv.SwitchPromote})
}

// step asks for s again after a timeout. Only a check may take any time, because it delays no write.
func (o *Operator) step(ctx context.Context, s kv.Switch) (kv.StandbyStatus, error) {
	for left := attempts; ; {
		st, err := o.Cluster.Switch(ctx, s)
		if err == nil {
			return st, nil
		}
		code := kv.AsError(err).Code
		if code != kv.CodeTimeout || s.Step != kv.SwitchCheck {
			left--
		}
		again := left > 0 && (code == kv.CodeTimeout || code == kv.CodeOutcomeUnknown)
		if !again || !wait.For(ctx, 10*time.Millisecond) {
			return st, err
		}
		o.say("waiting: %s", cli.Line(err))
	}
}

// unfinished adds to the cause of a failure which cluster takes writes now.
func (o *Operator) unfinished(ctx context.Context, cause error) error {
	// A request that was cut off may still arrive.
	pending := ctx.Err() != nil || errors.Is(cause, kv.ErrOutcomeUnknown) || errors.Is(cause, kv.ErrTimeout)
	if ctx.Err() != nil {
		cause = errors.New("interrupted")
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastLook)
	defer cancel()
	switch st, err := o.Cluster.Standby(ctx); {
	case err != nil:
	case st.Phase == kv.StandbyNone:
		return errDone
	case st.Phase == kv.StandbyFollowing && !pending:
		return fmt.Errorf("%w; the source is not fenced, and this cluster is still its standby", cause)
	case st.Phase == kv.StandbyDrained || st.Phase == kv.StandbyPromoting:
		return fmt.Errorf("%w; the source is fenced, and NO CLUSTER TAKES WRITES: %s", cause, waysOn)
	}
	return fmt.Errorf("%w; the source may be fenced, so that NO CLUSTER TAKES WRITES: %s", cause, waysOn)
}

// Abort gives the source its writes back.
func (o *Operator) Abort(ctx context.Context) (Result, error) {
	st, err := o.status(ctx)
	if err != nil {
		return Result{}, err
	}
	began := st.Phase != kv.StandbyFollowing
	if st.Phase != kv.StandbyNone {
		st, err = o.step(ctx, kv.Switch{Step: kv.SwitchAbort})
		if err != nil {
			return Result{}, fmt.Errorf("the abort failed: %w", o.unfinished(ctx, err))
		}
	}
	if st.Phase == kv.StandbyNone {
		return Result{}, errors.New("this cluster takes writes, so it has no switch that could be aborted")
	}
	text := other(st) + " is not fenced, and this cluster follows it; lead back any clients that were moved here"
	if !began {
		text = "this cluster has not fenced " + other(st) + ", and follows it; lead back any clients that were moved " +
			"here. If the source takes no writes, abort at the standby that has fenced it"
	}
	return Result{Status: st, Sentence: text}, nil
}

// Force makes a standby take writes without its source. It fails while that responds.
func (o *Operator) Force(ctx context.Context) (Result, error) {
	st, err := o.status(ctx)
	if err != nil {
		return Result{}, err
	}
	outcome := other(st) + " must stay down"
	switch {
	case st.Inactive && st.Revision > 1:
		return o.activate(ctx)
	case st.SourceID == "":
		return o.done(ctx)
	case st.Phase == kv.StandbyNone:
		return Result{Status: st, Sentence: "nothing to do: this cluster takes writes"}, Trouble(st)
	case !st.Copied:
		outcome = "it has NONE of the keys of " + other(st)
		o.say("This cluster stops following before its first copy, so %s.", outcome)
	case st.FencesOnReturn && st.Phase != kv.StandbyDrained && st.Phase != kv.StandbyPromoting:
		outcome = other(st) + " will be fenced when it returns"
		o.say("%s\n%s\nThe other cluster, %s, WILL BE FENCED as soon as this one reaches it, and keeps its data.\n"+
			"Until then it takes the writes of any client that reaches it. sett standby unfence there lifts the fence.",
			Line(st, time.Now()), loss(st), located(st))
	default:
		o.say("%s\n%s\nThe other cluster, %s, MUST STAY DOWN: otherwise both may take writes.",
			Line(st, time.Now()), loss(st), located(st))
	}
	if st.Copied {
		o.say("If another cluster has followed the source too, FORCE ONLY ONE: they don't know of each other.")
	}
	o.sayFindings(st)
	if err := o.Confirm(ctx); err != nil {
		return Result{}, err
	}
	now, err := o.step(ctx, kv.Switch{Step: kv.SwitchForce, AllowUnfit: o.AllowUnfit})
	if err == nil && now.Problem != "" {
		o.say("%s", now.Problem)
	}
	text := fmt.Sprintf("forced: this cluster takes writes at revision %d; %s", now.Revision, outcome)
	return Result{Status: now, Sentence: text}, err
}

// activate is Force for a cluster that takes writes, but fails /readyz?active.
func (o *Operator) activate(ctx context.Context) (Result, error) {
	o.say("This cluster is no standby. It will pass /readyz?active, so that a proxy sends it clients.\n" +
		"It knows no other site, and fences none: if one still runs, BOTH WILL TAKE WRITES.")
	if err := o.Confirm(ctx); err != nil {
		return Result{}, err
	}
	st, err := o.step(ctx, kv.Switch{Step: kv.SwitchForce})
	return Result{Status: st, Sentence: "forced: this cluster passes /readyz?active"}, err
}

const raised = "The revision is raised, all watches end, and no earlier change can be undone.\n" +
	"Leases and locks can't be renewed, and run out."

// loss says what a forced switch may lose.
func loss(st kv.StandbyStatus) string {
	switch drained := st.Phase == kv.StandbyDrained || st.Phase == kv.StandbyPromoting; {
	case drained && st.FencesOnReturn:
		return "This cluster has all writes up to the fence. If that was lifted, the later ones are missing, and the\n" +
			"source is NOT fenced again.\n" + raised
	case drained:
		return "This cluster has all writes up to the fence."
	}
	return fmt.Sprintf("All writes after revision %d are missing: %s that it knows of, and any others of the last %s.\n"+
		raised+"\nA retry of a write from the source's last seconds may be applied again, even with an idempotency key.",
		st.Revision, count(behind(st), "revision"), span(st.Lag))
}
