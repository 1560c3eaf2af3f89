package gate

import (
	"context"

	"github.com/settkv/sett/kv"
)

// collector is a Store that can ask the other nodes for their status.
type collector interface {
	Health(ctx context.Context) kv.ClusterHealth
}

// Health collects the status of all members. It returns nil if the Store can't do that. As in Status, only callers with the
// permission debug see the hashes of the digests, and the activity.
func (s Session) Health(ctx context.Context) *kv.ClusterHealth {
	store, ok := s.c.g.cfg.Store.(collector)
	if !ok {
		return nil
	}
	h := store.Health(ctx)
	if s.c.backend.May(expired, kv.PermissionDebug) != nil {
		for i, n := range h.Nodes {
			h.Nodes[i].Activity = nil
			if n.Status != nil {
				n.Status.Digest.Hash, n.Status.Digest.ContentHash = "", ""
			}
		}
	}
	return &h
}
