package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/cluster/gossip"
)

// SeenClusters returns the ids of the clusters of the nodes in cfg.Join. The other nodes do not see the caller. cfg is as
// for AskStanding, with a Port for no cluster.
func SeenClusters(ctx context.Context, cfg Config) ([]string, error) {
	var ids []string
	for _, addr := range otherNodes(cfg) {
		// Each address gets its own observer, which would otherwise tell one cluster about the nodes of another.
		g := outsider(cfg, "").gossip
		if err := g.StartObserver(ctx); err != nil {
			return nil, fmt.Errorf("ask the cluster: %w", err)
		}
		g.Observe(ctx, addr)
		for _, p := range g.Alive() {
			if p.ClusterID != "" && !slices.Contains(ids, p.ClusterID) {
				ids = append(ids, p.ClusterID)
			}
		}
		_ = g.Shutdown() // an error changes nothing for the caller
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// outsider returns a Cluster that can only observe gossip and call other nodes.
func outsider(cfg Config, clusterID string) *Cluster {
	// A new id: no other node knows it, so gossip about it changes nothing there.
	cfg.ServerID, cfg.Logger = uuid.NewString(), slog.New(slog.DiscardHandler)
	cfg.State = formation.StateOf(clusterID)
	return newCluster(cfg)
}

// otherNodes returns the addresses in cfg.Join without this node's own.
func otherNodes(cfg Config) []string {
	others := slices.Compact(slices.Sorted(slices.Values(cfg.Join)))
	return slices.DeleteFunc(others, func(addr string) bool { return addr == cfg.GossipAddr || addr == cfg.GossipAdvertise })
}

// Standing is what a cluster knows about one of its servers.
type Standing struct {
	membershipResponse
	// SeenAt is the Raft address at which gossip sees the server, or "". Runs is true if the server responds there.
	// They need no leader.
	SeenAt string
	Runs   bool
}

// AskStanding returns what the cluster clusterID knows about the calling server. The error is nil only if the leader
// confirms that a quorum of its voters responds to it. Call it on a node that runs neither Raft nor gossip, so that the
// quorum does not include this node. A server that was removed gets an error, because under a new id the cluster would
// add it again. So does a member that has another name than cfg.Name, because a new server would not replace it.
//
// cfg is as for Open; ServerID is the id of the calling server. State, Consensus and Directory are not used. Join must
// list addresses of other nodes, and Port must be for clusterID.
func AskStanding(ctx context.Context, cfg Config, clusterID string) (own Standing, err error) {
	c := outsider(cfg, clusterID)
	g := c.gossip
	if err := g.StartObserver(ctx); err != nil {
		return own, fmt.Errorf("ask the cluster: %w", err)
	}
	defer func() { _ = g.Shutdown() }() // an error changes nothing for the caller

	asked, others := map[string]bool{}, otherNodes(cfg)
	for _, addr := range others {
		g.Observe(ctx, addr)
		if p, seen := g.Peer(cfg.ServerID); seen && own.SeenAt == "" {
			id, _ := gossip.Identify[identity](ctx, g, p.RaftAddr) // gossip sees a crashed server for some more seconds
			own.SeenAt, own.Runs = p.RaftAddr, id.ServerID == cfg.ServerID
		}
		for _, p := range g.Alive() {
			if ctx.Err() != nil {
				return own, ctx.Err()
			}
			if asked[p.ServerID] || p.ClusterID != clusterID || p.Name == cfg.Name {
				continue
			}
			asked[p.ServerID] = true
			// Only a leader responds, and only after a quorum of voters has responded to messages that it sent after this request.
			ask := membershipRequest{ServerID: cfg.ServerID}
			if c.call(ctx, p.Target(), pathMembership, ask, &own.membershipResponse) != nil {
				continue
			}
			if own.Removed {
				return own, errors.New("this node was removed from its cluster, which would add it again")
			}
			if own.Member && own.Name != "" && own.Name != cfg.Name {
				return own, fmt.Errorf("this data belongs to node %s, not %s, and a node can't be renamed: start it with its id, "+
					"and undo any edit of node.json", own.Name, cfg.Name)
			}
			return own, nil
		}
	}
	switch {
	case len(others) == 0:
		return own, errors.New("no address of another node is known: set join")
	case len(asked) == 0:
		return own, fmt.Errorf("no node of cluster %s was reached at %s", clusterID, strings.Join(others, ", "))
	}
	return own, fmt.Errorf("no leader with a quorum of voters is among the nodes that were reached (%d): start the missing ones", len(asked))
}
