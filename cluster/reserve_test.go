package cluster

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/faultnet"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

func foundsAlone(c *Config) { c.BootstrapExpect, c.FixedAddr = 1, true }

// loseFounder makes a cluster whose first node formed it alone, and stops that node. The other one leads.
func loseFounder(t *testing.T) (lost, member *testNode) {
	t.Helper()
	r := newFakeRaft()
	lost = form(t, r, 1, foundsAlone)[0]
	member = startNode(t, r, "n2", joining(lost))
	awaitMember(t, member)
	eventually(t, "the member sees the founder", func() bool { return sees(member, lost) })
	if err := lost.fake.AddVoter(t.Context(), member.id(), member.cfg.RaftAddr); err != nil {
		t.Fatal(err)
	}
	lost.crash(t)
	r.with(func() { r.leader, r.term = member.id(), r.term+1 })
	return lost, member
}

func reservationBy(n *testNode, hasLeader bool) reservation {
	return reservation{ClusterID: "old", ClusterName: n.cfg.ClusterName, ServerID: "lost", Name: "n1", From: "n2", HasLeader: hasLeader}
}

func TestFounderWithoutDataServesNoSecondCluster(t *testing.T) {
	t.Parallel()
	lost, member := loseFounder(t)
	again := startNode(t, lost.fake.r.another(), "n1", func(c *Config) {
		foundsAlone(c)
		c.RaftAddr = lost.cfg.RaftAddr
	})
	// On a busy machine the reservation may come late.
	eventually(t, "the node finds its cluster, or serves nobody", func() bool { return sees(again, member) || again.Displaced() != "" })
	if again.Ready()[0].OK {
		t.Error("the node is ready")
	}
}

func TestOnlyVacantAddressesAreDialedOften(t *testing.T) {
	for err, want := range map[error]bool{
		&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}: true,
		&net.OpError{Op: "dial", Err: &net.DNSError{}}:      false,
		peer.ErrOtherSecret: false,
	} {
		if got := isVacant(err); got != want {
			t.Errorf("%v: got %v", err, got)
		}
	}
}

func TestReservedAddressPreventsFormation(t *testing.T) {
	t.Parallel()
	n := startNode(t, newFakeRaft(), "n1", nil)
	n.form.mu.Lock()
	n.form.machine.expect = 1
	n.form.machine.eligible, n.form.machine.nextTry = true, time.Now().Add(time.Hour)
	n.form.mu.Unlock()
	r := reservationBy(n, false)
	n.form.yield(&r)
	n.form.mu.Lock()
	_, err := n.form.machine.tick(time.Now().Add(2*time.Hour), view{})
	n.form.mu.Unlock()
	if err != nil || n.ClusterID() != "" || !detailHas(n, false, "the address of n1") {
		t.Errorf("cluster %q, %+v, %v", n.ClusterID(), n.Ready(), err)
	}
}

func TestEmptiedFounderLearnsOfItsClusterWithoutGossip(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	lost := nodes[2]
	eventually(t, "gossip sees the founder", func() bool {
		_, seen := nodes[0].gossip.peer(lost.cfg.ServerID)
		return seen
	})
	if !nodes[0].needsReservation(lost.cfg.ServerID) {
		t.Error("the address is reserved only once gossip has noticed the loss")
	}
	lost.crash(t)
	emptied := startNode(t, r.another(), lost.cfg.Name, func(c *Config) {
		c.RaftAddr, c.FixedAddr = lost.cfg.RaftAddr, true
		c.BootstrapExpect = 3
	})
	eventually(t, "it knows of a member", func() bool { return emptied.form.view().reserver != "" })
}

