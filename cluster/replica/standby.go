package replica

import (
	"context"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// Standby is this node's part in a pair of clusters.
type Standby interface {
	State() kv.StandbyState
	// Serve returns the response to the Body of a StandbyRequest. This node leads, and has caught up.
	Serve(ctx context.Context, body []byte) ([]byte, error)
}

// StandbyRequest is a request for the leader's Standby. The fields after Body decide who may send it.
type StandbyRequest struct {
	Body []byte
	// Changes is set unless the request only reads. Endpoints are those of the source that it names.
	Changes   bool
	Endpoints []string
}

// AskStandby sends q to the leader, and returns the response. It may send q several times.
func (s *Session) AskStandby(ctx context.Context, q StandbyRequest, w *request.Trace) ([]byte, error) {
	result, err := s.request(ctx, q.allows, leaderRequest{kind: askStandby, body: q.Body}, idempotent, w)
	if err == nil && q.Changes {
		s.r.showChange(ctx)
	}
	return result, err
}

func (r *Replica) serveStandby(ctx context.Context, permit fsm.Permit, body []byte) ([]byte, error) {
	if err := r.checkPermit(ctx, permit); err != nil {
		return nil, err
	}
	if err := r.catchUpToWrite(ctx); err != nil { // a deposed leader must not report an old phase
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.patience, cancel)()
	return r.standby.Serve(ctx, body)
}

// tooOpen reports whether this node of a standby would admit clients that the source rejects. It then serves nobody.
func (r *Replica) tooOpen() bool { return !r.cfg.NeedsCertificate && r.fsm.NeedsCertificate() }

// certificateCheck returns a failed check of readiness while tooOpen, and otherwise none.
func (r *Replica) certificateCheck() []kv.Check {
	if !r.tooOpen() {
		return nil
	}
	return []kv.Check{health.TooOpen.Of()}
}

// sourceCheck reports a source that has returned after a switch. It passes, because this cluster must serve on.
func (r *Replica) sourceCheck() []kv.Check {
	if s := r.standby.State(); s.Phase == kv.StandbyNone && s.Warning != "" {
		return []kv.Check{health.SeesOldSource.Of(s.Warning)}
	}
	return nil
}
