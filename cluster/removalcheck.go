package cluster

import (
	"context"
	"slices"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// runRemovalCheck keeps this node's Removed flag correct. The flag can be wrong if the leader's notice was lost, or if
// the node was added again while the leader's response was in flight. While the flag disagrees with the state that was
// replicated to this node, runRemovalCheck asks the leader.
func (c *Cluster) runRemovalCheck(ctx context.Context) {
	for wait.For(ctx, 4*c.cfg.Timing.Reconcile) {
		if c.ClusterID() == "" || c.Removed() == c.looksRemoved() {
			continue
		}
		if err := c.verifyRemoval(ctx, ""); err != nil {
			c.log.Debug("removal not verified", "error", err)
		}
	}
}

// looksRemoved reports whether this node's record is marked as removed, or the configuration lacks this node.
func (c *Cluster) looksRemoved() bool {
	r, _ := c.cfg.Directory.Record(c.cfg.ServerID)
	servers := c.cfg.Consensus.Configuration()
	return r.Removed || len(servers) > 0 && !c.inConfiguration(c.cfg.ServerID)
}

// verifyRemoval asks the leader whether this node was removed, and stores the response durably.
// first, if set, is the server to ask first.
func (c *Cluster) verifyRemoval(ctx context.Context, first string) error {
	var err error = c.noLeader()
	for _, to := range c.leaderGuesses(first) {
		var a membershipResponse
		if err = c.call(ctx, to, pathMembership, membershipRequest{ServerID: c.cfg.ServerID}, &a); err != nil {
			continue // not the leader, or unreachable
		}
		if a.Member == a.Removed {
			return kv.Errorf(kv.CodeConflict, "the leader is changing the membership of this node")
		}
		changed, err := c.state.SetRemoved(a.Removed)
		if err != nil || !changed {
			return err
		}
		if a.Removed {
			c.log.Warn("this node was removed from the cluster; it comes back only when an administrator adds it", "cluster", c.ClusterID())
		} else {
			c.log.Info("this node is a member of the cluster again", "cluster", c.ClusterID())
		}
		c.gossip.Announce()
		return nil
	}
	return err
}

// leaderGuesses returns the servers that may be the leader, the most likely first.
func (c *Cluster) leaderGuesses(first string) (out []peer.Target) {
	ids := []string{first, c.cfg.Consensus.Leader()}
	for _, p := range c.gossip.Alive() {
		ids = append(ids, p.ServerID)
	}
	for _, id := range append(ids, idsOf(c.Voters())...) {
		if to := c.Target(id); id != c.cfg.ServerID && to.Addr != "" && !slices.Contains(out, to) {
			out = append(out, to)
		}
	}
	return out
}
