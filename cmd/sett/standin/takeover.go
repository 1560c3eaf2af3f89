package standin

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/cmd/sett/standin/takeover"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
)

// serveInPlace is serveMember for a data directory that may have etcd's files. Their list of members then replaces the
// --initial- flags, which etcd reads only at its first start.
func serveInPlace(ctx context.Context, plan *etcdflags.Plan, loaded *config.Loaded, o node.Options, opened func(context.Context, *node.Node)) error {
	c, m := &loaded.Config, plan.Membership
	root := c.DataDir
	t, err := takeover.Open(ctx, takeover.Config{
		Name: c.ID, Dir: root, WALDir: plan.WALDir, Alone: m.ForceNew, Joins: c.BootstrapExpect == 0, Logger: o.Logger,
		KeyFile: c.Badger.EncryptionKeyFile, SecurePeers: o.PeerTLS != nil && !o.PlainPeers,
	})
	if err != nil {
		return err
	}
	if t != nil {
		t.Advertise(peerURL(plan))
		o.Takeover, o.ClusterToken, m.Listed, m.ForceNew = t.Options(), "", t.Members, false
		useStoredMembers(c, t)
	} else if err := takeover.CheckData(root); err != nil {
		return err
	}
	c.DataDir = datadir.Data(root)
	return serveMember(ctx, m, loaded, o, func(ctx context.Context, n *node.Node) {
		var wg sync.WaitGroup
		defer wg.Wait()
		noteForced(c.DataDir, plan.Membership.ForceNew, o.Logger)
		wg.Go(func() {
			if t != nil {
				t.Run(ctx, n)
			} else if err := takeover.RecordFormation(ctx, root, n); err != nil {
				o.Logger.Warn("could not record that this member has a cluster", "error", err)
			}
		})
		opened(ctx, n)
	})
}

// useStoredMembers makes the node form a cluster with the members of t, at the addresses that etcd has for them.
func useStoredMembers(c *config.Config, t *takeover.Takeover) {
	c.Join, c.BootstrapExpect = nil, 0
	for _, m := range t.Members {
		var addrs []string
		for _, url := range m.PeerURLs {
			_, addr, _ := strings.Cut(url, "://")
			addrs = append(addrs, addr)
		}
		if m.Number != t.Self.Number {
			c.Join = append(c.Join, addrs...)
		} else if len(t.Members) > 1 && len(addrs) > 0 && !slices.Contains(addrs, c.RaftAdvertise) {
			c.RaftAdvertise, c.GossipAdvertise = addrs[0], addrs[0]
		}
		if !m.Learner && !t.Self.Learner {
			c.BootstrapExpect++
		}
	}
}
