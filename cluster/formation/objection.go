package formation

import (
	"fmt"
	"slices"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/roster"
)

// Promises keep two clusters apart only if their founders overlap. So a node proposes and promises only if it has no
// objection to the founders, whoever has given the order. For example, with five nodes in join, each node objects to
// two founders, because the other three could form a cluster beside them. This file is as pure as machine.go.
//
// Invariant (one formation): any two sets of founders to which nodes with the same settings agree have a node in
// common, and that node promises only once.
//
//   - Without bootstrap-expect, the founders are a majority of the voters in join, whatever size the operator has asked
//     for. An absent node counts as a voter.
//   - With a list of members, they are a majority of its voters, whatever lists the other nodes have.
//   - Otherwise they are bootstrap-expect nodes, which is a majority while fewer than twice as many run.
//
// Like Raft, this does not hold after a founder has lost its disk. So a node also objects while anything shows that a
// cluster exists, and until it has tried all of its join.
// That takes seconds if an address drops packets.
// sett init does not just set bootstrap-expect: that would outlast a failed command, and two sizes give two clusters.

// view holds the other nodes that gossip sees alive.
type view struct {
	peers []gossip.Sighting
	join  gossip.JoinList
	// reservedBy is the id of a cluster that has a member at this node's address, or "".
	reservedBy string
	// reserver is the name of the node that has said so, if this node may be that member.
	reserver string
}

// formed returns a peer that belongs to a cluster, if there is one.
func (v view) formed() (gossip.Sighting, bool) {
	return roster.Find(v.peers, func(p gossip.Sighting) bool { return p.ClusterID != "" })
}

// remember notes the nodes whose data an empty cluster would take the place of. They may be stopped by the time of an
// order, as for a recovery. They are a peer with the data of etcd, and the members to which join leads or whose cluster
// has reserved this node's address. A member is forgotten once it is seen without a cluster.
func (f *machine) remember(v view) {
	if p, found := roster.Find(v.peers, func(p gossip.Sighting) bool { return p.Takeover && !f.takeover }); found {
		f.etcdPeer = p.Name
	}
	reserving := slices.DeleteFunc(slices.Clone(v.peers), func(p gossip.Sighting) bool {
		return p.ClusterID != v.reservedBy
	})
	f.members = append(f.members, v.reserver) // gossip finds it only after seconds
	for _, p := range slices.Concat(v.join.Nodes, reserving) {
		if p.ClusterID != "" {
			f.members = append(f.members, p.Name)
		}
	}
	slices.Sort(f.members)
	f.members = slices.DeleteFunc(slices.Compact(f.members), func(name string) bool {
		emptied := func(p gossip.Sighting) bool { return p.Name == name && p.ClusterID == "" }
		return name == "" || name == f.self.Name || slices.ContainsFunc(v.peers, emptied)
	})
}

// objection returns why this node takes no part in a formation with founders, or "".
func (f *machine) objection(v view, founders []Founder) string {
	f.remember(v)
	switch x, formed := v.formed(); {
	case !f.eligible:
		return "it is a nonvoter, or may only join a cluster"
	case formed:
		return "it sees cluster " + x.ClusterID
	case f.etcdPeer != "": // an empty cluster would serve etcd's clients without their keys and logins
		return f.etcdPeer + " has the data of etcd and it has none; start that member, or ask it why it is not ready"
	case v.reservedBy != "":
		return "it has the address of a member of cluster " + v.reservedBy + forNewCluster
	case len(f.members) > 0 && (!f.takeover || f.expect == 1): // the founders of a takeover bring their data
		return "it waits for " + f.members[0] + ", which had a cluster when it was last seen" + forNewCluster
	}
	why := f.whyTooFew(v, founders)
	if why == "" && v.join.Untried && len(f.listed) == 0 { // a majority of a list waits for listedGrace instead
		return "it has not tried all addresses in its join yet"
	}
	return why
}

const forNewCluster = "; for a new, empty cluster, stop the nodes of the old one, and start this node again"

// whyTooFew returns why other nodes with this node's settings could form a cluster beside founders, or "".
func (f *machine) whyTooFew(v view, founders []Founder) string {
	switch {
	case f.expect == 0:
		return whyNoMajority(v.join, founders)
	case len(f.listed) > 0:
		return f.whyNoListedMajority(v, founders)
	case len(founders) != f.expect:
		return fmt.Sprintf("%d of %d servers see each other", len(founders), f.expect)
	}
	return ""
}

func whyNoMajority(l gossip.JoinList, founders []Founder) string {
	voters, present := 1+len(l.Nodes)+len(l.Absent)-l.Replicas(), 1
	for _, p := range l.Nodes {
		if slices.Contains(founders, founderOf(p)) {
			present++
		}
	}
	if present < quorum(voters) {
		return fmt.Sprintf("only %d of the %d voters in its join would take part, and the others may have a cluster; "+
			"start a majority", present, voters)
	}
	return ""
}

func (f *machine) whyNoListedMajority(v view, founders []Founder) string {
	partial, entries := len(founders) < f.expect, map[int]bool{}
	for _, x := range founders {
		// Two nodes can have one name, so the members of a mere majority must have their listed addresses.
		i := IndexInList(f.listed, x.Name, x.RaftAddr)
		if i >= 0 && (!partial || peer.LeadsTo(f.listed[i].PeerURLs, x.RaftAddr)) {
			entries[i] = true
		}
	}
	if len(entries) < max(len(founders), quorum(f.expect)) {
		return fmt.Sprintf("%d of %d servers see each other; %d of the listed members suffice, if they advertise their "+
			"listed addresses", len(founders), f.expect, quorum(f.expect))
	}
	rival := func(p gossip.Sighting) bool { return p.Expect != 0 && p.Expect != f.expect && f.lists(p) }
	if p, found := roster.Find(v.peers, rival); found && partial { // it may be part of a majority of another list
		return fmt.Sprintf("%s expects %d members; give all the same list", p.Name, p.Expect)
	}
	return ""
}

// lists reports whether p may be a founder by this node's list. Without a list, any node may.
func (f *machine) lists(p gossip.Sighting) bool {
	return len(f.listed) == 0 || IndexInList(f.listed, p.Name, p.RaftAddr) >= 0
}

// IndexInList returns the index of the entry of list that has the address of a node, or else its name.
// It returns -1 if there is none.
func IndexInList(list []roster.ListedMember, name, addr string) int {
	if i := slices.IndexFunc(list, func(m roster.ListedMember) bool { return peer.LeadsTo(m.PeerURLs, addr) }); i >= 0 {
		return i
	}
	return slices.IndexFunc(list, func(m roster.ListedMember) bool { return m.Name == name && name != "" })
}

func quorum(voters int) int { return voters/2 + 1 }
