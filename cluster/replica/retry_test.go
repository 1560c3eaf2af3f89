package replica

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// fakeLeadership reports the leader that the test has set.
type fakeLeadership struct {
	mu      sync.Mutex
	leader  string
	changed chan struct{}
	cluster string
}

func (f *fakeLeadership) Leader() (roster.LeaderInfo, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return roster.LeaderInfo{ServerID: f.leader, ID: f.leader}, f.leader != ""
}

func (f *fakeLeadership) LeaderChanged() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

func (f *fakeLeadership) ClusterID() string         { return f.cluster }
func (*fakeLeadership) LeftBehind() string          { return "" }
func (*fakeLeadership) WhyNoLeader() (string, bool) { return "no leader is known or reachable", false }
func (*fakeLeadership) WhyNoCluster() string        { return "this node belongs to no cluster yet" }

// lead makes a server the leader. "" means that there is none.
func (f *fakeLeadership) lead(server string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leader = server
	close(f.changed)
	f.changed = make(chan struct{})
}

// newAsker returns a replica n1 that only knows the leader. After hurry, no request waits for a leader.
func newAsker(leader string) (r *Replica, f *fakeLeadership, hurry func()) {
	f = &fakeLeadership{leader: leader, changed: make(chan struct{}), cluster: "c-1"}
	r = &Replica{leadership: f, cfg: Config{ID: "n1", ServerID: "n1"}}
	r.patience, hurry = context.WithCancel(context.Background())
	return r, f, hurry
}

func TestRequestsWaitForALeader(t *testing.T) {
	for _, how := range []retryPolicy{atMostOnce, keyed, patient, idempotent, harmless} {
		synctest.Test(t, func(t *testing.T) {
			r, f, _ := newAsker("")
			start := time.Now()
			time.AfterFunc(7*time.Second, func() { f.lead("n2") })
			var asked []string
			err := r.onLeader(t.Context(), how, func(_ context.Context, l roster.LeaderInfo) error {
				asked = append(asked, l.ServerID)
				return nil
			})
			if err != nil || fmt.Sprint(asked) != "[n2]" || time.Since(start) != 7*time.Second {
				t.Errorf("%d: asked %v after %v: %v", how, asked, time.Since(start), err)
			}
		})
	}
}

// TestRejectedRequestsAreRetried has a leader that rejects requests at first: it steps down, and then it is not
// ready.
func TestRejectedRequestsAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _, _ := newAsker("n2")
		start, attempts := time.Now(), 0
		err := r.onLeader(t.Context(), atMostOnce, func(context.Context, roster.LeaderInfo) error {
			attempts++
			switch since := time.Since(start); {
			case since < time.Second:
				return kv.NotApplied(kv.CodeNoLeader, "stepping down")
			case since < 3*time.Second:
				return fmt.Errorf("wrapped: %w", kv.NotApplied(kv.CodeNotReady, "not ready in this term"))
			}
			return nil
		})
		if took := time.Since(start); err != nil || took > 3*time.Second+lastPause || attempts > 30 {
			t.Errorf("%d attempts in %v: %v", attempts, took, err)
		}
	})
}

func TestWaitingForALeaderEnds(t *testing.T) {
	none := func(context.Context, roster.LeaderInfo) error { return kv.NotApplied(kv.CodeNoLeader, "not me") }
	for _, c := range []struct {
		name, leader, cluster string
		drains                bool
		code                  kv.Code
	}{
		{name: "with its context, without a leader", cluster: "c", code: kv.CodeNoLeader},
		{name: "with its context, while the leader rejects", cluster: "c", leader: "n2", code: kv.CodeNoLeader},
		{name: "with its context, without a cluster", code: kv.CodeNotReady},
		{name: "when the node drains, without a leader", cluster: "c", drains: true, code: kv.CodeNoLeader},
		{name: "when the node drains, while the leader rejects", cluster: "c", leader: "n2", drains: true, code: kv.CodeNoLeader},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, f, hurry := newAsker(c.leader)
				f.cluster = c.cluster
				ctx, start := t.Context(), time.Now()
				if c.drains {
					time.AfterFunc(5*time.Second, hurry)
				} else {
					var cancel func()
					ctx, cancel = context.WithTimeout(ctx, 5*time.Second)
					defer cancel()
				}
				err := r.onLeader(ctx, keyed, none)
				if e := kv.AsError(err); e.Code != c.code || e.Outcome != kv.OutcomeNotApplied || time.Since(start) != 5*time.Second {
					t.Errorf("%v (%s) after %v", err, e.Outcome, time.Since(start))
				}
			})
		})
	}
}

