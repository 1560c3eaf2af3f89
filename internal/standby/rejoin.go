package standby

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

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

// checkRevoked returns an error if a copy of setup would bring back tokens that this old site has revoked. No import
// merges a revocation, so the operator must repeat it.
func (f *Follower) checkRevoked(setup pair.Setup) error {
	const maxNames = 20
	var names []string
	for _, c := range setup.Access {
		if t := c.SetToken; t != nil && f.store.HasRevoked(*t) {
			names = append(names, strconv.Quote(t.Name))
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	if len(names) > maxNames {
		names = append(names[:maxNames], fmt.Sprintf("and %d more", len(names)-maxNames))
	}
	return refuse("nothing was discarded: this site has revoked or rotated tokens that are still valid at the source: "+
		"%s; revoke or rotate them there, and repeat the command", strings.Join(names, ", "))
}
