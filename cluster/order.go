package cluster

import (
	"fmt"
	"slices"
	"strings"
)

// Nodes without bootstrap-expect propose only on the order of sett init. The rest of the formation is the same, and
// this file is as pure as formation.go.
//
// Invariant (one formation): a node's join is its list. It proposes and promises only if the founders are a majority of
// the voters there, whatever size the operator has asked for. An absent node counts as a voter. So two orders at nodes
// with the same join have a founder in common, and a minority that has lost its disks founds nothing.
//
// An order is only in memory, and ends with its request. A proposer without an order aborts. So an init that has failed
// forms no cluster later, also not after a restart.

// order proposes a cluster of all voters in join, or of at least the given number. Otherwise it returns why it can't.
func (f *formation) order(v view, nodes int) (why string, err error) {
	if d := f.ledger.load(); d.ClusterID != "" || d.Promise != nil {
		return "this node takes part in another formation", nil
	}
	founders := []founder{f.self}
	for i, p := range slices.Concat(v.join.nodes, v.peers) {
		// Nodes outside join only fill up the number. They may all name one node, or a load balancer.
		needed := i < len(v.join.nodes) || len(founders) < nodes
		if !needed || p.Nonvoter || slices.Contains(founders, p.founder()) {
			continue
		}
		if x, clash := find(founders, func(x founder) bool { return x.Name == p.Name || x.RaftAddr == p.RaftAddr }); clash {
			return fmt.Sprintf("%s (%s) and %s (%s) have the same id or raft address: give each its own",
				x.Name, x.RaftAddr, p.Name, p.RaftAddr), nil
		}
		founders = append(founders, p.founder())
	}
	switch {
	case nodes == 0 && len(v.join.absent) > 0:
		return "not all nodes of join respond: start " + strings.Join(v.join.absent, ", ") +
			", or form a new cluster of a majority with sett init --nodes", nil
	case len(founders) < nodes:
		return fmt.Sprintf("%d of %d voters see each other", len(founders), nodes), nil
	case len(founders) > maxFounders:
		return fmt.Sprintf("join leads to %d voters, and at most %d can form a cluster", len(founders), maxFounders), nil
	}
	if why := f.objection(v, founders); why != "" {
		return f.self.Name + " forms no cluster: " + why, nil
	}
	slices.SortFunc(founders, func(a, b founder) int { return strings.Compare(a.ID, b.ID) })
	id := f.newID()
	if err := f.hold(&promise{Proposer: f.self.ID, ClusterID: id, Founders: founders}); err != nil {
		return "", err
	}
	f.ordered = id
	return "", nil
}

// objection returns why this node takes no part in an ordered formation with founders, or "".
func (f *formation) objection(v view, founders []founder) string {
	voters, present := 1+len(v.join.absent), 1
	for _, p := range v.join.nodes {
		if !p.Nonvoter {
			voters++
		}
		if slices.Contains(founders, p.founder()) {
			present++
		}
	}
	switch x, formed := v.formed(); {
	case formed:
		return "it sees cluster " + x.ClusterID
	case v.reservedBy != "":
		return "it has the address of a member of cluster " + v.reservedBy
	case v.join.untried:
		return "it has not tried all addresses in its join yet"
	case present < quorum(voters):
		return fmt.Sprintf("only %d of the %d voters in its join would take part, and the others may have a cluster; "+
			"start a majority", present, voters)
	}
	return ""
}

// whyNotFounder returns why this node's settings forbid the promise that m asks for, or "".
func (f *formation) whyNotFounder(m message, v view) string {
	switch {
	case m.Ordered && f.takesOrders && !v.join.given:
		return "it has no join; give it one, or run sett init with its address"
	case m.Ordered && f.takesOrders:
		return f.objection(v, m.Founders)
	case !f.eligible || !f.suffice(m.Founders) || f.expect < 2:
		return "its bootstrap-expect or its list of members differs, or it may not take part in formation"
	}
	return ""
}

// withdraw ends the order of a proposal. Unless that is decided, the next tick aborts it.
func (f *formation) withdraw(clusterID string) {
	if f.ordered == clusterID {
		f.ordered = ""
	}
}

// mayDecide reports whether a setting or an order still asks for this node's own proposal p.
func (f *formation) mayDecide(p *promise) bool { return f.expect > 0 || f.ordered == p.ClusterID }