func TestLateReservationStopsOnlyAClusterOfOne(t *testing.T) {
	t.Parallel()
	displaces := func(n *testNode, r reservation) bool {
		t.Helper()
		if _, err := n.onReserve(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		return strings.Contains(n.Displaced(), "move its data directory away") && !n.Ready()[0].OK
	}
	young := form(t, newFakeRaft(), 1, foundsAlone)[0]
	otherName := reservationBy(young, true)
	otherName.ClusterName = "other"
	if displaces(young, otherName) || !displaces(young, reservationBy(young, true)) {
		t.Error("a node must yield to a cluster of its name, and to no other")
	}
	young.stop(t)
	old := restart(t, young, young.dir, foundsAlone)
	if displaces(old, reservationBy(old, false)) || !displaces(old, reservationBy(old, true)) {
		t.Error("an older cluster must yield to one with a leader, and to no other")
	}
	old.lateReservation.Store(&reservation{arrived: time.Now().Add(-2 * reservedFor)})
	awaitMember(t, startNode(t, old.fake.r, "n2", joining(old)))
	if displaces(old, reservationBy(old, true)) || !old.Ready()[0].OK {
		t.Errorf("a cluster of two does not serve: %+v", old.Ready())
	}
}

func TestReservationOfAnotherTokenIsIgnored(t *testing.T) {
	t.Parallel()
	n := form(t, newFakeRaft(), 1, foundsAlone, withToken("staging"))[0]
	for _, token := range []string{"production", "staging"} {
		r := reservationBy(n, true)
		r.ClusterID = newClusterID(hashToken(token))
		if _, err := n.onReserve(t.Context(), r); err != nil || (n.Displaced() != "") != (token == "staging") {
			t.Errorf("after a reservation of %s: %q, %v", token, n.Displaced(), err)
		}
	}
}

func TestClusterOlderThanTheAbsenceKeepsServing(t *testing.T) {
	t.Parallel()
	first := form(t, newFakeRaft(), 1, foundsAlone)[0]
	first.stop(t)
	n := restart(t, first, first.dir, foundsAlone, func(c *Config) { c.Created = time.Now().Add(-time.Hour) })
	for absent, want := range map[time.Duration]bool{
		time.Minute: false, time.Hour - time.Second: true, 2 * time.Hour: true, 0: true,
	} {
		n.lateReservation.Store(nil)
		r := reservationBy(n, true)
		r.AbsentFor = absent
		if _, err := n.onReserve(t.Context(), r); err != nil || (n.Displaced() != "") != want {
			t.Errorf("the member is absent for %v: %q, %v", absent, n.Displaced(), err)
		}
	}
}

func TestMembersTellSinceWhenAServerIsAbsent(t *testing.T) {
	t.Parallel()
	lost, member := loseFounder(t)
	eventually(t, "gossip loses the founder", func() bool { return !sees(member, lost) })
	other := startNode(t, lost.fake.r.another(), "other", func(c *Config) {
		foundsAlone(c)
		c.RaftAddr = lost.cfg.RaftAddr
	})
	eventually(t, "a reservation says how long the founder is absent", func() bool {
		other.form.mu.Lock()
		defer other.form.mu.Unlock()
		r := cmp.Or(other.form.reserved, other.lateReservation.Load())
		return r != nil && r.AbsentFor > 0
	})
}

// A stopped container drops packets. Its first dial then waits longer than the founder does.
func TestAddressThatDropsPacketsIsDialedAgain(t *testing.T) {
	t.Parallel()
	_, member := loseFounder(t)
	dials := make(chan context.Context)
	c := &Cluster{cfg: member.Cluster.cfg, state: member.state, gossip: member.gossip}
	drop := func(ctx context.Context, _, _ string) (net.Conn, error) {
		select {
		case dials <- ctx:
		case <-ctx.Done():
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	c.cfg.Port = peer.Open(peer.Config{ServerID: member.id(), Dial: drop})
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { c.runReservations(ctx) })
	last := <-dials
	eventually(t, "a dial starts while an earlier one waits", func() bool {
		earlier := last
		last = <-dials
		return earlier.Err() == nil
	})
}

func TestNodeAtReservedAddressRejoinsOnlyAsTheMemberOfItsName(t *testing.T) {
	t.Parallel()
	var asked []string
	n := form(t, newFakeRaft(), 1, foundsAlone, func(c *Config) {
		c.Rejoin = func(clusterID string) { asked = append(asked, clusterID) }
	})[0]
	for _, r := range []reservation{
		{ClusterID: "no leader", Name: "n1"},
		{ClusterID: "other name", Name: "n3", HasLeader: true},
		{ClusterID: "earlier", Name: "n1", HasLeader: true},
	} {
		n.form.yield(&r)
	}
	if !slices.Equal(asked, []string{"earlier"}) {
		t.Errorf("the node would rejoin %q", asked)
	}
}

func TestRejoiningNodeFindsItsClusterByAReservation(t *testing.T) {
	t.Parallel()
	n := startNode(t, newFakeRaft(), "n1", nil)
	r := reservationBy(n, true)
	r.Seeds = []string{faultnet.DeadAddr(t)}
	if err := n.state.SetClusterID(r.ClusterID); err != nil {
		t.Fatal(err)
	}
	if _, err := n.onReserve(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	if tried := n.gossip.missing(); !slices.Equal(tried, r.Seeds) {
		t.Errorf("the node tries %q", tried)
	}
}

// After the removal nobody reserves the address, so a successor without a cluster could still form its own.
func TestSuccessorAdoptsTheClusterBeforeTheLostServerIsRemoved(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	lost := follower(t, nodes)
	lost.stop(t)
	successor := startNode(t, r, lost.cfg.Name, joining(leaderOf(t, nodes)))
	check := func(rec kv.MemberRecord) {
		if rec.Removed && successor.ClusterID() == "" {
			t.Error("the lost server is removed while its successor has no cluster")
		}
	}
	r.recording.Store(&check)
	r.cut(lost.id())
	awaitMember(t, successor)
}
