package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestThreeFormAndAFourthComesIn(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	r.with(func() {
		if len(r.boots) != 1 || len(r.servers) != 3 {
			t.Errorf("bootstrapped %v", r.boots)
		}
	})
	for _, n := range nodes {
		if n.ClusterID() == "" || n.ClusterID() != nodes[0].ClusterID() || !n.cfg.State.Started() {
			t.Errorf("%s belongs to %q", n.cfg.Name, n.ClusterID())
		}
	}
	n4 := startNode(t, r, "n4", joining(nodes[1]))
	eventually(t, "n4 is a voter and ready", func() bool { return isVoter(r, n4.id()) && n4.Ready()[0].OK })
	log := r.log()
	if i, j := slices.Index(log, "nonvoter "+n4.id()), slices.Index(log, "voter "+n4.id()); i < 0 || j < i {
		t.Errorf("changes: %v", log)
	}
	replica := startNode(t, r, "replica", func(c *Config) { c.Nonvoter = true; joining(n4)(c) })
	eventually(t, "the replica is added", func() bool { return replica.Ready()[0].OK })
	throughout(t, 400*time.Millisecond, "the replica is no voter", func() bool { return !isVoter(r, replica.id()) })

	l := leaderOf(t, nodes)
	eventually(t, "all five are alive for the leader", func() bool {
		ms := l.Members(t.Context())
		return len(ms) == 5 && !slices.ContainsFunc(ms, func(m kv.Member) bool { return m.State != kv.StateAlive || m.AppliedIndex != 990 || m.GossipAddr == "" })
	})
	for _, m := range l.Members(t.Context()) {
		if (m.Role == kv.RoleLeader) != (m.ID == l.cfg.Name) || m.LastContactMS < 0 || m.Version != "test" || m.Voter != (m.ID != "replica") {
			t.Errorf("member %+v", m)
		}
	}
	if got, ok := n4.Leader(); !ok || got != (kv.LeaderInfo{ServerID: l.id(), ID: l.cfg.Name, HTTPAddr: l.cfg.HTTPAddr}) {
		t.Errorf("n4 sees the leader %+v, %v", got, ok)
	}
}

func TestNewcomerWaitsUntilCaughtUp(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 1)
	var id string
	n2 := startNode(t, r, "n2", func(c *Config) {
		joining(nodes...)(c)
		id = c.ServerID
		r.with(func() { r.behind[id] = true })
	})
	eventually(t, "n2 is a nonvoter", func() bool { _, ok := r.row(id); return ok && n2.Ready()[0].OK })
	throughout(t, 400*time.Millisecond, "a lagging server has no vote", func() bool { return !isVoter(r, id) })
	short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := nodes[0].Promote(short, "n2"); !errors.Is(err, kv.ErrTimeout) {
		t.Errorf("promoting a lagging server: %v", err)
	}
	r.with(func() { delete(r.behind, id) })
	throughout(t, 400*time.Millisecond, "a lone second server has no vote by itself", func() bool { return !isVoter(r, id) })
	if m, err := nodes[0].Promote(t.Context(), "n2"); err != nil || !m.Voter {
		t.Errorf("promote: %+v, %v", m, err)
	}
}

// A server that has just died must not become a voter, because it would raise the quorum.
func TestSilentServerGetsNoVote(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 1)
	var id string
	n2 := startNode(t, r, "n2", func(c *Config) {
		joining(nodes...)(c)
		id = c.ServerID
	})
	eventually(t, "n2 is a nonvoter", func() bool { _, ok := r.row(id); return ok && n2.Ready()[0].OK })
	r.with(func() { r.silent[id] = time.Now() }) // recent, but before the decision
	if _, err := nodes[0].Promote(t.Context(), "n2"); err == nil || isVoter(r, id) {
		t.Errorf("a server that does not respond was promoted: %v", err)
	}
}

