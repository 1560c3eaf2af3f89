package replica

import (
	"context"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
)

// SetEtcdID makes the cluster the successor of the cluster of etcd with this id, unless it has such an id already.
func (r *Replica) SetEtcdID(ctx context.Context, id uint64) error {
	_, err := r.Own().command(ctx, anyCaller, command{body: fsm.EncodeEtcdID(id)}, patient, &kv.Trace{})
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
