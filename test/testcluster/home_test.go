package testcluster

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// startAndStop returns a stopped cluster that has the key "old", and the server ids of its nodes.
func startAndStop(t *testing.T, nodes int, setUp func(*Node)) (c *Cluster, servers []string) {
	t.Helper()
	c = StartWith(t, nodes, 1, setUp)
	put(t, c, c.Nodes[0], "old", "v")
	sameContent(t, c)
	for _, n := range c.Nodes {
		servers = append(servers, n.Running().ServerID())
		must(t, n.Stop())
	}
	return c, servers
}

// copyElsewhere returns nodes with copies of the disks of stopped ones, at other addresses. Their join has each other.
func copyElsewhere(t *testing.T, originals ...*Node) (copies []*Node) {
	t.Helper()
	gossip := procs.Addrs(t, len(originals))
	for i, o := range originals {
		n := &Node{ID: "copy-" + o.ID, cluster: o.cluster, cfg: o.cfg, log: &logBuffer{}, heartbeat: o.heartbeat}
		n.cfg.DataDir += "-copy"
		must(t, os.CopyFS(n.cfg.DataDir, os.DirFS(o.cfg.DataDir)))
		n.cfg.HTTPAddr, n.cfg.HTTPAdvertise = n.ID+":80", n.ID+":80"
		n.cfg.RaftAddr, n.cfg.RaftAdvertise = n.ID+":70", n.ID+":70"
		n.cfg.GossipAddr, n.cfg.GossipAdvertise, n.cfg.Join = gossip[i], gossip[i], gossip
		t.Cleanup(func() { must(t, n.Stop()) })
		copies = append(copies, n)
	}
	return copies
}

// awaitAway waits until a node that is starting says that it is away from its home, and why it waits.
func awaitAway(t *testing.T, n *Node, why string) {
	t.Helper()
	n.cluster.Await(30*time.Second, n.ID+" to be away from its home", func() error {
		if n.Running() != nil {
			t.Fatalf("%s runs Raft away from its home", n.ID)
		}
		ready := Request{Method: http.MethodGet, Path: "/readyz?verbose"}
		a, err := n.cluster.try(within(t, 5*time.Second), n, ready, http.StatusServiceUnavailable)
		if err == nil && (!a.Has("sett node move") || !a.Has(why)) {
			err = errors.New(a.String())
		}
		return err
	})
}

func startAll(t *testing.T, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		must(t, n.Start())
	}
}

// awaitVoters makes nodes the nodes of c, and waits until they vote, are ready and have the key "old".
func awaitVoters(t *testing.T, c *Cluster, nodes ...*Node) {
	t.Helper()
	c.Nodes = nodes
	c.AwaitReady(time.Minute)
	c.until(time.Minute, "all nodes to vote", func() bool {
		var voters int
		for _, s := range c.Leader().Running().Consensus().Configuration() {
			if s.Voter && slices.ContainsFunc(nodes, func(n *Node) bool { return n.Running().ServerID() == s.ID }) {
				voters++
			}
		}
		return voters == len(nodes)
	})
	if a := c.insist(nodes[0], Request{Method: http.MethodGet, Path: "/v1/kv/old"}); a.Status != http.StatusOK {
		t.Errorf("the key from before: %s", a)
	}
}

// Invariant (one identity, one log): copies of all disks start no Raft, so their originals serve whenever they return.
func TestCopiesLeaveTheClusterToTheirOriginals(t *testing.T) {
	t.Parallel()
	c, _ := startAndStop(t, 3, FastElections)
	copies := copyElsewhere(t, c.Nodes...)
	for _, n := range copies {
		n.cfg.ReplaceAfter = time.Hour
		beginStart(t, n)
	}
	for _, n := range copies {
		awaitAway(t, n, "its home is "+n.cfg.ID+":70")
	}
	startAll(t, c.Nodes...)
	put(t, c, c.Nodes[0], "new", "v")
	for _, n := range copies {
		awaitAway(t, n, "sees the original")
		wantMovedAside(t, n, 0)
	}
}

// A copy was started beside its original, and forgotten. The original is then down for longer than replace-after.
func TestForgottenCopyNeverReplacesItsOriginal(t *testing.T) {
	t.Parallel()
	c, servers := startAndStop(t, 3, FastElections)
	original := c.Nodes[0]
	forgotten := copyElsewhere(t, original)[0]
	forgotten.cfg.ReplaceAfter = time.Nanosecond
	startAll(t, c.Nodes...)
	c.AwaitReady(time.Minute)
	beginStart(t, forgotten)
	awaitAway(t, forgotten, "sees the original")
	must(t, original.Stop())
	awaitAway(t, forgotten, "never takes its place")
	wantMovedAside(t, forgotten, 0)
	must(t, original.Start())
	awaitVoters(t, c, c.Nodes...)
	if original.Running().ServerID() != servers[0] {
		t.Error("the original is a new server")
	}
}