// A lone voter takes two newcomers or none. If one of them has just died, the other must not become the second voter of
// two.
func TestBothNewcomersMustRespond(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	patient := func(c *Config) { c.Timing.LiveWithin = time.Second }
	nodes := form(t, r, 1, patient)
	for _, name := range []string{"n2", "n3"} {
		nodes = append(nodes, startNode(t, r, name, func(c *Config) {
			patient(c)
			joining(nodes[0])(c)
			r.with(func() { r.behind[c.ServerID] = true })
		}))
	}
	eventually(t, "both are nonvoters", func() bool { return nodes[1].Ready()[0].OK && nodes[2].Ready()[0].OK })
	r.with(func() {
		clear(r.behind)
		r.silent[nodes[2].id()] = time.Now() // recent, but before the decision
	})
	throughout(t, 1500*time.Millisecond, "n2 has no vote", func() bool { return !isVoter(r, nodes[1].id()) })
	r.with(func() { clear(r.silent) })
	eventually(t, "both have votes", func() bool { return isVoter(r, nodes[1].id()) && isVoter(r, nodes[2].id()) })
}

// Once a node has adopted the cluster, it becomes a member also if the request to add it fails. So the failure must not
// be reported as not applied.
func TestOutcomeOfAnInterruptedJoin(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	l := form(t, r, 1)[0]
	n2 := startNode(t, r, "n2", nil)
	lose := func(rec kv.MemberRecord) {
		if rec.ServerID == n2.id() {
			r.with(func() { r.leader = "" })
		}
	}
	r.recording.Store(&lose)
	spec := kv.MemberSpec{ID: "n2", RaftAddr: n2.cfg.RaftAddr, HTTPAddr: n2.cfg.HTTPAddr, Voter: true}
	if _, _, err := l.AddMember(t.Context(), spec); kv.AsError(err).Outcome != kv.OutcomeUnknown {
		t.Errorf("the leader lost its leadership while it added a node: %v", err)
	}
	r.recording.Store(nil)
	r.with(func() { r.leader = l.id() })
	eventually(t, "n2 is a member", func() bool { _, in := r.row(n2.id()); return in })
}

func TestForeignNodesAreRejected(t *testing.T) {
	t.Parallel()
	ra := newFakeRaft()
	rb := ra.another()
	a := form(t, ra, 1)[0]
	// Two clusters have the same name, and b has a's address in its join list.
	first := startNode(t, rb, "b", func(c *Config) { c.BootstrapExpect = 1 })
	eventually(t, "b formed its own", func() bool { return first.Ready()[0].OK && first.cfg.State.Started() })
	// After a restart b announces its own cluster id from its first message on. Without the id a
	// would try to add it as a new server.
	first.stop(t)
	b := startNodeIn(t, first.dir, rb, "b", func(c *Config) { c.ServerID = first.id(); joining(a)(c) })
	// c has another cluster name and the same join list.
	c := startNode(t, ra.another(), "c", func(c *Config) { c.ClusterName = "other"; joining(a)(c) })
	eventually(t, "the rejection is loud", func() bool {
		return strings.Contains(b.log.String(), "another cluster refused") || strings.Contains(a.log.String(), "refused")
	})
	eventually(t, "the other name is refused loudly", func() bool { return strings.Contains(a.log.String(), "unacceptable label") })
	throughout(t, 500*time.Millisecond, "outsiders don't see each other", func() bool {
		return len(a.gossip.alive()) == 0 && len(b.gossip.alive()) == 0 && len(c.gossip.alive()) == 0 && c.ClusterID() == ""
	})
	if a.ClusterID() == b.ClusterID() {
		t.Error("the clusters merged")
	}
	if !detailHas(c, false, "cluster-name") {
		t.Errorf("c says %+v", c.Ready())
	}

	// Calls between the clusters are refused too.
	err := b.call(t.Context(), a.at(), get(pathClock), &clockResponse{})
	if !errors.Is(err, kv.ErrConflict) {
		t.Errorf("a outsider was told the clock: %v", err)
	}
	if _, _, err := a.AddMember(t.Context(), kv.MemberSpec{ID: "b", RaftAddr: b.cfg.RaftAddr, HTTPAddr: b.cfg.HTTPAddr, Voter: true}); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("adding a member of another cluster: %v", err)
	}
	if _, _, err := a.AddMember(t.Context(), kv.MemberSpec{ID: "c", RaftAddr: c.cfg.RaftAddr, HTTPAddr: c.cfg.HTTPAddr, Voter: true}); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("adding a node of another cluster name: %v", err)
	}
	if b.ClusterID() == a.ClusterID() || c.ClusterID() != "" {
		t.Error("a refused node was adopted")
	}
}

