package cluster

import (
	"cmp"
	"context"
	"fmt"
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

// CheckOnlyVoter returns an error if this node is the only voter, and must not lead. It takes at most statusTimeout.
//
// Invariant (ask before voting): an only voter needs no other vote, so Raft lets it lead on a disk that has gone back
// in time. So it first asks all nodes of its cluster that it knows or sees. Only it can have committed what they have.
func (c *Cluster) CheckOnlyVoter(ctx context.Context) error {
	if voters := c.Voters(); len(voters) != 1 || voters[0].ID != c.cfg.ServerID {
		return nil
	}
	servers := slices.Clone(c.cfg.Consensus.Configuration())
	members := max(len(servers), len(c.cfg.Directory.Records())) // with the removed ones, which may still be in join
	// First, so that each node that counts as present is also asked.
	unsure := c.form.CheckLoneFounder(members)
	for _, p := range c.gossip.Alive() {
		if p.ClusterID == c.ClusterID() && !c.inConfiguration(p.ServerID) {
			servers = append(servers, roster.Server{ID: p.ServerID})
		}
	}
	for _, w := range forEach(ctx, servers, c.askWrites) {
		if most := c.ahead.Load(); w.index > c.cfg.Consensus.LastIndex() && (most == nil || w.index > most.index) {
			c.ahead.Store(&w)
		}
		unsure = cmp.Or(w.err, unsure)
	}
	if w := c.ahead.Load(); w != nil && w.index > c.cfg.Consensus.LastIndex() {
		return fmt.Errorf("this node's disk has gone back in time, and %[1]s has later writes. Start the other voters. "+
			"If there are none, stop this node, and then either run sett node recover on %[1]s and empty this node, "+
			"or empty %[1]s to give up those writes", w.node)
	}
	return unsure
}

// laterWrites says that a node has applied the log up to index. That stays true when the node stops responding.
type laterWrites struct {
	node  string
	index uint64
	err   error // why the voter must wait for this node's response
}

// askWrites asks a server how far it is. Only a server that this node's disk knows may stay silent, because any other
// may have joined after that disk was copied.
func (c *Cluster) askWrites(ctx context.Context, s roster.Server) laterWrites {
	st, err := c.askStatus(ctx, s.ID, statusTimeout) // without a response the index is 0
	w := laterWrites{node: c.nameOf(s.ID), index: st.AppliedIndex}
	if _, recorded := c.cfg.Directory.Record(s.ID); err != nil && !recorded && !c.inConfiguration(s.ID) {
		w.err = fmt.Errorf("this node's disk knows nothing of %[1]s, which may have later writes and does not respond: "+
			"let this node reach the Raft port of %[1]s", w.node)
	}
	return w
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