// Two nodes move in turn, and become new servers. So their former disks are no majority.
func TestFormerDisksOfMovedNodesElectNoLeader(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c, servers := startAndStop(t, 3, FastElections)
	former, nodes := c.Nodes[:2], slices.Clone(c.Nodes)
	startAll(t, nodes...)
	for i, n := range former {
		awaitVoters(t, c, nodes...)
		must(t, n.Stop())
		nodes[i] = copyElsewhere(t, n)[0]
		nodes[i].cfg.Join = nil // it finds the members by its data
		must(t, nodes[i].StartWithin(within(t, time.Minute)))
		wantMovedAside(t, nodes[i], 1)
		if nodes[i].Running().ServerID() == servers[i] {
			t.Fatalf("%s has kept its server id", nodes[i].ID)
		}
	}
	awaitVoters(t, c, nodes...)
	put(t, c, nodes[0], "new", "v")
	for _, n := range nodes {
		must(t, n.Stop())
	}
	c.Nodes = former
	startAll(t, former...)
	for _, n := range former {
		c.must(n, Request{Method: http.MethodPut, Path: "/v1/kv/old?timeout=2s"}, http.StatusServiceUnavailable)
	}
}

func TestAllNodesMoveAtOnce(t *testing.T) {
	t.Parallel()
	for name, how := range map[string]struct{ named, upgraded bool }{
		"by the command": {}, "by their homes": {named: true}, "by homes that come with the upgrade": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, servers := startAndStop(t, 3, func(n *Node) {
				FastElections(n)
				if how.named {
					n.cfg.Home = n.ID + ".pods"
				}
			})
			moved := copyElsewhere(t, c.Nodes...)
			for _, n := range moved {
				if how.upgraded {
					must(t, os.Remove(filepath.Join(n.cfg.DataDir, "home.json")))
				}
				n.cfg.ReplaceAfter = time.Hour
				beginStart(t, n)
			}
			for _, n := range moved {
				if !how.named {
					awaitAway(t, n, "")
					must(t, node.ConfirmMove(n.cfg.DataDir))
				}
			}
			awaitVoters(t, c, moved...)
			for i, n := range moved {
				if n.Running().ServerID() != servers[i] {
					t.Errorf("%s is a new server", n.ID)
				}
			}
		})
	}
}

// A directory of 0.3.0 has no home yet. Its Raft configuration and its marks show that it is a copy.
func TestUpgradedDirectoryIsAtHomeUnlessItIsACopy(t *testing.T) {
	t.Parallel()
	c, servers := startAndStop(t, 3, FastElections)
	for _, n := range c.Nodes {
		must(t, os.Remove(filepath.Join(n.cfg.DataDir, "home.json")))
	}
	elsewhere, marked := copyElsewhere(t, c.Nodes[0])[0], c.Nodes[2]
	giveUp := beginStart(t, elsewhere)
	awaitAway(t, elsewhere, "its home is n1:70")
	if err := giveUp(); !errors.Is(err, context.Canceled) {
		t.Fatalf("the start of the copy: %v", err)
	}
	must(t, c.Nodes[0].Start())
	state, err := cluster.OpenState(marked.cfg.DataDir)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(marked.cfg.DataDir, "copy-of-"+state.ClusterID()), nil, 0o600))
	beginStart(t, marked)
	awaitAway(t, marked, "another process has run as the same server")
	must(t, c.Nodes[1].Start())
	awaitVoters(t, c, c.Nodes...)
	for i, n := range c.Nodes {
		if kept := n.Running().ServerID() == servers[i]; kept == (n == marked) {
			t.Errorf("%s has kept its server id: %t", n.ID, kept)
		}
	}
}

func TestOnlyVoterMovesWithoutACommand(t *testing.T) {
	t.Parallel()
	c, _ := startAndStop(t, 1, FastElections)
	voter := c.Nodes[0]
	alone := copyElsewhere(t, voter)[0]
	must(t, alone.StartWithin(within(t, time.Minute)))
	put(t, c, alone, "other", "database")
	must(t, alone.Stop(), os.RemoveAll(alone.cfg.DataDir))

	// A copy must not lead the read replica of its original, also while that is down.
	replica := addNode(t, c)
	replica.cfg.Nonvoter = true
	startAll(t, voter, replica)
	c.AwaitReady(time.Minute)
	must(t, voter.Stop())
	stale := copyElsewhere(t, voter)[0]
	must(t, voter.Start())
	c.AwaitReady(time.Minute)
	giveUp := beginStart(t, stale)
	awaitAway(t, stale, "sees the original")
	must(t, voter.Stop())
	awaitAway(t, stale, "never takes its place")
	if err := giveUp(); !errors.Is(err, context.Canceled) {
		t.Fatalf("the start of the copy: %v", err)
	}

	must(t, os.RemoveAll(stale.cfg.DataDir))
	moved := copyElsewhere(t, voter)[0]
	must(t, moved.StartWithin(within(t, time.Minute)))
	c.Nodes = []*Node{moved, replica}
	c.AwaitReady(time.Minute)
	put(t, c, replica, "new", "v")
}