func TestGossipKeyRotation(t *testing.T) {
	t.Parallel()
	k := func(b byte) []byte { return slices.Repeat([]byte{b}, 32) }
	r := newFakeRaft()
	keys := func(ks ...[]byte) func(*Config) { return func(c *Config) { c.GossipKeys = ks } }
	old := startNode(t, r, "old", keys(k(1)))
	both := startNode(t, r, "both", func(c *Config) { keys(k(1), k(2))(c); joining(old)(c) })
	next := startNode(t, r, "next", func(c *Config) { keys(k(2), k(1))(c); joining(both)(c) })
	sees := func(n *testNode, others ...*testNode) bool {
		for _, o := range others {
			if _, ok := n.gossip.peer(o.id()); !ok {
				return false
			}
		}
		return true
	}
	eventually(t, "the middle of a rotation talks to both ends", func() bool {
		return sees(old, both) && sees(both, old, next) && sees(next, both)
	})
	wrong := startNode(t, r, "wrong", func(c *Config) { keys(k(9))(c); joining(both)(c) })
	plain := startNode(t, r, "plain", joining(both))
	throughout(t, 500*time.Millisecond, "nobody without a key is seen", func() bool {
		return !sees(both, wrong) && !sees(both, plain) && len(wrong.gossip.alive()) == 0 && len(plain.gossip.alive()) == 0
	})
}

func TestTwoLiveNodesOfOneName(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	twin := startNode(t, r, "n2", joining(nodes...))
	eventually(t, "the newcomer says why it is refused", func() bool { return detailHas(twin, false, "is called n2") })
	l := leaderOf(t, nodes)
	eventually(t, "the leader warns", func() bool { return strings.Contains(l.log.String(), "new server refused") })
	throughout(t, 2*twin.cfg.ReplaceAfter, "it stays out", func() bool { _, in := r.row(twin.id()); return !in })
	if _, _, err := l.AddMember(t.Context(), kv.MemberSpec{ID: "n2", RaftAddr: twin.cfg.RaftAddr, HTTPAddr: twin.cfg.HTTPAddr, Voter: true}); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("adding it by hand: %v", err)
	}
}

// Invariant (a lost disk is a new server): a node that lost its data comes back by itself as a
// new server, and the old server is removed permanently.
func TestWipedNodeComesBackAsNewServer(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	lost := follower(t, nodes)
	lost.crash(t)
	r.cut(lost.id())
	since := time.Now()
	back := startNode(t, r, lost.cfg.Name, func(c *Config) {
		c.BootstrapExpect = 3
		joining(nodes...)(c)
		c.RaftAddr, c.GossipAddr = lost.cfg.RaftAddr, lost.GossipAddr()
	})
	eventually(t, "it waits and says so", func() bool { return detailHas(back, false, "replaced once") || back.Ready()[0].OK })
	eventually(t, "it is a voter again", func() bool { return isVoter(r, back.id()) && back.Ready()[0].OK })
	if d := time.Since(since); d < lost.cfg.ReplaceAfter {
		t.Errorf("replaced after %s, replace-after is %s", d, lost.cfg.ReplaceAfter)
	}
	log := r.log()
	i := slices.Index(log, "mark "+lost.id())
	if i < 0 || log[i+1] != "remove "+lost.id() || slices.Index(log, "nonvoter "+back.id()) < i {
		t.Errorf("changes: %v", log)
	}
	// The lost server starts again. The leader tells it that it was removed, and it stays removed.
	r.with(func() { delete(r.silent, lost.id()) })
	again := startNodeIn(t, lost.dir, r, lost.cfg.Name, func(c *Config) {
		c.ServerID = lost.id()
		joining(nodes...)(c)
	})
	eventually(t, "the lost one learns it", func() bool { return again.Removed() && detailHas(again, false, "was removed") })
	if _, in := r.row(lost.id()); in {
		t.Error("it came in again")
	}
}

