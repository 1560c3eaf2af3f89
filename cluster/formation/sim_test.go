package formation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/test/long"
)

var errCrash = errors.New("the process died")

// simDisk is a node's cluster.json in memory. If armed is set, the node crashes at the next
// write, either before it or directly after it.
type simDisk struct {
	d     *durable
	armed int // 0: no crash, 1: before the write, 2: after it
}

func (d *durable) clone() *durable {
	n := *d
	n.Founders, n.Seeds = slices.Clone(d.Founders), slices.Clone(d.Seeds)
	if d.Promise != nil {
		p := *d.Promise
		p.Founders = slices.Clone(p.Founders)
		n.Promise = &p
	}
	return &n
}

func (s *simDisk) load() *durable { return s.d }

func (s *simDisk) update(fn func(*durable)) error {
	next := s.d.clone()
	fn(next)
	arm := s.armed
	s.armed = 0
	if arm == 1 {
		return errCrash
	}
	s.d = next
	if arm == 2 {
		return errCrash
	}
	return nil
}

type simNode struct {
	self    Founder
	expect  int
	listed  []roster.ListedMember // empty without a list
	disk    *simDisk
	machine *machine // nil while the node is down
	started string   // the configuration with which its Raft was bootstrapped
	copied  bool     // it runs on the copy of a disk, at an address that no join has
}

// letter is a message or a response in flight.
type letter struct {
	m        Message
	response *Response
}

// sim runs several nodes with network partitions, crashes, and lost, retried and late messages.
type sim struct {
	t      *testing.T
	seed   uint64
	rng    *rand.Rand
	nodes  map[string]*simNode
	ids    []string
	side   map[string]int // network partition: only nodes of the same side reach each other
	mail   []letter
	now    time.Time
	made   int
	stale  map[string]gossip.Sighting // the last gossip about each node
	formed map[string][]Founder       // distinct configurations with which any Raft was bootstrapped
}

func emptySim(t *testing.T, seed uint64) *sim {
	return &sim{
		t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 28)), nodes: map[string]*simNode{}, side: map[string]int{},
		now: time.Unix(0, 0), stale: map[string]gossip.Sighting{}, formed: map[string][]Founder{},
	}
}

func newSim(t *testing.T, seed uint64) *sim {
	s := emptySim(t, seed)
	expect := 2 + s.rng.IntN(3)
	// Fewer than 2N nodes, because 2N nodes may form two separate clusters of N.
	for range expect + s.rng.IntN(expect) {
		s.add(expect, nil)
	}
	return s
}

// newListedSim returns at least a majority of the nodes of a list. With rival, each of them may have a longer list instead, whose
// further nodes run too.
func newListedSim(t *testing.T, seed uint64, rival bool) *sim {
	s := emptySim(t, seed)
	size := 2 + s.rng.IntN(4)
	var list []roster.ListedMember
	for i := range size + 2 {
		list = append(list, roster.ListedMember{Name: fmt.Sprintf("n%d", i), PeerURLs: []string{fmt.Sprintf("http://r%d", i)}})
	}
	running := quorum(size) + s.rng.IntN(size-quorum(size)+1)
	if rival {
		running = len(list)
	}
	for i := range running {
		if rival && (i >= size || s.rng.IntN(3) == 0) {
			s.add(len(list), list)
		} else {
			s.add(size, list[:size])
		}
	}
	return s
}

func (s *sim) add(expect int, listed []roster.ListedMember) {
	i := len(s.ids)
	self := Founder{
		ID: fmt.Sprintf("server-%d", i), Name: fmt.Sprintf("n%d", i), RaftAddr: fmt.Sprintf("r%d", i),
		HTTPAddr: fmt.Sprintf("h%d", i),
	}
	n := &simNode{self: self, expect: expect, listed: listed, disk: &simDisk{d: &durable{}}}
	s.nodes[self.ID], s.ids = n, append(s.ids, self.ID)
	s.start(n)
	s.gossip(n)
}

func (s *sim) start(n *simNode) {
	n.machine = &machine{
		self: n.self, expect: n.expect, listed: n.listed, eligible: true,
		ledger: n.disk, rng: s.rng,
		newID: func() string { s.made++; return fmt.Sprintf("cluster-%d", s.made) },
	}
}

