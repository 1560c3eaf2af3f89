package formation

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/test/long"
)

// newOrderedSim returns nodes without bootstrap-expect, each with all nodes in its join.
func newOrderedSim(t *testing.T, seed uint64) *sim {
	s := emptySim(t, seed)
	for range 1 + s.rng.IntN(5) {
		s.add(0, nil)
	}
	return s
}

// order runs sett init at a random node, with a random size.
func (s *sim) order() {
	if n := s.nodes[s.ids[s.rng.IntN(len(s.ids))]]; n.machine != nil {
		_, err := n.machine.order(s.now, s.view(n, 6), s.rng.IntN(len(s.ids)+1))
		s.after(n, nil, err)
	}
}

// interrupt ends the commands that wait at the given nodes.
func (s *sim) interrupt(ids ...string) {
	for _, id := range ids {
		if m := s.nodes[id].machine; m != nil {
			m.withdraw(m.ordered)
		}
	}
}

// orderDuringFaults runs and interrupts commands between the faults of step. It leaves messages in flight.
func (s *sim) orderDuringFaults() {
	for range 1 + s.rng.IntN(5) {
		for range s.rng.IntN(80) {
			s.step()
		}
		s.interrupt(s.ids[s.rng.IntN(len(s.ids))])
		s.reviveMost()
		s.order()
		s.order()
		s.calm(time.Millisecond)
		s.exchange(s.rng.IntN(12))
	}
}

// settle ends all faults, and runs until each proposal has had the time to end.
func (s *sim) settle() {
	clear(s.side)
	for _, id := range s.ids {
		n := s.nodes[id]
		n.disk.armed = 0
		if n.machine == nil {
			s.start(n)
		}
	}
	for range 4 {
		s.exchange(1 << 20)
		s.calm(2 * resendEvery)
		for _, id := range s.ids {
			s.gossip(s.nodes[id])
		}
	}
}

func (s *sim) decided() bool {
	return slices.ContainsFunc(s.ids, func(id string) bool { return s.nodes[id].disk.d.ClusterID != "" })
}

// Invariant (one formation): commands at any nodes and with any sizes form at most one cluster, which sim.bootstrap
// checks. None is formed after they have ended, and none by a minority that has lost its disks.
func TestInitFormsOneCluster(t *testing.T) {
	const runs = 1500
	base, early := long.Seed(t), 0
	for i := range uint64(runs) {
		s := newOrderedSim(t, base+i)
		s.orderDuringFaults()
		s.interrupt(s.ids...)
		decided := s.decided()
		s.settle()
		if s.decided() != decided {
			t.Fatalf("seed %d: a cluster was formed after all commands had ended", s.seed)
		}
		if decided {
			early++
		}
		for attempts := 0; len(s.formed) == 0; attempts++ { // the views stay incomplete, so a founder may refuse
			if attempts == 100 {
				t.Fatalf("seed %d: nothing was formed after the faults ended", s.seed)
			}
			s.order()
			s.settle()
		}
		s.emptyAMinority()
		s.orderDuringFaults()
		s.settle()
	}
	if early < runs/4 || early > runs*9/10 {
		t.Errorf("%d of %d formed while there were faults: the simulation tries too little", early, runs)
	}
}

// emptyAMinority lets all nodes join the cluster. It then replaces up to half of them by new servers, and cuts those
// off.
func (s *sim) emptyAMinority() {
	var clusterID string
	for _, n := range s.nodes {
		clusterID = max(clusterID, n.disk.d.ClusterID)
	}
	s.mail = nil // no message reaches a new server, which would have another id
	for i, id := range s.ids {
		n := s.nodes[id]
		n.disk.d = &durable{ClusterID: clusterID, Started: true}
		if i < len(s.ids)/2 {
			n.disk.d, s.side[id] = &durable{}, 1
		}
		s.start(n)
		s.gossip(n)
	}
}

