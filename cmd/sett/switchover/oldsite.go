package switchover

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Unfence makes a fenced source take writes. It fails while the other cluster responds as a writer.
func (o *Operator) Unfence(ctx context.Context) (Result, error) {
	st, err := o.Cluster.Standby(ctx)
	if err != nil || st.Phase == kv.StandbyNone {
		return Result{Status: st, Sentence: "nothing to do: this cluster takes writes, and is not fenced"}, err
	}
	if st.Phase == kv.StandbyFenced { // a standby rejects the step
		o.say("This cluster is fenced by %s.\nIf the standby was forced to take writes, those are missing here.\n"+
			"Unless that one is stopped or still a standby, BOTH WILL TAKE WRITES.", located(st))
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
	if err := o.Confirm(ctx); err != nil {
		return Result{}, err
	}
	st, err := o.step(ctx, kv.Switch{Step: kv.SwitchForget})
	return Result{Status: st, Sentence: "this cluster watches no old source"}, err
}
