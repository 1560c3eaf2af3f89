package cluster

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// runHasten calls Config.Hasten when a quorum without a leader is complete: gossip has found a node, or a cluster was
// formed. Raft alone would take up to two more seconds to begin an election.
//
// A single voter that restarts gets no such help. Its disk may be from before its cluster grew, and Raft's timer lets
// the real leader reach it first.
func (c *Cluster) runHasten(ctx context.Context) {
	for c.cfg.Hasten != nil {
		due := false
		select {
		case <-ctx.Done():
			return
		case <-c.found:
		case <-c.formed:
			due = true
		}
		if len(c.Voters()) != 1 {
			// The voters find each other at the same instant, and would split their votes.
			due = wait.For(ctx, c.cfg.Timing.Gossip/4+rand.N(c.cfg.Timing.Gossip))
		}
		if due && c.cfg.Consensus.Leader() == "" && c.leaderlessQuorum(ctx) {
			c.cfg.Hasten()
		}
	}
}

// leaderlessQuorum reports whether a quorum of the voters responds, and none of those leads.
func (c *Cluster) leaderlessQuorum(ctx context.Context) bool {
	voters := c.Voters()
	roles := forEachServer(ctx, c, func(ctx context.Context, s roster.Server) string {
		if _, seen := c.gossip.Peer(s.ID); !s.Voter || !seen && s.ID != c.cfg.ServerID {
			return ""
		}
		st, _ := c.askStatus(ctx, s.ID, statusTimeout) // without a response there is no role
		return st.Role
	})
	roles = slices.DeleteFunc(roles, func(role string) bool { return role == "" })
	return len(roles) >= quorum(len(voters)) && !slices.Contains(roles, kv.RoleLeader)
}
