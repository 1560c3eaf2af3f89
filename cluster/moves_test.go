package cluster

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"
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
	p, ok := n.gossip.Peer(other.id())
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

// A copy with the home of a running server does not take its place in gossip.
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
	restart(t, original, dir, joining(witness))
	eventually(t, "the copy is reported", func() bool { return strings.Contains(witness.log.String(), "same home") })
	if addr := witness.Target(original.id()).Addr; addr != original.cfg.RaftAddr || !sees(witness, original) {
		t.Errorf("the server is at %s, want %s", addr, original.cfg.RaftAddr)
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