// TestOnlySafeRequestsAreRepeated: whether a request is retried depends on the error of the last attempt and
// on the kind of the request.
//
// Invariant (no blind repetition): a request whose outcome is unknown is retried only if it has an idempotency
// key, or if applying it twice has the same effect.
func TestOnlySafeRequestsAreRepeated(t *testing.T) {
	final := kv.NotApplied(kv.CodeNotReady, "removed")
	final.Final = true
	every := []retryPolicy{atMostOnce, keyed, patient, idempotent, harmless}
	for _, c := range []struct {
		name string
		err  error
		by   []retryPolicy
	}{
		{"no leader", kv.NotApplied(kv.CodeNoLeader, "x"), every},
		{"not ready", kv.NotApplied(kv.CodeNotReady, "x"), every},
		{"never ready", final, []retryPolicy{harmless}},
		{"no leader, and nothing is said of the outcome", kv.Errorf(kv.CodeNoLeader, "x"), []retryPolicy{harmless}},
		{"no leader, and the outcome is unknown", &kv.Error{Code: kv.CodeNoLeader, Outcome: kv.OutcomeUnknown}, []retryPolicy{harmless}},
		{"lost", kv.Unknown(nil, "x"), []retryPolicy{keyed, patient, idempotent, harmless}},
		{"forgotten", kv.Unknown(nil, "x").Because(kv.ReasonForgotten), []retryPolicy{harmless}},
		{"overloaded", kv.NotApplied(kv.CodeOverloaded, "x"), []retryPolicy{patient, harmless}},
		{"disk full", kv.NotApplied(kv.CodeDiskFull, "x"), []retryPolicy{harmless}},
		{"too late", kv.NotApplied(kv.CodeTimeout, "x"), []retryPolicy{harmless}},
		{"decided", kv.NotApplied(kv.CodePreconditionFailed, "x"), []retryPolicy{harmless}},
		{"something else", errors.New("x"), []retryPolicy{harmless}},
	} {
		for _, how := range every {
			synctest.Test(t, func(t *testing.T) {
				r, _, _ := newAsker("n2")
				attempts := 0
				err := r.onLeader(t.Context(), how, func(context.Context, roster.LeaderInfo) error {
					if attempts++; attempts == 1 {
						return c.err
					}
					return nil
				})
				want := 1
				for _, by := range c.by {
					if by == how {
						want = 2
					}
				}
				if attempts != want || want == 1 && !errors.Is(err, c.err) || want == 2 && err != nil {
					t.Errorf("%s, policy %d: %d attempts, want %d: %v", c.name, how, attempts, want, err)
				}
			})
		}
	}
}

