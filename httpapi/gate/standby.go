package gate

import (
	"context"
	"log/slog"

	"github.com/settkv/sett/kv"
)

// Standby describes the role of the cluster.
func (s Session) Standby(ctx context.Context) (kv.StandbyStatus, error) {
	return run(s.read, "", nil, func() (kv.StandbyStatus, error) {
		return s.c.g.cfg.Standby.Status(s.c.bound(ctx), s.c.replica, &s.c.Trace)
	})
}

// FollowSource makes the cluster a standby. The audit record names the source as the result does, because the request
// has secrets.
func (s Session) FollowSource(ctx context.Context, source kv.StandbySource) (kv.StandbyStatus, error) {
	return run(s.write, "", nil, func() (kv.StandbyStatus, error) {
		st, err := s.c.g.cfg.Standby.Follow(s.c.bound(ctx), s.c.replica, source, &s.c.Trace)
		s.c.record.subject = slog.Group("follows",
			"kind", st.Kind, "id", st.SourceID, "endpoints", st.Endpoints, "discard", source.Discard)
		return st, err
	})
}

// Switch takes a step of a switch.
func (s Session) Switch(ctx context.Context, step kv.Switch) (kv.StandbyStatus, error) {
	return run(s.write, "", nil, func() (kv.StandbyStatus, error) {
		s.c.record.step = clip(string(step.Step), auditMethodBytes)
		return s.c.g.cfg.Standby.Switch(s.c.bound(ctx), s.c.replica, step, &s.c.Trace)
	})
}

// Fenced reports whether the cluster is a source whose switch has not ended.
func (s Session) Fenced() bool { return s.c.g.Store().StandbyPhase() == kv.StandbyFenced }
