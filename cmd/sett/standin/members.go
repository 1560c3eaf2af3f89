package standin

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/settkv/sett/cmd/sett/daemon"
	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
)

// removalGrace lets the calls in flight on a removed member finish. One of them may be the removal.
const removalGrace = time.Second

// serveMember is daemon.Run for the stand-in. As etcd does, it ends without an error once the member was removed
// from its cluster.
func serveMember(
	ctx context.Context, m etcdflags.Membership, loaded *config.Loaded, o node.Options,
	opened func(context.Context, *node.Node),
) error {
	o.Members, o.SteadyFor = m.Listed, m.SteadyFor
	repeated := m.ForceNew && wasForced(loaded.Config.DataDir)
	if m.ForceNew {
		if err := forceNewCluster(ctx, loaded.Config, repeated, o.Logger); err != nil {
			return err
		}
	}
	leaderless, err := runMember(ctx, repeated, loaded, o, opened)
	if err != nil || !leaderless {
		return err
	}
	if err := forceNewCluster(ctx, loaded.Config, false, o.Logger); err != nil {
		return err
	}
	_, err = runMember(ctx, false, loaded, o, opened)
	return err
}

// runMember runs the node of serveMember. If needsLeader is set, it also ends when lacksLeader says so.
func runMember(
	ctx context.Context, needsLeader bool, loaded *config.Loaded, o node.Options,
	opened func(context.Context, *node.Node),
) (leaderless bool, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err = daemon.Run(ctx, loaded, o, func(ctx context.Context, n *node.Node) {
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { opened(ctx, n) })
		wg.Go(func() {
			if needsLeader && lacksLeader(ctx, n, o.Logger) {
				leaderless = true
				stop()
			}
		})
		followPeers(ctx, n, o.Logger)
		if ctx.Err() == nil {
			o.Logger.Warn("the member has been permanently removed from the cluster; to add this machine again, empty its data directory")
			wait.For(ctx, removalGrace)
			stop()
		}
	})
	return leaderless, err
}

// followPeers logs each peer with which the node begins to exchange Raft's messages, until the node is removed or ctx ends.
func followPeers(ctx context.Context, n *node.Node, log *slog.Logger) {
	connected, cons := map[string]bool{}, n.Consensus()
	for wait.For(ctx, wait.UntilTick(time.Second)) && !n.Removed() {
		was := connected
		connected = map[string]bool{}
		for _, s := range cons.Configuration() {
			_, responded := cons.LastContact(s.ID)
			connected[s.ID] = s.ID != n.ServerID() && (s.ID == cons.Leader() || responded && cons.IsLeader())
			if connected[s.ID] && !was[s.ID] { // Bitnami's image waits for these words
				log.Info("established TCP streaming connection with remote peer", "remote-peer-id", fmt.Sprintf("%x", n.Replica().MemberNumber(s.ID)))
			}
		}
	}
}
