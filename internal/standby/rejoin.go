package standby

import (
	"context"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

// rejoin makes an old site the standby of the cluster id at src, which has taken its writes. src has been tried.
func (f *Follower) rejoin(ctx context.Context, src kv.StandbySource, id string) error {
	if src.Kind != kv.SourceSett {
		return refuse("only an empty cluster can become a standby of etcd: use a new cluster")
	}
	sight := f.look(ctx, src)
	if sight.ID != id {
		return refuse("the source does not say whether it takes writes: check that it has a leader, and try again")
	}
	step := func(r *pair.Record) error { return r.Rejoin(f.cfg.Cluster.ID(kv.SourceSett), f.revision(), src, sight) }
	for !f.record().IsStandby() {
		if err := f.update(ctx, step); err != nil {
			return err
		}
	}
	return nil
}
