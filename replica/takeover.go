package replica

import (
	"context"

	"github.com/settkv/sett/kv"
)

// SetEtcdID makes the cluster the successor of the cluster of etcd with this id, unless it has such an id already.
func (r *Replica) SetEtcdID(ctx context.Context, id uint64) error {
	return r.CompleteTakeover(ctx, id, 0, 0)
}

// CompleteTakeover is SetEtcdID, and also records the last entry of etcd's log that the cluster's data has.
func (r *Replica) CompleteTakeover(ctx context.Context, id, term, index uint64) error {
	_, err := r.Own().command(ctx, anyCaller, command{body: r.fsm.EncodeTakeover(id, term, index)}, patient, &kv.Trace{})
	return err
}

// takeoverCheck returns a failed check while the cluster lacks the data of etcd, and none otherwise.
func (r *Replica) takeoverCheck() []kv.Check {
	if r.cfg.Takeover != nil {
		if detail := r.cfg.Takeover(); detail != "" {
			return []kv.Check{{Name: "etcd-data", Detail: detail}}
		}
	}
	return nil
}
