package replica

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

// standbyRequest has Follow or Switch set. Without either, it only asks for the status.
type standbyRequest struct {
	Follow *kv.StandbySource `json:"follow,omitzero"`
	Switch *kv.Switch        `json:"switch,omitzero"`
	// Patience, if not 0, bounds the leader's wait for the step.
	Patience time.Duration `json:"patience,omitzero"`
}

func (r *Replica) standbyState() kv.StandbyState {
	if f := r.follower.Load(); f != nil {
		return (*f).State()
	}
	return kv.StandbyState{}
}

const tooOpenAdvice = "the source of this standby serves only clients with a certificate, and this node asks for " +
	"none; start it with tls-client-ca"

// tooOpen reports whether this node of a standby would admit clients that the source rejects. It then serves nobody.
func (r *Replica) tooOpen() bool { return !r.cfg.NeedsCertificate && r.fsm.NeedsCertificate() }

// certificateCheck returns a failed check of readiness while tooOpen, and otherwise none.
func (r *Replica) certificateCheck() []kv.Check {
	if !r.tooOpen() {
		return nil
	}
	return []kv.Check{{Name: "standby", Detail: tooOpenAdvice}}
}

// sourceCheck reports a source that has returned after a forced switch, or that may run beside a restored standby.
// It passes, because this cluster must serve on.
func (r *Replica) sourceCheck() (checks []kv.Check) {
	restored := pair.Restored.Advice()
	s := r.standbyState()
	if s.Phase == kv.StandbyNone && !slices.Contains([]string{"", pair.Unconfirmed.Advice(), restored}, s.Warning) {
		checks = append(checks, kv.Check{Name: "old-source", OK: true, Detail: s.Warning, Finding: finding.OldSource})
	}
	if record, _, _ := r.fsm.Standby(); record.Restored {
		checks = append(checks, kv.Check{Name: "restored", OK: true, Detail: restored, Finding: finding.Unconfirmed})
	}
	return checks
}

// Standby returns the leader's view of the standby. Causes can name keys, so they need kv.PermissionSnapshots.
func (s *Session) Standby(ctx context.Context, w *kv.Trace) (kv.StandbyStatus, error) {
	if s.r.FeatureLevel() < feature.Standby {
		if err := s.r.catchUpToWrite(ctx); err != nil || s.r.FeatureLevel() < feature.Standby {
			return kv.StandbyStatus{Revision: s.r.Revision()}, err
		}
	}
	st, err := s.askFollower(ctx, anyCaller, standbyRequest{}, w)
	if err != nil {
		return st, err
	}
	if _, denied := s.allow(ctx, hasInLockout(kv.PermissionSnapshots)); denied == nil {
		return st, nil
	}
	hide := func(cause *string) {
		if *cause != "" {
			*cause = "a token with the permission snapshots can read the cause"
		}
	}
	hide(&st.Problem)
	if st.Comparison != nil {
		hide(&st.Comparison.Difference)
	}
	if st.Copy != nil {
		hide(&st.Copy.Reason)
	}
	return st, nil
}

// Follow makes an empty cluster a standby of src, or tells a standby how to reach its source from now on. It needs
// kv.PermissionAuth, because the source's tokens come with its data.
func (s *Session) Follow(ctx context.Context, src kv.StandbySource, w *kv.Trace) (kv.StandbyStatus, error) {
	return s.changeStandby(ctx, standbyRequest{Follow: &src}, w)
}

// promotePatience is how long a request for a promotion can outlast its caller. The leader does not notice that the
// caller of a forwarded request has left, so the caller's node asks again and again.
const promotePatience = 500 * time.Millisecond

// Switch takes a step of a switch, and waits for its result. After kv.CodeTimeout every step but a promotion goes on,
// and the same call waits for it again. It needs kv.PermissionAuth.
func (s *Session) Switch(ctx context.Context, step kv.Switch, w *kv.Trace) (kv.StandbyStatus, error) {
	for {
		q := standbyRequest{Switch: &step}
		if end, ok := ctx.Deadline(); step.Step == kv.SwitchPromote && (!ok || time.Until(end) > 2*promotePatience) {
			q.Patience = promotePatience
		}
		st, err := s.changeStandby(ctx, q, w)
		if q.Patience == 0 || !errors.Is(err, kv.ErrTimeout) || ctx.Err() != nil || s.r.patience.Err() != nil {
			return st, err
		}
	}
}

func (s *Session) changeStandby(ctx context.Context, q standbyRequest, w *kv.Trace) (kv.StandbyStatus, error) {
	st, err := s.askFollower(ctx, q.allows, q, w)
	if err == nil {
		s.r.showChange(ctx)
	}
	return st, err
}

func (s *Session) askFollower(
	ctx context.Context, allowed func(*Session) error, q standbyRequest, w *kv.Trace,
) (st kv.StandbyStatus, err error) {
	r := s.r
	body, err := json.Marshal(q)
	if err != nil {
		return st, err
	}
	var result []byte
	err = r.onLeader(ctx, idempotent, func(ctx context.Context, leader kv.LeaderInfo) error {
		now, err := s.allow(ctx, allowed)
		if err == nil {
			err = r.requireLevel(feature.Standby)
		}
		if err != nil {
			return err
		}
		w.By = leader.ID
		if r.leads(leader) {
			result, err = r.serveStandby(ctx, now.permit, body)
			return err
		}
		a, err := r.ask(ctx, leader, request{kind: askStandby, permit: now.permit, body: body})
		result = a.Result
		return err
	})
	if err == nil {
		err = json.Unmarshal(result, &st)
	}
	return st, err
}

func (r *Replica) serveStandby(ctx context.Context, permit fsm.Permit, body []byte) ([]byte, error) {
	var q standbyRequest
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, kv.NotApplied(kv.CodeInvalidArgument, "another node sent a malformed request about the standby")
	}
	f := r.follower.Load()
	if f == nil {
		return nil, retryLater(kv.CodeNotReady, "the leader is still starting; retry")
	}
	if err := r.checkPermit(ctx, permit); err != nil {
		return nil, err
	}
	// A deposed leader must not report an old phase.
	err := r.catchUpToWrite(ctx)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.patience, cancel)()
	if q.Patience > 0 {
		defer time.AfterFunc(q.Patience, cancel).Stop()
	}
	switch {
	case err != nil:
	case q.Follow != nil:
		err = (*f).Follow(ctx, *q.Follow)
	case q.Switch != nil:
		err = (*f).Switch(ctx, *q.Switch)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal((*f).Status())
}
