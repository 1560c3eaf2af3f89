package formation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/roster"
)

// An offline restore makes a node a cluster of one. An operator may do that on every member, as with etcd, and
// each would then take writes. For example, n1, n2 and n3 are each restored from one backup. None serves until n2 is
// emptied and has joined n1.
//
// Invariant (one formation): a restored node serves no client until its cluster has a majority of the voters that its
// settings name. A node joins only one cluster, so at most one restored node gets that majority.

// MarkRestored records that the data directory was filled from a backup.
func (s *State) MarkRestored() error {
	return s.update(func(d *durable) { d.Restored = true })
}

// Restored reports whether the data directory was filled from a backup, and its node has not served yet.
func (s *State) Restored() bool { return s.load().Restored }

// expectedVoters returns how many voters this node's settings describe. An absent node in join counts as one.
func (cfg *Config) expectedVoters(l gossip.JoinList) int {
	if n := max(cfg.BootstrapExpect, len(cfg.ListedVoters())); n > 0 {
		return n
	}
	if !cfg.joinsOthers() {
		return 1
	}
	// The list may include this node, and a name in it may lead to many.
	return max(len(cfg.Join), 1+len(l.Nodes)+len(l.Absent), 2) - l.Replicas()
}

func (cfg *Config) joinsOthers() bool {
	own := []string{cfg.RaftAddr, cfg.HTTPAddr, cfg.GossipAddr, cfg.GossipAdvertise, cfg.EtcdURL}
	return slices.ContainsFunc(cfg.Join, func(addr string) bool {
		return !peer.LeadsTo(own, cmp.Or(peer.AddrOf(strings.TrimSuffix(addr, "/")), addr))
	})
}

// missingMembers returns how many voters must still join before a restored node serves. Read replicas don't count,
// because they could give each restored node a majority.
func (f *Formation) missingMembers() int {
	joined := slices.DeleteFunc(slices.Clone(f.cfg.Consensus.Configuration()), func(s roster.Server) bool {
		p, seen := f.gossip.Peer(s.ID)
		return !s.Voter && (!seen || p.Nonvoter)
	})
	return max(quorum(f.cfg.expectedVoters(f.gossip.JoinList()))-len(joined), 0)
}

// Displaced returns why a restored node must serve no clients yet, or "".
func (f *Formation) Displaced() string {
	if !f.state.Restored() {
		return ""
	}
	missing := f.missingMembers()
	if missing == 0 {
		return ""
	}
	return fmt.Sprintf("this node was restored alone, and serves once %d more of its voters have joined it. "+
		"If several were restored, keep one of them, and start the others with empty data directories. To run it alone, "+
		"start it without join and bootstrap-expect, or the stand-in with --force-new-cluster", missing)
}

// checkRestored removes the mark of a restore once the node may serve, so that a later removal does not stop it.
func (f *Formation) checkRestored() {
	if f.state.Restored() && f.missingMembers() == 0 {
		f.report(f.state.update(func(d *durable) { d.Restored = false }))
	}
}
