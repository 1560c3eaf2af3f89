package gossip

import "slices"

// JoinList says where the addresses in a node's join lead.
type JoinList struct {
	Given   bool       // the setting is not empty
	Nodes   []Sighting // the other nodes that gossip sees there
	Absent  []string   // the addresses at which it sees none
	Silent  []string   // those of Absent that don't lead to another cluster either
	Untried bool       // the first attempt at one of them has not ended
	Self    bool       // one of the addresses leads to this node
}

// OnlySelf reports whether the list leads to no other node, running or not.
func (l JoinList) OnlySelf() bool { return len(l.Nodes)+len(l.Absent) == 0 }

// Replicas returns how many of Nodes are read replicas.
func (l JoinList) Replicas() int {
	return len(slices.DeleteFunc(slices.Clone(l.Nodes), func(p Sighting) bool { return !p.Nonvoter }))
}

// JoinList returns where Config.Join leads at the moment.
func (g *Gossip) JoinList() JoinList {
	l := JoinList{Given: len(g.cfg.Join) > 0}
	alive, missing := g.Alive(), g.missing()
	known, reached := len(alive), map[string]bool{}
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(g.cfg.Join))) {
		if !slices.Contains(missing, addr) {
			reached[addr] = true
			continue
		}
		results := g.joins.ofOneFamily(addr)
		for _, r := range results {
			l.Untried = l.Untried || r.gossipAddr == "" && r.err == nil
			if g.seesAt(r.gossipAddr) {
				reached[r.gossipAddr] = true
				continue
			}
			name := addr
			if len(results) > 1 {
				name += " at " + r.ip
			}
			l.Absent = append(l.Absent, name)
			if !r.foreign() {
				l.Silent = append(l.Silent, name)
			}
		}
	}
	l.Self = reached[g.Addr()]
	delete(reached, g.Addr()) // gossip may remember an earlier server there
	l.Nodes = slices.DeleteFunc(alive, func(p Sighting) bool { return !reached[p.GossipAddr] })
	l.Untried = l.Untried || len(g.Alive()) > known // an attempt has ended meanwhile, and Nodes lacks its result
	slices.Sort(l.Absent)
	slices.Sort(l.Silent)
	return l
}

// HasNamed reports whether join has led to a member of a cluster, which may have stopped since.
func (g *Gossip) HasNamed(clusterID string) bool {
	own, met := g.Addr(), g.joins.met(g.cfg.Join)
	seen := g.everSeen()
	for _, addr := range slices.Concat(g.cfg.Join, met) {
		there := func(p Sighting) bool { return p.GossipAddr == addr }
		member := func(p Sighting) bool { return there(p) && p.ClusterID == clusterID }
		// A node that sends no sign can't be recognized at another address than it advertises. It may be any node.
		unrecognized := slices.Contains(met, addr) && !slices.ContainsFunc(seen, there)
		if addr != own && (unrecognized || slices.ContainsFunc(seen, member)) {
			return true
		}
	}
	return false
}

// JoinFailures returns a sentence about the addresses at which the last attempt has failed, or "" if there are none.
func (g *Gossip) JoinFailures() string { return g.joins.failures(g.missing()) }