// gossip updates the gossip about a node.
func (s *sim) gossip(n *simNode) {
	d := n.disk.d
	s.stale[n.self.ID] = gossip.Sighting{ServerID: n.self.ID, Meta: gossip.Meta{
		Name: n.self.Name, RaftAddr: n.self.RaftAddr, HTTPAddr: n.self.HTTPAddr, Expect: n.expect, ClusterID: d.ClusterID, Promised: d.Promise != nil,
	}}
}

// view returns the gossip that a node sees: possibly outdated, and about a random selection of
// the nodes on its side.
func (s *sim) view(n *simNode, noise int) view {
	var v view
	for _, id := range s.ids {
		if id != n.self.ID && s.side[id] == s.side[n.self.ID] && (noise == 0 || s.rng.IntN(noise) > 0) {
			v.peers = append(v.peers, s.stale[id])
		}
	}
	v.join.Given = true
	for _, id := range s.ids {
		i := slices.IndexFunc(v.peers, func(p gossip.Sighting) bool { return p.ServerID == id })
		switch {
		case id == n.self.ID || s.nodes[id].copied:
		case i < 0:
			v.join.Absent = append(v.join.Absent, id)
		default:
			v.join.Nodes = append(v.join.Nodes, v.peers[i])
		}
	}
	return v
}

// after handles the result of a machine's step. It stops the node after a crash and otherwise
// sends the messages. It returns false after a crash.
func (s *sim) after(n *simNode, out []Message, err error) bool {
	if err != nil {
		if !errors.Is(err, errCrash) {
			s.t.Fatalf("seed %d: %v", s.seed, err)
		}
		n.machine = nil
		return false
	}
	for _, m := range out {
		s.mail = append(s.mail, letter{m: m})
	}
	s.bootstrap(n)
	return true
}

// bootstrap does what Formation.startRaft does.
func (s *sim) bootstrap(n *simNode) {
	d := n.disk.d
	if d.ClusterID == "" || d.Started || len(d.Founders) == 0 {
		return
	}
	ids := make([]string, len(d.Founders))
	for i, f := range d.Founders {
		ids[i] = f.ID
	}
	n.started = d.ClusterID + " of " + strings.Join(ids, " ")
	s.formed[n.started] = d.Founders
	least := n.expect
	if n.listed != nil {
		least = quorum(n.expect)
	}
	if len(ids) < least || n.expect > 0 && len(ids) > n.expect || !slices.Contains(ids, n.self.ID) {
		s.t.Fatalf("seed %d: %s started Raft with %s, expecting %d founders", s.seed, n.self.ID, n.started, n.expect)
	}
	for other, founders := range s.formed {
		sameList := slices.ContainsFunc(founders, func(f Founder) bool { return s.nodes[f.ID].expect == n.expect })
		if other != n.started && sameList {
			s.t.Fatalf("seed %d: formation split: %v", s.seed, s.formed)
		}
	}
	next := d.clone()
	next.Started = true
	n.disk.d = next
}

func (s *sim) deliver(l letter) {
	from, to := l.m.From, l.m.Target
	if l.response != nil {
		from, to = to, from
	}
	n := s.nodes[to]
	if n.machine == nil || s.side[from] != s.side[to] {
		return
	}
	if l.response != nil {
		out, err := n.machine.onResponse(l.m, *l.response)
		s.after(n, out, err)
		return
	}
	a, err := n.machine.handle(l.m, s.view(n, 4))
	if s.after(n, nil, err) {
		s.mail = append(s.mail, letter{m: l.m, response: &a})
	}
}

func (s *sim) step() {
	n := s.nodes[s.ids[s.rng.IntN(len(s.ids))]]
	switch p := s.rng.IntN(100); {
	case p < 35:
		s.now = s.now.Add(time.Duration(s.rng.Int64N(int64(400 * time.Millisecond))))
		if n.machine != nil {
			out, err := n.machine.tick(s.now, s.view(n, 6))
			s.after(n, out, err)
		}
	case p < 80 && len(s.mail) > 0:
		i := s.rng.IntN(len(s.mail))
		l := s.mail[i]
		if s.rng.IntN(10) > 0 { // otherwise the message arrives again later
			s.mail = slices.Delete(s.mail, i, i+1)
		}
		if s.rng.IntN(8) > 0 { // otherwise the message is lost
			s.deliver(l)
		}
	case p < 88:
		s.gossip(n)
	case p < 91:
		n.machine = nil
	case p < 93:
		n.disk.armed = 1 + s.rng.IntN(2)
	case p < 98:
		if n.machine == nil {
			s.start(n)
		}
	default: // a network partition into up to three sides
		sides := 1 + s.rng.IntN(3)
		for _, id := range s.ids {
			s.side[id] = s.rng.IntN(sides)
		}
	}
}