func TestRemovedNodeLearnsItAndComesBackWhenAsked(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l, f := leaderOf(t, nodes), follower(t, nodes)
	if err := f.RemoveMember(t.Context(), f.cfg.Name, false); !errors.Is(err, kv.ErrNoLeader) || kv.AsError(err).Outcome != kv.OutcomeNotApplied {
		t.Errorf("removing through a follower: %v", err)
	}
	if err := l.RemoveMember(t.Context(), "nobody", false); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("removing nobody: %v", err)
	}
	if err := l.RemoveMember(t.Context(), f.cfg.Name, false); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{f.cfg.Name, f.id()} {
		if err := l.RemoveMember(t.Context(), id, false); err != nil {
			t.Errorf("removing %s again: %v", id, err)
		}
	}
	eventually(t, "it knows", func() bool { return f.Removed() && detailHas(f, false, "sett join --id "+f.cfg.Name) })
	throughout(t, 400*time.Millisecond, "it is not added again by itself", func() bool { _, in := r.row(f.id()); return !in })
	// The mark of the removal is durable.
	if st, err := OpenState(f.dir); err != nil || !st.Removed() {
		t.Errorf("on disk: %v, %v", st.Removed(), err)
	}
	spec := kv.MemberSpec{ID: f.cfg.Name, RaftAddr: f.cfg.RaftAddr, HTTPAddr: f.cfg.HTTPAddr, Voter: true}
	for _, first := range []bool{true, false} {
		m, added, err := l.AddMember(t.Context(), spec)
		if err != nil || m.ServerID != f.id() || added != first {
			t.Fatalf("adding it: %+v, added %v, %v; want %v", m, added, err, first)
		}
	}
	eventually(t, "it is a voter again", func() bool { return isVoter(r, f.id()) && !f.Removed() && f.Ready()[0].OK })
}

// A node that is added again may still ask about its removal. The response can be older than the new membership.
func TestNodeAddedAgainForgetsItsRemoval(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l, f := leaderOf(t, nodes), follower(t, nodes)
	if err := l.RemoveMember(t.Context(), f.cfg.Name, false); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it knows", f.Removed)
	ask := func(rec kv.MemberRecord) {
		if rec.ServerID == f.id() && !rec.Removed {
			_ = f.verifyRemoval(t.Context(), l.id())
		}
	}
	r.recording.Store(&ask)
	if _, _, err := l.AddMember(t.Context(), kv.MemberSpec{ID: f.cfg.Name, RaftAddr: f.cfg.RaftAddr, HTTPAddr: f.cfg.HTTPAddr, Voter: true}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it serves again", func() bool { return !f.Removed() && f.Ready()[0].OK })
}

// A node that is told of its removal asks the leader for confirmation.
func TestForgedRemovalIsIgnored(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	f := follower(t, nodes)
	if err := nodes[0].call(t.Context(), f.at(), post(pathRemoved, removedRequest{From: nodes[0].id()}), &empty{}); err != nil || f.Removed() {
		t.Errorf("%v, removed %v", err, f.Removed())
	}
}

func TestRemovedLeaderTransfersLeadershipFirst(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l := leaderOf(t, nodes)
	if err := l.RemoveMember(t.Context(), l.cfg.Name, false); !errors.Is(err, kv.ErrNoLeader) {
		t.Fatalf("a leader that removes itself: %v, want its successor to be asked", err)
	}
	if err := leaderOf(t, nodes).RemoveMember(t.Context(), l.cfg.Name, false); err != nil {
		t.Fatal(err)
	}
	log := r.log()
	if i, j := slices.Index(log, "transfer "), slices.Index(log, "remove "+l.id()); i < 0 || j < i {
		t.Errorf("changes: %v", log)
	}
	eventually(t, "it knows", l.Removed)
	if next := leaderOf(t, nodes); next == l {
		t.Error("it still leads")
	}
}

func TestDemotePromoteTransfer(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l, f := leaderOf(t, nodes), follower(t, nodes)
	if m, err := l.Demote(t.Context(), f.cfg.Name, false); err != nil || m.Voter {
		t.Fatalf("demote: %+v, %v", m, err)
	}
	throughout(t, 400*time.Millisecond, "the reconciler leaves it so", func() bool { return !isVoter(r, f.id()) })
	if _, err := l.Transfer(t.Context(), f.cfg.Name); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("transfer to a nonvoter: %v", err)
	}
	if m, err := l.Promote(t.Context(), f.cfg.Name); err != nil || !m.Voter {
		t.Fatalf("promote: %+v, %v", m, err)
	}
	if to, err := l.Transfer(t.Context(), f.cfg.Name); err != nil || to != f.cfg.Name {
		t.Fatalf("transfer: %q, %v", to, err)
	}
	if _, err := f.Demote(t.Context(), f.cfg.Name, false); !errors.Is(err, kv.ErrNoLeader) {
		t.Errorf("a leader that demotes itself: %v, want its successor to be asked", err)
	}
	if m, err := leaderOf(t, nodes).Demote(t.Context(), f.cfg.Name, false); err != nil || m.Voter || f.IsLeader() {
		t.Errorf("demoting the last leader: %+v, %v, leads %v", m, err, f.IsLeader())
	}
	if _, err := l.Promote(t.Context(), "nobody"); !errors.Is(err, kv.ErrNotFound) && !errors.Is(err, kv.ErrNoLeader) {
		t.Errorf("promoting nobody: %v", err)
	}
}

