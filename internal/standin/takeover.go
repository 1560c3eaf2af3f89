package standin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/standin/datadir"
	"github.com/settkv/sett/internal/standin/etcdflags"
	"github.com/settkv/sett/internal/standin/takeover"
	"github.com/settkv/sett/node"
)

// serveInPlace is serveMember for a data directory that may have etcd's files. Their list of members then replaces the
// --initial- flags, which etcd reads only at its first start.
func serveInPlace(ctx context.Context, plan *etcdflags.Plan, loaded *config.Loaded, o node.Options, opened func(context.Context, *node.Node)) error {
	c, m := &loaded.Config, plan.Membership
	hadMember := datadir.HasMember(c.DataDir) // before the fence creates it
	halfEmptied, err := noteEmptied(c.DataDir)
	if err != nil {
		return err
	}
	t, err := takeover.Open(ctx, takeover.Config{
		Name: c.ID, Dir: c.DataDir, WALDir: plan.WALDir, Alone: m.ForceNew, Logger: o.Logger,
		KeyFile: c.Badger.EncryptionKeyFile, SecurePeers: o.PeerTLS != nil && !o.PlainPeers,
	})
	if err != nil {
		return err
	}
	if t != nil {
		unmarkEmptied(c.DataDir)
		t.Advertise(peerURL(plan))
		o.Takeover, o.ClusterToken, m.Listed, m.ForceNew = t.Options(), "", t.Members, false
		useStoredMembers(c, t)
	} else if err := takeover.CheckData(c.DataDir); err != nil {
		return err
	}
	var replaced error
	running, stop := context.WithCancel(ctx)
	defer stop()
	wasRemoved, err := serveMember(running, m, loaded, o, func(ctx context.Context, n *node.Node) {
		var wg sync.WaitGroup
		defer wg.Wait()
		noteForced(c.DataDir, plan.Membership.ForceNew, o.Logger)
		if t != nil {
			wg.Go(func() { t.Run(ctx, n) })
		} else {
			wg.Go(func() {
				if err := takeover.RecordFormation(ctx, c.DataDir, n); err != nil {
					o.Logger.Warn("could not record that this member has a cluster", "error", err)
				}
			})
		}
		if halfEmptied && t == nil {
			wg.Go(func() {
				replaced = guardEmptied(ctx, n, c.DataDir, o.Logger)
				if replaced != nil {
					stop()
				}
			})
		}
		opened(ctx, n)
		<-ctx.Done()
		wg.Wait()
		if n.Removed() { // a missing member/ then asks for a new start; see below
			return
		}
		if err := takeover.Mend(c.DataDir); err != nil {
			o.Logger.Warn("could not create member/ again", "error", err)
		}
	})
	if replaced != nil {
		return errors.Join(replaced, err)
	}
	if err != nil || !wasRemoved || hadMember || c.BootstrapExpect > 0 {
		return err
	}
	// An operator of etcd deletes only member/ before adding a removed member again.
	o.Logger.Warn("member/ was deleted, so this node joins as a new member; its old data moves into a directory lost-TIME", "data_dir", c.DataDir)
	if err := takeover.StartEmpty(c.DataDir, c.ID); err != nil {
		return err
	}
	return serveInPlace(ctx, plan, loaded, o, opened)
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
