package replica

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Init makes one attempt to form a cluster; see cluster.Cluster.Init. It needs no leader.
func (s *Session) Init(ctx context.Context, nodes int) (formed bool, err error) {
	if err := s.May(ctx, kv.PermissionMembers); err != nil {
		return false, err
	}
	return s.r.cluster.Init(ctx, nodes)
}