func TestOrderChoosesTheFounders(t *testing.T) {
	b, c := testPeer("b", 0), testPeer("c", 0)
	replica, twin := testPeer("r", 0), testPeer("t", 0)
	replica.Nonvoter, twin.Name = true, b.Name
	of := func(absent int, nodes ...gossip.Sighting) view {
		return view{peers: nodes, join: gossip.JoinList{Given: true, Nodes: nodes, Absent: make([]string, absent)}}
	}
	untried, reserved := of(1, b), of(0, b, c)
	untried.join.Untried, reserved.reservedBy = true, "X"
	for name, tt := range map[string]struct {
		v           view
		nodes, want int
	}{
		"alone":                     {view{}, 0, 1},
		"all":                       {of(0, b, c), 0, 3},
		"more than the number":      {of(0, b, c), 1, 3},
		"one is absent":             {of(1, b), 0, 0},
		"a majority":                {of(1, b), 2, 2},
		"half":                      {of(2, b), 2, 0},
		"DNS lacks a node":          {of(0, b), 3, 0},
		"a replica is no founder":   {of(0, b, c, replica), 0, 3},
		"a replica is no majority":  {of(1, replica), 1, 0},
		"one name twice":            {of(0, b, twin), 0, 0},
		"nodes outside join":        {view{peers: []gossip.Sighting{b, c}}, 0, 1},
		"they fill up the number":   {view{peers: []gossip.Sighting{b, c}}, 3, 3},
		"an address is untried":     {untried, 2, 0},
		"a cluster has its address": {reserved, 0, 0},
	} {
		f, disk := testMachine("a", 0, &durable{})
		why, err := f.order(noon, tt.v, tt.nodes)
		if got := len(disk.d.founders()); err != nil || got != tt.want || (why == "") != (got > 0) {
			t.Errorf("%s: %d founders, want %d: %s %v", name, got, tt.want, why, err)
		}
	}
}

func TestFounderChecksAnOrderAgainstItsOwnJoin(t *testing.T) {
	founders := []Founder{testFounder("a"), testFounder("b")}
	m := Message{Kind: msgPromise, From: "a", Proposer: "a", Target: "b", ClusterID: "X", Founders: founders}
	named := gossip.JoinList{Given: true, Nodes: []gossip.Sighting{testPeer("a", 0)}}
	for _, tt := range []struct {
		join     gossip.JoinList
		eligible bool
		want     string
	}{
		{named, true, ansGranted},
		{named, false, ansRefused},
		{gossip.JoinList{}, true, ansRefused},
		{gossip.JoinList{Given: true, Nodes: []gossip.Sighting{testPeer("y", 0), testPeer("z", 0)}}, true, ansRefused},
	} {
		f, _ := testMachine("b", 0, &durable{})
		f.eligible = tt.eligible
		if a, err := f.handle(m, view{join: tt.join}); err != nil || a.Kind != tt.want {
			t.Errorf("%+v: %+v, %v", tt, a, err)
		}
	}
}

// Invariant (one formation): the signs of a cluster stop a proposal and a promise, whoever has given the order.
func TestAllOrdersMeetTheSameObjections(t *testing.T) {
	member := testPeer("m", 0)
	member.ClusterID = "old"
	for name, tt := range map[string]struct {
		earlier view
		change  func(*view)
		forms   bool
	}{
		"no sign":       {change: func(*view) {}, forms: true},
		"a member runs": {change: func(v *view) { v.peers = append(v.peers, member) }},
		"a member has stopped": {
			earlier: view{join: gossip.JoinList{Nodes: []gossip.Sighting{member}}}, change: func(*view) {},
		},
		"an address is untried": {change: func(v *view) { v.join.Untried = true }},
		"a reserved address":    {change: func(v *view) { v.reservedBy = "old" }},
	} {
		for expect := range 3 {
			start := func(id, other string) (*machine, view) {
				f, _ := testMachine(id, expect, &durable{})
				f.remember(tt.earlier)
				peers := []gossip.Sighting{testPeer(other, expect)}
				v := view{peers: peers, join: gossip.JoinList{Given: true, Nodes: peers}}
				tt.change(&v)
				return f, v
			}
			a, v := start("a", "b")
			var err error
			if expect == 0 {
				_, err = a.order(noon, v, 0)
			} else {
				err = errors.Join(a.orderItself(noon, v), a.orderItself(noon.Add(settleFor), v))
			}
			if proposed := a.ledger.load().Promise != nil; err != nil || proposed != tt.forms {
				t.Errorf("%s, bootstrap-expect %d: proposed: %t, %v", name, expect, proposed, err)
			}
			b, v := start("b", "a")
			m := Message{Kind: msgPromise, From: "a", Proposer: "a", Target: "b", ClusterID: "X"}
			m.Founders = []Founder{a.self, b.self}
			if got, err := b.handle(m, v); err != nil || (got.Kind == ansGranted) != (tt.forms && expect != 1) {
				t.Errorf("%s, bootstrap-expect %d: the response is %+v, %v", name, expect, got, err)
			}
		}
	}
}