// heal ends all faults and runs until every founder has started Raft.
func (s *sim) heal() bool {
	clear(s.side)
	for _, n := range s.nodes {
		n.disk.armed = 0
		if n.machine == nil {
			s.start(n)
		}
	}
	for range 1200 {
		s.now = s.now.Add(100 * time.Millisecond)
		for _, id := range s.ids {
			n := s.nodes[id]
			s.gossip(n)
			out, err := n.machine.tick(s.now, s.view(n, 0))
			s.after(n, out, err)
		}
		for len(s.mail) > 0 {
			l := s.mail[0]
			s.mail = s.mail[1:]
			s.deliver(l)
		}
		started := 0
		for _, n := range s.nodes {
			if n.started != "" {
				started++
			}
		}
		for _, founders := range s.formed {
			if started == len(founders) {
				return true
			}
		}
	}
	return false
}

// Invariant (one formation): with any lost, late or retried messages, partitions and crashes, at
// most one configuration is ever started. After the faults end, exactly one is.
func TestFormationCannotSplit(t *testing.T) {
	base := long.Seed(t)
	const runs = 1500
	early := 0
	for i := range uint64(runs) {
		seed := base + i
		s := newSim(t, seed)
		for range 150 + s.rng.IntN(400) {
			s.step()
		}
		if len(s.formed) > 0 {
			early++
		}
		if !s.heal() {
			for _, id := range s.ids {
				t.Logf("%s: %+v", id, s.nodes[id].disk.d)
			}
			t.Fatalf("seed %d: nothing was formed after the faults ended", seed)
		}
	}
	t.Logf("seeds %d to %d: %d of %d formed while there were faults", base, base+runs-1, early, runs)
	if early < runs/20 || early == runs {
		t.Errorf("%d of %d formed while there were faults: the simulation tries too little", early, runs)
	}
}

// Invariant (one formation): nodes with the same list found at most one cluster, also beside nodes with another list. A majority
// of the list founds it after the faults end.
func TestListedFormationCannotSplit(t *testing.T) {
	base, partial := long.Seed(t), 0
	const runs = 600
	for i := range uint64(runs) {
		rival := i%3 == 0
		s := newListedSim(t, base+i, rival)
		for range 2 + s.rng.IntN(4) {
			for range s.rng.IntN(150) {
				s.step()
			}
			s.reviveMost()
			s.calm(listedGrace + time.Second) // within the partitions; a majority proposes only after a steady view
			s.exchange(s.rng.IntN(40))
		}
		for _, founders := range s.formed {
			if len(founders) < s.nodes[founders[0].ID].expect {
				partial++
			}
		}
		if !rival && !s.heal() {
			t.Fatalf("seed %d: nothing was formed after the faults ended", s.seed)
		}
	}
	t.Logf("seeds %d to %d: a mere majority formed %d clusters while there were faults", base, base+runs-1, partial)
	if partial < runs/20 {
		t.Errorf("a mere majority formed %d of %d clusters while there were faults: the simulation tries too little", partial, runs)
	}
}

// reviveMost starts most of the crashed nodes. The steps alone keep about half of all nodes down.
func (s *sim) reviveMost() {
	for _, id := range s.ids {
		if n := s.nodes[id]; n.machine == nil && s.rng.IntN(8) > 0 {
			s.start(n)
		}
	}
}

// exchange delivers up to n messages in random order, within the partitions. No time passes, so a proposal can get its
// responses before it expires. The following faults hit the proposals that remain in flight.
func (s *sim) exchange(n int) {
	for ; n > 0 && len(s.mail) > 0; n-- {
		i := s.rng.IntN(len(s.mail))
		l := s.mail[i]
		s.mail = slices.Delete(s.mail, i, i+1)
		s.deliver(l)
	}
}

// calm lets time pass for the running nodes, with steady views, and delivers no message.
func (s *sim) calm(d time.Duration) {
	for range 2 {
		for _, id := range s.ids {
			if n := s.nodes[id]; n.machine != nil {
				out, err := n.machine.tick(s.now, s.view(n, 0))
				s.after(n, out, err)
			}
		}
		s.now = s.now.Add(d)
	}
}
