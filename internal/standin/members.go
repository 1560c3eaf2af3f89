package standin

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/daemon"
	"github.com/settkv/sett/internal/standin/etcdflags"
	"github.com/settkv/sett/node"
)

// removalGrace lets the calls in flight on a removed member finish. One of them may be the removal.
const removalGrace = time.Second

// serveMember is daemon.Run for the stand-in. As etcd does, it ends without an error once the member was removed
// from its cluster. wasRemoved is true if that had happened before the start.
func serveMember(
	ctx context.Context, m etcdflags.Membership, loaded *config.Loaded, o node.Options,
	opened func(context.Context, *node.Node),
) (wasRemoved bool, err error) {
	o.Members, o.SteadyFor = m.Listed, m.SteadyFor
	if m.ForceNew {
		if err := forceNewCluster(ctx, loaded.Config, o.Logger); err != nil {
			return false, fmt.Errorf("--force-new-cluster: %w", err)
		}
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err = daemon.Run(ctx, loaded, o, func(ctx context.Context, n *node.Node) {
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { opened(ctx, n) })
		if met := followPeers(ctx, n, o.Logger); ctx.Err() == nil {
			o.Logger.Warn("the member has been permanently removed from the cluster; to add this machine again, empty its data directory")
			wasRemoved = sleep.For(ctx, removalGrace) && !met
			stop()
		}
	})
	return wasRemoved, err
}

func forceNewCluster(ctx context.Context, c config.Config, log *slog.Logger) error {
	keys, err := config.ReadKeyFile(c.Badger.EncryptionKeyFile)
	if err != nil {
		return err
	}
	warn := func(message string) { log.Warn("--force-new-cluster loses writes", "warning", message) }
	recovered, err := node.Recovery{Dir: c.DataDir, EncryptionKeys: keys, Warn: warn}.Force(ctx)
	if recovered {
		log.Warn("--force-new-cluster has made this member a cluster of one; remove the flag before you add members")
	}
	return err
}

// followPeers logs each peer with which the node begins to exchange Raft's messages, until the node is removed or ctx ends.
// It reports whether there was any.
func followPeers(ctx context.Context, n *node.Node, log *slog.Logger) (met bool) {
	connected, cons := map[string]bool{}, n.Consensus()
	for sleep.For(ctx, sleep.UntilTick(time.Second)) && !n.Removed() {
		was := connected
		connected = map[string]bool{}
		for _, s := range cons.Configuration() {
			_, responded := cons.LastContact(s.ID)
			connected[s.ID] = s.ID != n.ServerID() && (s.ID == cons.Leader() || responded && cons.IsLeader())
			if connected[s.ID] && !was[s.ID] { // Bitnami's image waits for these words
				met = true
				log.Info("established TCP streaming connection with remote peer", "remote-peer-id", fmt.Sprintf("%x", n.Replica().MemberNumber(s.ID)))
			}
		}
	}
	return met
}
