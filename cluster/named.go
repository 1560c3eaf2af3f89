package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/sleep"
)

// Members dial the addresses in their join for ever, also after such an address has passed to a machine of another
// cluster. So it proves nothing that gossip has brought a node and a cluster together.
//
// Invariant (one formation): a node without a cluster enters only a cluster to which its own join has led, which lists
// it as a member, or whose administrator adds it. The node decides that, so it holds with leaders of any version.

// joinList says where the addresses in a node's join lead.
type joinList struct {
	given   bool       // the setting is not empty
	nodes   []sighting // the other nodes that gossip sees there
	absent  []string   // the addresses at which it sees none
	untried bool       // the first attempt at one of them has not ended
}

// onlySelf reports whether the list leads to no other node, running or not.
func (l joinList) onlySelf() bool { return len(l.nodes)+len(l.absent) == 0 }

func (c *Cluster) joinList() joinList {
	l := joinList{given: len(c.cfg.Join) > 0}
	alive, missing := c.gossip.alive(), c.gossip.missing()
	reached := map[string]bool{}
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(c.cfg.Join))) {
		if !slices.Contains(missing, addr) {
			reached[addr] = true
			continue
		}
		results := c.joins.ofOneFamily(addr)
		for _, r := range results {
			switch {
			case c.gossip.seesAt(r.gossipAddr):
				reached[r.gossipAddr] = true
			case len(results) > 1:
				l.absent = append(l.absent, addr+" at "+r.ip)
			default:
				l.absent = append(l.absent, addr)
			}
			l.untried = l.untried || r.gossipAddr == "" && r.err == nil
		}
	}
	delete(reached, c.GossipAddr()) // gossip may remember an earlier server there
	l.nodes = slices.DeleteFunc(alive, func(p sighting) bool { return !reached[p.GossipAddr] })
	slices.Sort(l.absent)
	return l
}

// hasNamed reports whether join has led to a member of a cluster, which may have stopped since.
func (c *Cluster) hasNamed(clusterID string) bool {
	own, met := c.GossipAddr(), c.joins.met(c.cfg.Join)
	seen := c.gossip.everSeen()
	for _, addr := range slices.Concat(c.cfg.Join, met) {
		there := func(p sighting) bool { return p.GossipAddr == addr }
		member := func(p sighting) bool { return there(p) && p.ClusterID == clusterID }
		// A node that sends no sign can't be recognized at another address than it advertises. It may be any node.
		unrecognized := slices.Contains(met, addr) && !slices.ContainsFunc(seen, there)
		if addr != own && (unrecognized || slices.ContainsFunc(seen, member)) {
			return true
		}
	}
	return false
}

// mayEnter reports whether this node accepts the invitation of a leader.
func (c *Cluster) mayEnter(ctx context.Context, in adoptRequest) bool {
	// bootstrapper.adopt checks a stored cluster id, and the leader checks the token and the list of a stand-in.
	if in.Rejoin || c.state.Named() || c.standsIn() || c.form.isListedBy(in.ClusterID) {
		return true
	}
	// The invitation can overtake the end of the attempt that has caused it.
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Reconcile)
	defer cancel()
	for !c.hasNamed(in.ClusterID) && c.joinList().untried {
		if !sleep.For(ctx, c.cfg.Timing.Reconcile/50) {
			break
		}
	}
	if c.joinList().onlySelf() {
		// All others may name this node, and it none. It enters the cluster that it has belonged to, or that its
		// fellow candidates have formed without it.
		return !in.NewName || c.gossip.sawForming(in.ClusterID)
	}
	return c.hasNamed(in.ClusterID)
}

// standsIn reports whether etcd's flags or files describe this node's cluster.
func (c *Cluster) standsIn() bool {
	return c.cfg.Token != "" || len(c.cfg.Listed) > 0 || c.cfg.RosterOnly != nil || c.cfg.TakingOver != nil
}

// ignoresClusters reports whether the clusters in gossip are certainly not this node's: all nodes of its join run, have
// no cluster and are enough for a new one, and no cluster reserves its address. In any other case, the sight of a
// cluster keeps the node from forming one.
func (c *Cluster) ignoresClusters(l joinList) bool {
	_, formed := view{peers: l.nodes}.formed()
	enough := len(l.absent) == 0 && 1+len(l.nodes) >= max(c.cfg.BootstrapExpect, 2)
	return enough && !formed && !c.standsIn() && !c.form.claim.Load().isRecent()
}

// whyNotNamed returns why this node does not enter the cluster of p, or "" if it would.
func (c *Cluster) whyNotNamed(p sighting) string {
	if c.standsIn() || c.hasNamed(p.ClusterID) || c.form.isListedBy(p.ClusterID) && !c.gossip.localMeta().Waits {
		return ""
	}
	text := "this node sees cluster " + p.ClusterID + " (" + p.Name + "), to which its join does not lead. " +
		"To make it a member, name a member in join, or send to that cluster: " + c.joinCommand() + ". For a new cluster, "
	if absent := c.joinList().absent; len(absent) > 0 {
		text += "start " + strings.Join(absent, ", ") + ", or "
	}
	return text + "remove this node's address from the members and the join of that one, and start this node again"
}
