package switchover

import (
	"context"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

// Unfence makes a fenced source take writes. It fails while the other cluster responds as a writer.
func (o *Operator) Unfence(ctx context.Context) (Result, error) {
	st, err := o.Cluster.Standby(ctx)
	if err != nil || st.Phase == kv.StandbyNone {
		return Result{Status: st, Sentence: "nothing to do: this cluster takes writes, and is not fenced"}, err
	}
	if st.Phase == kv.StandbyFenced { // a standby rejects the step
		o.say("This cluster is fenced by %s.\n%s\nUnless that one is stopped or still a standby, BOTH WILL TAKE WRITES.",
			located(st), loss(st))
		if err := o.Confirm(ctx); err != nil {
			return Result{}, err
		}
	}
	now, err := o.step(ctx, kv.Switch{Step: kv.SwitchUnfence})
	text := "unfenced: this cluster takes writes; keep all clients away from " + other(st) +
		", and restart the programs that have used it"
	return Result{Status: now, Sentence: text}, err
}

// Forget ends a cluster's watch for the return of its old sources.
func (o *Operator) Forget(ctx context.Context) (Result, error) {
	o.say("If an old source of this cluster returns, it will be neither fenced nor reported.")
	o.say("Nor will another standby of a source be noticed, if it has taken the writes already.")
	if err := o.Confirm(ctx); err != nil {
		return Result{}, err
	}
	st, err := o.step(ctx, kv.Switch{Step: kv.SwitchForget})
	return Result{Status: st, Sentence: "this cluster watches no old source"}, err
}

// ConfirmWriter ends the finding of a forced or restored cluster that can't know whether another one takes writes.
func (o *Operator) ConfirmWriter(ctx context.Context) (Result, error) {
	o.say("If the old source or another of its standbys takes writes too, nothing may report that any more.")
	if err := o.Confirm(ctx); err != nil {
		return Result{}, err
	}
	st, err := o.step(ctx, kv.Switch{Step: kv.SwitchConfirm})
	return Result{Status: st, Sentence: "confirmed: no other cluster takes the writes of this one's clients"}, err
}

// afterSwitch is like Trouble for a cluster that takes writes. It only prints the need for a confirmation, because the
// switch has succeeded.
func (o *Operator) afterSwitch(st kv.StandbyStatus) error {
	if st.Problem != pair.Unconfirmed.Advice() {
		return Trouble(st)
	}
	o.say("%s", st.Problem)
	return nil
}