// A promotion that was reported as not applied must not happen later.
func TestFailedPromotionStaysUndone(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l := leaderOf(t, nodes)
	replica := startNode(t, r, "replica", func(c *Config) { c.Nonvoter = true; joining(l)(c) })
	eventually(t, "the replica is a member", func() bool { return replica.Ready()[0].OK })
	r.cut(replica.id())
	short, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := l.Promote(short, "replica"); kv.AsError(err).Outcome != kv.OutcomeNotApplied {
		t.Fatalf("a server that does not respond was promoted: %v", err)
	}
	r.with(func() { clear(r.silent) })
	throughout(t, 400*time.Millisecond, "the replica has no vote", func() bool { return !isVoter(r, replica.id()) })
	if m, err := l.Promote(t.Context(), "replica"); err != nil || !m.Voter {
		t.Errorf("promote: %+v, %v", m, err)
	}
	if rec, _ := l.fake.Record(replica.id()); rec.Nonvoter {
		t.Error("the record of the new voter says that it has no vote")
	}
}

// Another server can win the election that a transfer begins. Its name must not be the response to a transfer to a
// certain server.
func TestTransferReachesTheNamedServer(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l := leaderOf(t, nodes)
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *testNode) bool { return n == l })
	r.with(func() { r.nextLeader = others[1].id() })
	if to, err := l.Transfer(t.Context(), others[0].cfg.Name); !errors.Is(err, kv.ErrNoLeader) {
		t.Errorf("%q, %v; want the new leader to be asked", to, err)
	}
	r.with(func() { r.nextLeader = "" })
	if to, err := others[1].Transfer(t.Context(), others[0].cfg.Name); err != nil || to != others[0].cfg.Name {
		t.Errorf("asking the new leader: %q, %v", to, err)
	}
}

// Invariant (quorum guard): while one voter of three is down, the removal of another is refused
// unless forced.
func TestQuorumGuard(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l := leaderOf(t, nodes)
	var others []*testNode
	for _, n := range nodes {
		if n != l {
			others = append(others, n)
		}
	}
	r.cut(others[0].id())
	eventually(t, "the cut is noticed", func() bool {
		w, err := l.recon.world()
		return err == nil && !w.live(others[0].id())
	})
	if err := l.RemoveMember(t.Context(), others[1].cfg.Name, false); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("remove: %v", err)
	}
	if _, err := l.Demote(t.Context(), others[1].cfg.Name, false); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("demote: %v", err)
	}
	if len(l.Members(t.Context())) != 3 || !isVoter(r, others[1].id()) {
		t.Fatal("refused, and done")
	}
	if err := l.RemoveMember(t.Context(), others[1].cfg.Name, true); err != nil {
		t.Errorf("forced: %v", err)
	}
	if !strings.Contains(l.log.String(), "overridden by force") {
		t.Error("force was not logged")
	}
	if err := l.RemoveMember(t.Context(), others[0].cfg.Name, false); err != nil {
		t.Errorf("removing the lost one: %v", err)
	}
	if err := l.RemoveMember(t.Context(), l.cfg.Name, true); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("removing the last voter: %v", err)
	}
}

func TestNodeRestartsOnOtherAddresses(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	f := follower(t, nodes)
	f.crash(t)
	moved := startNodeIn(t, f.dir, r, f.cfg.Name, func(c *Config) {
		c.ServerID = f.id()
		joining(nodes...)(c)
	})
	if moved.cfg.RaftAddr == f.cfg.RaftAddr {
		t.Fatal("it did not move")
	}
	l := leaderOf(t, nodes)
	eventually(t, "the configuration follows", func() bool {
		s, ok := r.row(f.id())
		addr, resolved := l.Resolve(f.id())
		rec, _ := l.fake.Record(f.id())
		return ok && s.Voter && s.Addr == moved.cfg.RaftAddr && resolved && addr == s.Addr && rec.HTTPAddr == moved.cfg.HTTPAddr
	})
}

