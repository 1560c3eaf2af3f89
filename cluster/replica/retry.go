package replica

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// retryPolicy says when a request to the leader may be retried.
type retryPolicy int

const (
	// atMostOnce requests are retried only if the last attempt was certainly not applied.
	atMostOnce retryPolicy = iota
	// keyed requests carry an idempotency key, by which the state machine recognises a retry. Its
	// decision applies to all attempts.
	keyed
	// patient requests are keyed, and also retried while the leader is overloaded.
	patient
	// idempotent requests have the same effect if they are applied twice. If an attempt is rejected, an earlier
	// one may still have been applied.
	idempotent
	// harmless requests change nothing and are retried after every error.
	harmless
)

const (
	firstPause = 10 * time.Millisecond
	lastPause  = 200 * time.Millisecond
)

// leadership is the part of package cluster that onLeader needs.
type leadership interface {
	// Leader returns the current leader. ok is false if none is known. LeaderChanged returns a channel that is
	// closed at the next change. Call it before Leader, or a change in between is missed.
	Leader() (l roster.LeaderInfo, ok bool)
	LeaderChanged() <-chan struct{}
	ClusterID() string
	LeftBehind() string
	WhyNoLeader() (reason string, replaced bool)
	WhyNoCluster() string
}

// onLeader calls do with the leader. It retries the call while there is no leader or the leader is not ready,
// until ctx ends.
//
// Invariant (no blind repetition): a request whose outcome is unknown is retried only if it has an idempotency
// key, or if applying it twice has the same effect. Otherwise it could be applied twice.
func (r *Replica) onLeader(ctx context.Context, how retryPolicy, do func(context.Context, roster.LeaderInfo) error) error {
	return r.retry(ctx, how, func() (bool, error) { return r.tryLeader(ctx, do) })
}

// tryLeader calls do if a leader is known. final is set if this node will never know one.
func (r *Replica) tryLeader(ctx context.Context, do func(context.Context, roster.LeaderInfo) error) (final bool, _ error) {
	if why := r.leadership.LeftBehind(); why != "" {
		e := notReady(why)
		e.Final, e.Outcome = true, kv.OutcomeNotApplied
		return true, e
	}
	if leader, ok := r.leadership.Leader(); ok {
		return false, do(ctx, leader)
	}
	e := r.errNoLeader()
	return e.Final, e
}

// retry is the loop of onLeader. It makes at least one attempt, and none after a final one.
func (r *Replica) retry(ctx context.Context, how retryPolicy, attempt func() (final bool, err error)) error {
	pause, unknown := firstPause, false
	for {
		changed := r.leadership.LeaderChanged()
		final, err := attempt()
		lost := errors.Is(err, kv.ErrOutcomeUnknown) && how != atMostOnce && how != harmless
		unknown = unknown || lost
		if lost && kv.AsError(err).Reason == kv.ReasonForgotten { // the state machine would say the same again
			return err
		}
		again := lost || retryable(err) || how == harmless || how == patient && errors.Is(err, kv.ErrOverloaded)
		if err == nil || final || !again || !r.awaitLeader(ctx, changed, pause) {
			return settle(err, how, unknown)
		}
		pause = min(2*pause, lastPause)
	}
}

// awaitLeader waits until the leader changes or pause has passed. It returns false if the request must not be
// repeated, because ctx has ended or this node is stopping.
func (r *Replica) awaitLeader(ctx context.Context, changed <-chan struct{}, pause time.Duration) bool {
	select {
	case <-changed:
	case <-time.After(pause):
	case <-ctx.Done():
	case <-r.patience.Done():
	}
	return ctx.Err() == nil && r.patience.Err() == nil
}

// retryable reports whether err is temporary: nothing was applied, because there was no leader or it was not
// ready.
func retryable(err error) bool {
	var e *kv.Error
	return errors.As(err, &e) && !e.Final && e.Outcome == kv.OutcomeNotApplied && (e.Code == kv.CodeNoLeader || e.Code == kv.CodeNotReady)
}

// settle returns the error that a client gets for a request whose last attempt ended with err. unknown says that
// the outcome of an earlier attempt is unknown. If a later attempt is rejected, the outcome of the request
// stays unknown. The exception is a decision of the state machine about a keyed request, because it applies to
// all attempts.
func settle(err error, how retryPolicy, unknown bool) error {
	if err == nil || !unknown {
		return err
	}
	e := *kv.AsError(err)
	switch {
	case how == idempotent && e.Code.FromStateMachine():
		e.Outcome = kv.OutcomeUnknown
		return &e
	case how == idempotent:
		return kv.Unknown(err, "the change may have been made, but the leader's response was lost; retry the request, which is safe")
	case e.Code.FromStateMachine():
		return err
	}
	return kv.Unknown(err,
		"the write may have been applied, but the leader's response was lost; retry it with the same idempotency key to get its result")
}

// errNoLeader returns the error of a request that found no leader, with the cause as far as this node knows it.
func (r *Replica) errNoLeader() *kv.Error {
	if r.leadership.ClusterID() == "" {
		return retryLater(kv.CodeNotReady, "%s", r.leadership.WhyNoCluster())
	}
	reason, replaced := r.leadership.WhyNoLeader()
	e := retryLater(kv.CodeNoLeader, "%s", reason)
	e.Final = replaced // the client had better try its next endpoint at once
	return e
}

// AwaitLeader returns the current leader. It waits until a leader with a known HTTP address exists, or until
// ctx ends.
func (r *Replica) AwaitLeader(ctx context.Context) (l roster.LeaderInfo, err error) {
	err = r.onLeader(ctx, harmless, func(_ context.Context, leader roster.LeaderInfo) error {
		if leader.HTTPAddr == "" {
			return r.errNoLeader()
		}
		l = leader
		return nil
	})
	return l, err
}

// leads reports whether leader is this node.
func (r *Replica) leads(leader roster.LeaderInfo) bool { return leader.ServerID == r.cfg.ServerID }
