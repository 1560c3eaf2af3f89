package gate

import (
	"context"
	"slices"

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

// WithAlarms returns a copy of a node's readiness checks for etcd's /health. Unlike readiness, that probe fails while the
// disk is nearly full, unless the alarm NOSPACE is among the excluded ones.
func WithAlarms(ready []kv.Check, excluded []string) []kv.Check {
	checks := slices.Clone(ready)
	for i, c := range checks {
		if c.Name == "disk" {
			checks[i].OK = c.Detail == "" || slices.Contains(excluded, "NOSPACE")
		}
	}
	return checks
}