func TestAddMemberChecks(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 1)
	l := nodes[0]
	// n2 has neither join nor bootstrap-expect, so it waits for an administrator.
	n2 := startNode(t, r, "n2", nil)
	if !detailHas(n2, false, "sett join --id n2") {
		t.Errorf("a node that waits says %+v", n2.Ready())
	}
	good := kv.MemberSpec{ID: "n2", RaftAddr: n2.cfg.RaftAddr, HTTPAddr: n2.cfg.HTTPAddr}
	for name, change := range map[string]func(*kv.MemberSpec){
		"another id":             func(s *kv.MemberSpec) { s.ID = "n3" },
		"another node's address": func(s *kv.MemberSpec) { s.RaftAddr = l.cfg.RaftAddr },
		"nobody there":           func(s *kv.MemberSpec) { s.RaftAddr = "elsewhere:1" },
	} {
		spec := good
		change(&spec)
		if _, _, err := l.AddMember(t.Context(), spec); !errors.Is(err, kv.ErrConflict) || kv.AsError(err).Outcome != kv.OutcomeNotApplied {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, _, err := l.AddMember(t.Context(), kv.MemberSpec{ID: "n2"}); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("no addresses: %v", err)
	}
	if n2.ClusterID() != "" {
		t.Fatal("adopted by a refused request")
	}
	m, _, err := l.AddMember(t.Context(), good)
	if err != nil || m.Voter || m.ID != "n2" || m.ServerID != n2.id() {
		t.Fatalf("%+v, %v", m, err)
	}
	eventually(t, "it gossips with its new cluster", func() bool { return n2.Ready()[0].OK && len(n2.gossip.alive()) == 1 })
	throughout(t, 300*time.Millisecond, "it stays the nonvoter it was added as", func() bool { return !isVoter(r, n2.id()) })
}

