package formation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/roster"
)

// If every node proposed, the proposals would block each other. So every proposal begins with an order. sett init gives
// one to the node that it asks. A node with bootstrap-expect gives one to itself, if it has the lowest server id of the
// founders that it would choose. For example, if three nodes have bootstrap-expect 3, only one proposes.
//
// This file chooses the founders, and is as pure as machine.go. The proposer and each founder check them with
// objection.go.
//
// An order is only in memory, and that of sett init ends with its request. A proposer without an order aborts. So an
// init that has failed forms no cluster later, also not after a restart.

// A node with bootstrap-expect orders a proposal once its choice of founders has stayed the same for these times. They
// let an existing cluster reach the founders.
const (
	settleFor   = 300 * time.Millisecond
	listedGrace = 4 * time.Second // if some listed voters are absent; longer than a call may take
)

// order proposes a cluster of the chosen founders, and promises this node to it. Otherwise it returns why it can't.
func (f *machine) order(now time.Time, v view, nodes int) (why string, err error) {
	if d := f.ledger.load(); d.ClusterID != "" || d.Promise != nil {
		return "this node takes part in another formation", nil
	}
	founders, why := f.choose(v, nodes)
	if why != "" {
		return why, nil
	}
	p := &Promise{Proposer: f.self.ID, ClusterID: f.newID(), Founders: founders}
	if err := f.hold(p); err != nil {
		return "", err
	}
	f.ordered, f.nextSend, f.deadline = p.ClusterID, now, now.Add(giveUpAfter)
	f.granted, f.failures = map[string]bool{f.self.ID: true}, map[string]string{}
	return "", nil
}

// orderItself does what sett init would do, if this node has bootstrap-expect and its turn has come.
func (f *machine) orderItself(now time.Time, v view) error {
	if f.expect == 0 {
		return nil
	}
	founders, _ := f.choose(v, 1) // order returns the same objection
	if !slices.Equal(founders, f.chosen) {
		f.chosen, f.chosenAt = founders, now
	}
	wait := settleFor
	if len(founders) < f.expect {
		wait = listedGrace
	}
	if founders[0] != f.self || now.Before(f.nextTry) || f.expect > 1 && now.Sub(f.chosenAt) < wait {
		return nil
	}
	_, err := f.order(now, v, 1)
	return err
}

// withdraw ends the order of a proposal. Unless that is decided, the next tick aborts it.
func (f *machine) withdraw(clusterID string) {
	if f.ordered == clusterID {
		f.ordered = ""
	}
}

// choose returns the founders, ordered by server id, and why they can't form a cluster yet, or "". They are all voters
// in join, or as many as bootstrap-expect says. If nodes is 0, all of join must run; otherwise that many voters must.
func (f *machine) choose(v view, nodes int) (founders []Founder, why string) {
	founders = []Founder{f.self}
	for i, p := range slices.Concat(v.join.Nodes, v.peers) {
		// Nodes outside join only fill up the number. They may all name one node, or a load balancer.
		needed := len(founders) < max(nodes, f.expect)
		if i < len(v.join.Nodes) {
			needed = f.expect == 0
		}
		if !needed || f.whyNotCounted(p) != "" || slices.Contains(founders, founderOf(p)) {
			continue
		}
		clashes := func(x Founder) bool { return x.Name == p.Name || x.RaftAddr == p.RaftAddr }
		if x, clash := roster.Find(founders, clashes); clash {
			return founders, fmt.Sprintf("%s (%s) and %s (%s) have the same id or raft address: give each its own",
				x.Name, x.RaftAddr, p.Name, p.RaftAddr)
		}
		founders = append(founders, founderOf(p))
	}
	slices.SortFunc(founders, func(a, b Founder) int { return strings.Compare(a.ID, b.ID) })
	switch objection := f.objection(v, founders); {
	case nodes == 0 && len(v.join.Absent) > 0:
		why = "not all nodes of join respond: start " + strings.Join(v.join.Absent, ", ") +
			", or form a new cluster of a majority with sett init --nodes"
	case len(founders) < nodes:
		why = fmt.Sprintf("%d of %d voters see each other", len(founders), nodes)
	case len(founders) > MaxFounders:
		why = fmt.Sprintf("join leads to %d voters, and at most %d can form a cluster", len(founders), MaxFounders)
	case objection != "":
		why = f.self.Name + " forms no cluster: " + objection
	}
	return founders, why
}

// whyNotCounted returns the rest of a sentence that says why this node does not choose p as a founder, or "".
func (f *machine) whyNotCounted(p gossip.Sighting) string {
	switch {
	case p.Nonvoter:
		return "is a nonvoter, and does not count"
	case f.expect == 0:
		return ""
	case f.takeover && !p.Takeover:
		return "has no data of etcd: replace its empty member/ by etcd's; " + IfMajorityIsLost
	case !f.lists(p):
		return "is not in the list of members"
	case p.Expect != f.expect:
		return fmt.Sprintf("has bootstrap-expect %d, and this node has %d: give all the same", p.Expect, f.expect)
	case p.Promised:
		return "holds a promise to a proposer"
	}
	return ""
}
