package replica

import (
	"context"
	"time"

	format "github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// noteCaughtUp records that this node has applied everything that was committed at the time asked.
func (r *Replica) noteCaughtUp(asked time.Time) {
	for {
		old := r.caughtUp.Load()
		if old != nil && !asked.After(*old) || r.caughtUp.CompareAndSwap(old, &asked) {
			return
		}
	}
}

// checkAge rejects a stale read if this node may be behind the cluster by more than most. 0 means no limit.
func (r *Replica) checkAge(ctx context.Context, most time.Duration) error {
	at := r.caughtUp.Load()
	if at == nil {
		return notReady(health.NotCaughtUp.Of().Detail + "; retry on another node, or wait")
	}
	const param = "the maximum staleness"
	if most > 0 && r.StandbyPhase() != kv.StandbyNone && r.standby.State().LagMS > most.Milliseconds() {
		return notReady("this standby may lag behind its source by more than "+param+"; see sett standby status").
			MarkParam("max_staleness", param)
	}
	if most <= 0 || time.Since(*at) <= most {
		return nil
	}
	// keepFresh may be due just now: catch up before rejecting the read.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := r.catchUp(ctx); err != nil || time.Since(*r.caughtUp.Load()) > most {
		e := notReady("this node may lag by more than "+param+"; retry on another node").MarkParam("max_staleness", param)
		e.Err = err
		return e
	}
	return nil
}

// catchUpToTake waits if t takes a job and this node lags. The node reads the job from its own data afterwards. If that
// fails, other workers have waited for the job in vain, and it has lost an attempt.
func (r *Replica) catchUpToTake(ctx context.Context, t *kv.Txn) error {
	if !format.IsTake(t) {
		return nil
	}
	if at := r.caughtUp.Load(); at != nil && time.Since(*at) <= 2*freshPeriod {
		return notApplied(r.serving())
	}
	return r.catchUpToWrite(ctx)
}

// freshPeriod is how often a node without linearizable reads checks how far it is behind the cluster.
const freshPeriod = time.Second

// keepFresh updates the time at which this node had caught up with the cluster. checkAge, Ready and
// guardWatches use it. It also announces that requests need a token, for nodes that have not caught up.
func (r *Replica) keepFresh() {
	for {
		if r.fsm.Access().Enabled() {
			r.cluster.AnnounceTokens()
		}
		next, joined := freshPeriod, r.cluster.LeaderChanged()
		if r.ClusterID() != "" {
			joined = nil // catchUp waits for a leader
			began := time.Now()
			ctx, cancel := context.WithTimeout(r.life, trialTimeout)
			err := r.catchUp(ctx)
			cancel()
			r.noteTrial(began, err)
			if r.ownState() == leaderStalled {
				r.resignIfCutOff()
			}
			if err != nil {
				next = freshPeriod / 4
			}
		}
		select {
		case <-r.life.Done():
			return
		case <-time.After(wait.UntilTick(next)):
		case <-joined:
		}
	}
}
