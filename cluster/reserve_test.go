package cluster

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/faultnet"
)

// loseFounder makes a cluster whose first node formed it alone, and stops that node. The other one leads.
func loseFounder(t *testing.T) (lost, member *testNode) {
	t.Helper()
	r := newFakeRaft()
	lost = form(t, r, 1)[0]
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

func reservationBy(n *testNode) formation.Reservation {
	return formation.Reservation{
		ClusterID: "old", ClusterName: n.cfg.ClusterName, ServerID: "lost", Name: "n1", From: "n2",
	}
}

func TestFounderWithoutDataFindsItsCluster(t *testing.T) {
	t.Parallel()
	lost, member := loseFounder(t)
	again := startNode(t, lost.fake.r.another(), "n1", func(c *Config) {
		c.BootstrapExpect, c.RaftAddr, c.ReserveWait = 1, lost.cfg.RaftAddr, time.Minute
	})
	eventually(t, "the node finds its cluster", func() bool { return sees(again, member) })
	if again.Ready()[0].OK {
		t.Error("the node is ready")
	}
}

// The founder's machine vanishes and ends no connection. Its name then leads to a new machine, at another IP address.
func TestMachineThatReplacesAVanishedOneGetsItsReservationInTime(t *testing.T) {
	t.Parallel()
	const reserveWait = 3 * time.Second // of a node beyond loopback
	_, member := loseFounder(t)
	for vanishes := time.Second; vanishes < 12*time.Second; vanishes += 150 * time.Millisecond {
		for _, gap := range []time.Duration{0, 1100 * time.Millisecond, 2100 * time.Millisecond} {
			synctest.Test(t, func(t *testing.T) {
				t.Cleanup(func() { <-time.After(time.Minute) }) // the servers and the last dials end by timers
				network := &testNet{Network: faultnet.New(1)}
				var machine atomic.Pointer[string] // to which the founder's name leads
				machine.Store(new("old"))
				reservedOld, reservedNew := awaitReservation(t, network, "old"), awaitReservation(t, network, "new")
				runReservationsOf(t, member, network, &machine)
				<-reservedOld
				wait.For(t.Context(), vanishes)
				network.Partition([]string{"old"}, []string{"member", "new"})
				wait.For(t.Context(), gap)
				machine.Store(new("new"))
				select {
				case <-reservedNew:
				case <-time.After(reserveWait):
					t.Fatalf("the machine has vanished after %v; a new one, %v later, forms a cluster", vanishes, gap)
				}
			})
		}
	}
}

// awaitReservation starts a machine whose address is its name. The channel is signaled at each call to it.
func awaitReservation(t *testing.T, network *testNet, name string) <-chan struct{} {
	t.Helper()
	called := make(chan struct{}, 1)
	port := network.open(t, name, peer.Config{
		ServerID: name, ClusterID: func() string { return "" }, Addr: name, Logger: slog.New(slog.DiscardHandler),
	})
	go port.ServeCalls(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		wait.Signal(called)
		_, _ = w.Write([]byte("{}"))
	}))
	return called
}

// runReservationsOf runs that loop of n in another network, with the timeouts of production. It dials only machine.
func runReservationsOf(t *testing.T, n *testNode, network *testNet, machine *atomic.Pointer[string]) {
	t.Helper()
	own, err := network.Listen("member", "member")
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{cfg: n.cfg, state: n.state, gossip: n.gossip}
	c.cfg.Timing = Timing{}
	c.cfg.defaults()
	c.cfg.Port = peer.Open(peer.Config{
		ServerID: n.id(), Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			return own.DialContext(ctx, "tcp", *machine.Load())
		},
	})
	var running sync.WaitGroup
	running.Go(func() { c.runReservations(t.Context()) })
	t.Cleanup(running.Wait)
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

func TestEmptiedFounderLearnsOfItsClusterWithoutGossip(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	lost := nodes[2]
	eventually(t, "gossip sees the founder", func() bool {
		_, seen := nodes[0].gossip.Peer(lost.cfg.ServerID)
		return seen
	})
	if !nodes[0].needsReservation(lost.cfg.ServerID) {
		t.Error("the address is reserved only once gossip has noticed the loss")
	}
	lost.crash(t)
	emptied := startNode(t, r.another(), lost.cfg.Name, func(c *Config) {
		c.RaftAddr, c.ReserveWait = lost.cfg.RaftAddr, time.Millisecond
		c.BootstrapExpect = 3
	})
	eventually(t, "it knows of a member", func() bool { return detailHas(emptied, false, "the address of a member") })
}

func TestRejoiningNodeFindsItsClusterByAReservation(t *testing.T) {
	t.Parallel()
	n := startNode(t, newFakeRaft(), "n1", nil)
	r := reservationBy(n)
	r.Seeds = []string{faultnet.DeadAddr(t)}
	if err := n.state.SetClusterID(r.ClusterID); err != nil {
		t.Fatal(err)
	}
	if _, err := n.onReserve(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the node tries the seed", func() bool { return n.gossip.JoinFailures() != "" })
	if tried := n.gossip.JoinFailures(); !strings.Contains(tried, r.Seeds[0]) || strings.Contains(tried, "), ") {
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
	check := func(rec roster.MemberRecord) {
		if rec.Removed && successor.ClusterID() == "" {
			t.Error("the lost server is removed while its successor has no cluster")
		}
	}
	r.recording.Store(&check)
	r.cut(lost.id())
	awaitMember(t, successor)
}
