package standby

import (
	"context"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// OpenFeed returns a part of the cluster's state to its standby. It needs kv.PermissionAuth. ctx bounds only the start.
// The caller must close the feed.
func (s *Service) OpenFeed(ctx context.Context, caller *replica.Session, q role.Query, w *request.Trace) (role.Feed, error) {
	if err := caller.PrepareAsSource(ctx, w); err != nil {
		return nil, err
	}
	// An emptied source has the addresses of the former one. A standby would make it active, with none of the data.
	if id := s.node.Replica.ClusterID(); q.Source != "" && q.Source != id {
		return nil, kv.NotApplied(kv.CodeConflict, "this is the cluster %s, and not the standby's source", id)
	}
	if q.Standby != "" {
		if err := s.Follower.update(ctx, func(r *role.Record) error { return r.Admit(q.Standby) }); err != nil {
			return nil, err
		}
	}
	if rev := s.Follower.revision(); q.Revision > rev {
		return nil, kv.Errorf(kv.CodeConflict, "the source is at revision %d and the standby at %d, so the source went "+
			"back in time; find out which of them has the right data", rev, q.Revision)
	}
	return caller.ReadFeed(ctx, q)
}
