package cluster

import (
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/faultnet"
)

// neverSuspect disables gossip's failure detection, so that only the check of a move can change an address.
func neverSuspect(c *Config) { c.Timing.Probe = time.Hour }

// restart starts the server of n again from the directory dir, on new addresses.
func restart(t *testing.T, n *testNode, dir string, changes ...func(*Config)) *testNode {
	t.Helper()
	return startNodeIn(t, dir, n.fake.r, n.cfg.Name, func(c *Config) {
		c.ServerID = n.id()
		neverSuspect(c)
		for _, change := range changes {
			change(c)
		}
	})
}

// sees reports whether the gossip of n has the server of other at the addresses of other.
func sees(n, other *testNode) bool {
	p, ok := n.gossip.peer(other.id())
	return ok && p.GossipAddr == other.GossipAddr() && p.RaftAddr == other.cfg.RaftAddr
}

func TestCrashedNodesAreFoundAtNewAddresses(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3, neverSuspect)
	for i := 1; i < len(nodes); i++ {
		nodes[i].crash(t)
	}
	for i := 1; i < len(nodes); i++ {
		nodes[i] = restart(t, nodes[i], nodes[i].dir, joining(nodes[0]))
	}
	eventually(t, "all nodes see each other at their new addresses", func() bool {
		return !slices.ContainsFunc(nodes, func(n *testNode) bool {
			return slices.ContainsFunc(nodes, func(other *testNode) bool { return n != other && !sees(n, other) })
		})
	})
	// memberlist must have taken the address too, or it would ignore the node's later messages.
	nodes[1].AnnounceTokens()
	eventually(t, "a change of the metadata arrives", nodes[0].TokensAnnounced)
}

// Invariant (one identity, one log): a copy of a running server does not take its place.
func TestCopyOfRunningServerIsRefused(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 2, neverSuspect)
	witness, original := nodes[0], nodes[1]
	eventually(t, "the original is seen", func() bool { return sees(witness, original) })
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(original.dir)); err != nil {
		t.Fatal(err)
	}
	twin := restart(t, original, dir, joining(witness))
	for _, n := range []*testNode{witness, twin} {
		eventually(t, "the copy is reported", func() bool { return strings.Contains(n.log.String(), "two processes run as the same server") })
	}
	if addr, _ := witness.Resolve(original.id()); addr != original.cfg.RaftAddr || !sees(witness, original) {
		t.Errorf("the server is at %s, want %s", addr, original.cfg.RaftAddr)
	}
}

// A node that lags chooses between two processes by an outdated configuration, and must choose again later.
func TestGossipFollowsTheConfigurationBetweenTwoProcesses(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	quiet := func(c *Config) {
		neverSuspect(c)
		c.Timing.PushPull = time.Hour
	}
	nodes := form(t, r, 2, quiet)
	witness, original := nodes[0], nodes[1]
	eventually(t, "the original is seen", func() bool { return sees(witness, original) })
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(original.dir)); err != nil {
		t.Fatal(err)
	}
	twin := restart(t, original, dir, joining(witness), quiet)
	eventually(t, "the copy is reported", func() bool {
		return strings.Contains(witness.log.String(), "two processes run as the same server")
	})
	for _, listed := range []*testNode{twin, original} {
		r.with(func() { r.servers[r.find(listed.id())].Addr = listed.cfg.RaftAddr })
		eventually(t, "gossip has "+listed.cfg.RaftAddr, func() bool { return sees(witness, listed) })
	}
}

func TestCloneNamesTheOriginal(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	original := form(t, r, 2, neverSuspect)[1]
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(original.dir)); err != nil {
		t.Fatal(err)
	}
	r.with(func() { r.leader = "" }) // no leader talks to a clone
	clone := restart(t, original, dir)
	says := func(text string) bool {
		why, _ := clone.WhyNoLeader()
		return strings.Contains(why, text)
	}
	eventually(t, "the clone names the original", func() bool { return says("clone") && says(original.cfg.RaftAddr) })
	original.stop(t)
	eventually(t, "the only process is no clone", func() bool { return !says("clone") })
}

func TestNodeDoesNotStartBesideUnreadableClones(t *testing.T) {
	t.Parallel()
	n := form(t, newFakeRaft(), 2, neverSuspect)[1]
	n.stop(t)
	err := os.WriteFile(n.clonesPath(), []byte(`{"listed":`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	_, err = Open(t.Context(), n.cfg)
	if err == nil || !strings.Contains(err.Error(), clonesFile) {
		t.Fatalf("the start: %v", err)
	}
}

func TestSwappedAddressesReachTheConfiguration(t *testing.T) {
	for _, ring := range [][]string{{"b", "c"}, {"a", "b", "c"}} {
		w := testWorld("a", "b", "c")
		for i, id := range ring {
			p := w.peers[id]
			p.RaftAddr = ring[(i+1)%len(ring)] + ":7000"
			w.peers[id] = p
		}
		for range len(ring) + 1 {
			steps := w.plan()
			if len(steps) != 1 || steps[0].kind != stepAddress {
				t.Fatalf("ring %v: the plan for %v is %q", ring, w.servers, show(steps))
			}
			moved := steps[0].server
			if other, used := w.usesAddr(moved.Addr, moved.ID); used {
				t.Fatalf("ring %v: %s gets the address of %s", ring, moved.ID, other.ID)
			}
			w.servers[moved.ID[0]-'a'] = moved
		}
		for _, s := range w.servers {
			if want := w.peers[s.ID].RaftAddr; s.Addr != want {
				t.Errorf("ring %v: %s is at %s, want %s", ring, s.ID, s.Addr, want)
			}
		}
	}
}

// A paused process responds to nothing, but its kernel accepts connections. It will run again, so a copy must not take its place.
func TestPausedServerHasNotLeft(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	n := startNode(t, r, "n1", func(c *Config) {
		neverSuspect(c)
		c.Timing.Call = 100 * time.Millisecond
	})
	raft, err := r.net.Listen("n2", "n2.raft:0")
	if err != nil {
		t.Fatal(err)
	}
	defer raft.Close()
	paused, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer paused.Close()
	for addr, want := range map[string]bool{paused.Addr().String(): false, faultnet.DeadAddr(t): true} {
		if left := n.gossip.hasLeft(t.Context(), move{server: "n2", from: place{addr, "n2.raft:0"}}); left != want {
			t.Errorf("the server has left %s: %t, want %t", addr, left, want)
		}
	}
}