// A node that can't be added must not cost the lost server of its name its place.
func TestRefusedSuccessorReplacesNobody(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l, lost := leaderOf(t, nodes), follower(t, nodes)
	r.cut(lost.id())
	lost.crash(t)
	foreign := startNode(t, r, lost.cfg.Name, func(c *Config) { c.ClusterName = "other" })
	dir := t.TempDir()
	state, err := OpenState(dir)
	if err == nil {
		err = state.update(func(d *durable) error {
			d.Promise = &promise{Proposer: "p", ClusterID: "another", Founders: []founder{{ID: "p", Name: "p"}}}
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	promised := startNodeIn(t, dir, r, lost.cfg.Name, nil)
	eventually(t, "the lost server can be replaced", func() bool {
		w, err := l.recon.world()
		if err != nil {
			return false
		}
		old, _ := w.server(lost.id())
		why, _ := w.replaceable(old)
		return why == ""
	})
	for what, n := range map[string]*testNode{"a node for another cluster": foreign, "a node that forms another cluster": promised} {
		spec := kv.MemberSpec{ID: lost.cfg.Name, RaftAddr: n.cfg.RaftAddr, HTTPAddr: n.cfg.HTTPAddr, Voter: true}
		if _, _, err := l.AddMember(t.Context(), spec); !errors.Is(err, kv.ErrConflict) || kv.AsError(err).Outcome != kv.OutcomeNotApplied {
			t.Errorf("%s: %v", what, err)
		}
		if !isVoter(r, lost.id()) {
			t.Errorf("%s: the lost server was removed", what)
		}
	}
}

func TestClocks(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	ahead := time.Hour
	nodes := make([]*testNode, 0, 3)
	for _, name := range []string{"n1", "n2", "n3"} {
		nodes = append(nodes, startNode(t, r, name, func(c *Config) {
			c.BootstrapExpect = 3
			joining(nodes...)(c)
			if name == "n3" {
				c.WallClock = func() time.Time { return time.Now().Add(ahead) }
			}
		}))
	}
	eventually(t, "formed", func() bool {
		return !slices.ContainsFunc(nodes, func(n *testNode) bool { return !n.Ready()[0].OK })
	})
	var clocks []time.Time
	var asked time.Time
	eventually(t, "all nodes respond within clockGrace", func() bool {
		asked = time.Now()
		clocks = nodes[0].Clocks(t.Context())
		return len(clocks) == 3
	})
	slices.SortFunc(clocks, time.Time.Compare)
	if clocks[1].Sub(asked) < -2*time.Second || time.Until(clocks[1]) > 2*time.Second || clocks[2].Sub(asked) < ahead-2*time.Second {
		t.Errorf("clocks %v", clocks)
	}
}

// Invariant (gossip informs): a member that gossip no longer sees, but that has Raft contact,
// keeps its place in the configuration.
func TestGossipDeathChangesNothing(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l, f := leaderOf(t, nodes), follower(t, nodes)
	before := len(r.log())
	f.stop(t)
	eventually(t, "gossip lost it", func() bool { _, ok := l.gossip.peer(f.id()); return !ok })
	throughout(t, 2*l.cfg.ReplaceAfter, "membership stays", func() bool { return len(r.log()) == before && isVoter(r, f.id()) })
	eventually(t, "it is suspect, and the others are alive", func() bool {
		return !slices.ContainsFunc(l.Members(t.Context()), func(m kv.Member) bool {
			return m.State != map[bool]string{true: kv.StateSuspect, false: kv.StateAlive}[m.ServerID == f.id()]
		})
	})
	r.cut(f.id())
	eventually(t, "it is gone for both", func() bool {
		return slices.ContainsFunc(l.Members(t.Context()), func(m kv.Member) bool { return m.ServerID == f.id() && m.State == kv.StateGone && m.ID == f.cfg.Name })
	})
	throughout(t, 2*l.cfg.ReplaceAfter, "membership stays", func() bool { return len(r.log()) == before })
}

// Invariant (quorum guard): a voter that has not responded since the administrator's request does
// not count as live, even if it responded just before.
func TestFreshlyDeadVoterIsNotLive(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l := leaderOf(t, nodes)
	var others []*testNode
	for _, n := range nodes {
		if n != l {
			others = append(others, n)
		}
	}
	r.with(func() { r.silent[others[0].id()] = time.Now() })
	if err := l.RemoveMember(t.Context(), others[1].cfg.Name, false); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("removing a live voter of three just after another died: %v", err)
	}
	if _, err := l.Demote(t.Context(), others[1].cfg.Name, false); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("demoting it: %v", err)
	}
	r.with(func() { delete(r.silent, others[0].id()) })
	if _, err := l.Demote(t.Context(), others[1].cfg.Name, false); err != nil {
		t.Errorf("with all of them live: %v", err)
	}
}

func TestRoomForGrowth(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l := leaderOf(t, nodes)
	room := func() bool {
		var all []ServerStatus
		eventually(t, "all nodes respond in time", func() bool {
			all = l.Statuses(t.Context())
			return !slices.ContainsFunc(all, func(s ServerStatus) bool { return !s.Answered })
		})
		return RoomForGrowth(all)
	}
	if !room() {
		t.Fatal("no free space while all three have some")
	}
	nodes[0].full.Store(true)
	if !room() {
		t.Error("no free space while two of three have some")
	}
	nodes[1].full.Store(true)
	if room() {
		t.Error("free space while two of three have none")
	}
	nodes[0].full.Store(false)
	nodes[1].full.Store(false)
	var others []string
	for _, n := range nodes {
		if n != l {
			others = append(others, n.cfg.Name)
		}
	}
	r.net.Isolate(l.cfg.Name, others...)
	if s := l.Statuses(t.Context()); !RoomForGrowth(s) || slices.ContainsFunc(s, func(s ServerStatus) bool { return s.Answered != (s.Name == l.cfg.Name) }) {
		t.Errorf("two that don't respond, and are in touch over Raft, count as full: %+v", s)
	}
	r.net.Heal()
}

// TestDeadServerIsRemovedByItself: four nodes are left with three voters, and then keep them.
func TestDeadServerIsRemovedByItself(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3, func(c *Config) { c.RemoveDeadAfter = 300 * time.Millisecond })
	n4 := startNode(t, r, "n4", joining(nodes[0]))
	eventually(t, "n4 is a voter", func() bool { return isVoter(r, n4.id()) })
	lose := func(n *testNode) {
		r.cut(n.id())
		n.crash(t)
	}
	lose(n4)
	eventually(t, "n4 is removed", func() bool { _, ok := r.row(n4.id()); return !ok })
	if rec, ok := leaderOf(t, nodes).cfg.Directory.Record(n4.id()); !ok || !rec.Removed {
		t.Errorf("the record of n4: %+v, %v", rec, ok)
	}
	next := follower(t, nodes)
	lose(next)
	throughout(t, time.Second, "three voters stay three", func() bool { return isVoter(r, next.id()) })
}