// TestLaterRejectionKeepsOutcomeUnknown: if an attempt may have been applied, the rejection of a later one does
// not make the outcome "not applied". Only the state machine can say so, because it knows both attempts by
// their key.
func TestLaterRejectionKeepsOutcomeUnknown(t *testing.T) {
	for _, c := range []struct {
		how     retryPolicy
		then    *kv.Error
		code    kv.Code
		outcome kv.Outcome
		hint    string
	}{
		{keyed, kv.NotApplied(kv.CodeNoLeader, "x"), kv.CodeOutcomeUnknown, kv.OutcomeUnknown, "same idempotency key"},
		{keyed, kv.NotApplied(kv.CodeNotReady, "x"), kv.CodeOutcomeUnknown, kv.OutcomeUnknown, "same idempotency key"},
		{keyed, kv.NotApplied(kv.CodeOverloaded, "x"), kv.CodeOutcomeUnknown, kv.OutcomeUnknown, "same idempotency key"},
		{keyed, kv.NotApplied(kv.CodeDiskFull, "x"), kv.CodeOutcomeUnknown, kv.OutcomeUnknown, "same idempotency key"},
		{keyed, kv.NotApplied(kv.CodeTimeout, "x"), kv.CodeOutcomeUnknown, kv.OutcomeUnknown, "same idempotency key"},
		{keyed, kv.Unknown(nil, "x"), kv.CodeOutcomeUnknown, kv.OutcomeUnknown, "same idempotency key"},
		{patient, kv.NotApplied(kv.CodeOverloaded, "x"), kv.CodeOutcomeUnknown, kv.OutcomeUnknown, ""},
		{keyed, kv.NotApplied(kv.CodeConflict, "x"), kv.CodeConflict, kv.OutcomeNotApplied, ""},
		{keyed, kv.NotApplied(kv.CodePreconditionFailed, "x"), kv.CodePreconditionFailed, kv.OutcomeNotApplied, ""},
		{keyed, kv.NotApplied(kv.CodeNotFound, "x"), kv.CodeNotFound, kv.OutcomeNotApplied, ""},
		{keyed, kv.NotApplied(kv.CodeTooLarge, "x"), kv.CodeTooLarge, kv.OutcomeNotApplied, ""},
		{idempotent, kv.NotApplied(kv.CodeConflict, "x"), kv.CodeConflict, kv.OutcomeUnknown, ""},
		{idempotent, kv.NotApplied(kv.CodeNotReady, "x"), kv.CodeOutcomeUnknown, kv.OutcomeUnknown, "retry the request"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, _, _ := newAsker("n2")
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			attempts := 0
			err := r.onLeader(ctx, c.how, func(context.Context, roster.LeaderInfo) error {
				if attempts++; attempts == 1 {
					return kv.Unknown(nil, "lost")
				}
				return c.then
			})
			if e := kv.AsError(err); e.Code != c.code || e.Outcome != c.outcome || !strings.Contains(e.Msg, c.hint) || attempts < 2 {
				t.Errorf("policy %d, then %s: %v (%s) after %d attempts", c.how, c.then.Code, err, e.Outcome, attempts)
			}
			if c.then.Outcome == kv.OutcomeNotApplied && c.then.Msg != "x" {
				t.Error("the leader's error value was modified")
			}
		})
	}
}

func TestRetryPolicyOfRequests(t *testing.T) {
	anybody, somebody := "", "n2"
	for _, c := range []struct {
		change MemberChange
		want   retryPolicy
	}{
		{MemberChange{Transfer: &anybody}, atMostOnce},
		{MemberChange{Transfer: &somebody}, idempotent},
		{MemberChange{Add: &kv.MemberSpec{}}, idempotent},
		{MemberChange{Remove: "n2", Force: true}, idempotent},
		{MemberChange{Promote: "n2"}, idempotent},
		{MemberChange{Demote: "n2"}, idempotent},
	} {
		if got := c.change.retryPolicy(); got != c.want {
			t.Errorf("%+v: %d, want %d", c.change, got, c.want)
		}
	}
	key := kv.Idempotency{Key: "k"}
	for _, c := range []struct {
		txn  kv.Txn
		want retryPolicy
	}{
		{kv.Txn{}, atMostOnce},
		{kv.Txn{Once: key}, keyed},
		{kv.Txn{Once: key, Patient: true}, patient},
		{kv.Txn{Patient: true}, atMostOnce},
	} {
		if got := txnRetryPolicy(&c.txn); got != c.want {
			t.Errorf("%+v: %d, want %d", c.txn, got, c.want)
		}
	}
}
