package testcluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/internal/testing/procs"
	"github.com/settkv/sett/kv"
)

// cloned is a stopped cluster of three, and copies of the disks of its first two nodes at other addresses.
type cloned struct {
	*Cluster
	originals, copies []*Node
	third             *Node
}

// startCloned makes the copies. Their gossip finds the originals only if meet is set.
func startCloned(t *testing.T, meet bool) cloned {
	t.Helper()
	c := Start(t, 3, 1)
	put(t, c, c.Nodes[0], "old", "v")
	sameContent(t, c)
	for _, n := range c.Nodes {
		must(t, n.Stop())
	}
	s := cloned{Cluster: c, originals: c.Nodes[:2:2], third: c.Nodes[2]}
	gossip := procs.Addrs(t, 2)
	for i, original := range s.originals {
		n := &Node{ID: "copy-" + original.ID, cluster: c, cfg: original.cfg, log: &logBuffer{}, heartbeat: original.heartbeat}
		n.cfg.DataDir += "-copy"
		must(t, os.CopyFS(n.cfg.DataDir, os.DirFS(original.cfg.DataDir)))
		n.cfg.HTTPAddr, n.cfg.HTTPAdvertise = n.ID+":80", n.ID+":80"
		n.cfg.RaftAddr, n.cfg.RaftAdvertise = n.ID+":70", n.ID+":70"
		n.cfg.GossipAddr, n.cfg.GossipAdvertise = gossip[i], gossip[i]
		n.cfg.Join = gossip
		if meet {
			n.cfg.Join = slices.Concat(gossip, original.cfg.Join)
		}
		s.copies = append(s.copies, n)
	}
	c.Nodes = append(c.Nodes, s.copies...)
	return s
}

func (s cloned) start(nodes ...*Node) {
	s.t.Helper()
	for _, n := range nodes {
		must(s.t, n.Start())
	}
}

func (s cloned) stop(nodes ...*Node) {
	s.t.Helper()
	for _, n := range nodes {
		must(s.t, n.Stop())
	}
}

// awaitMoves waits until the Raft configuration of n has the addresses of both copies.
func (s cloned) awaitMoves(n *Node) {
	s.t.Helper()
	s.Await(30*time.Second, "the new addresses at "+n.ID, func() error {
		if servers := fmt.Sprint(n.Running().Consensus().Configuration()); strings.Count(servers, "copy-") != 2 {
			return errors.New(servers)
		}
		return nil
	})
}

// moveTwo runs the copies as the cluster, and gives them a key that the originals lack.
func (s cloned) moveTwo(t *testing.T, key string) {
	t.Helper()
	s.start(s.copies...)
	for _, n := range s.copies {
		s.awaitMoves(n)
	}
	put(t, s.Cluster, s.copies[0], key, "v")
}

// writeToBothPairs gives each pair a key of its own while the other is down. The originals go on running.
func (s cloned) writeToBothPairs(t *testing.T) {
	t.Helper()
	s.moveTwo(t, "staging")
	s.stop(s.copies...)
	s.start(s.originals...)
	for _, n := range s.originals {
		put(t, s.Cluster, n, "production", "v")
	}
}

// awaitKeptOut waits until each node has no leader, and gives a reason that matches the pattern.
func (s cloned) awaitKeptOut(reason string, nodes ...*Node) {
	s.t.Helper()
	for _, n := range nodes {
		s.Await(30*time.Second, n.ID+" to keep out", func() error {
			checks := fmt.Sprint(n.Running().Replica().Ready())
			if n.Running().Consensus().Leader() != "" || !regexp.MustCompile(reason).MatchString(checks) {
				return errors.New(checks)
			}
			return nil
		})
	}
}

func (s cloned) wantKey(n *Node, key string, status int) {
	s.t.Helper()
	if a := s.insist(n, Request{Method: http.MethodGet, Path: "/v1/kv/" + key}); a.Status != status {
		s.t.Errorf("%s at %s: %s, want status %d", key, n.ID, a, status)
	}
}

func (s cloned) awaitFinding(code kv.FindingCode, nodes ...*Node) {
	s.t.Helper()
	for _, n := range nodes {
		s.Await(30*time.Second, string(code)+" at "+n.ID, func() error {
			if list := *s.status(n).Findings; !slices.ContainsFunc(list, func(f kv.Finding) bool { return f.Code == code }) {
				return fmt.Errorf("it has %v", list)
			}
			return nil
		})
	}
}

// mayHaveWrites is a part of the finding about another process that is no fresh copy.
const mayHaveWrites = "may have taken writes"

// awaitGrave waits until each node has a grave finding whose message contains text.
func (s cloned) awaitGrave(text string, nodes ...*Node) {
	s.t.Helper()
	matches := func(f kv.Finding) bool { return f.Gravity == kv.GravityGrave && strings.Contains(f.Message, text) }
	for _, n := range nodes {
		s.Await(30*time.Second, text+" at "+n.ID, func() error {
			if list := *s.status(n).Findings; !slices.ContainsFunc(list, matches) {
				return fmt.Errorf("it has %v", list)
			}
			return nil
		})
	}
}

// Invariant (one identity, one log): the leader of two copies does not replicate to the original cluster's third node.
func TestCopiesLeaveTheThirdNodeToTheOriginals(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startCloned(t, false)
	s.writeToBothPairs(t)
	for _, n := range s.copies { // without the former addresses, they don't find the originals
		must(t, os.Remove(filepath.Join(n.cfg.DataDir, "clones.json")))
	}
	s.start(s.copies...)
	put(t, s.Cluster, s.copies[0], "staging", "v2")
	s.start(s.third)
	s.awaitKeptOut("same server", s.copies...)
	s.wantKey(s.third, "production", http.StatusOK)
	s.wantKey(s.third, "staging", http.StatusNotFound)
	s.awaitGrave(mayHaveWrites, slices.Concat(s.originals, s.copies)...)

	// The copies must not take over while the originals restart, although they and the third node are a quorum.
	// Its gossip may have shown them their twins before it was their witness.
	for _, n := range s.copies {
		s.until(30*time.Second, n.ID+" to store that it keeps out", func() bool {
			marks, _ := filepath.Glob(filepath.Join(n.cfg.DataDir, "copy-of-*"))
			known, _ := os.ReadFile(filepath.Join(n.cfg.DataDir, "clones.json"))
			return len(marks) > 0 || strings.Contains(string(known), `"listed"`)
		})
	}
	s.stop(s.originals...)
	s.awaitKeptOut("the other nodes list that one|was serving first", s.copies...)
	s.stop(s.copies...)
	s.start(s.originals...)
	s.Nodes = s.Nodes[:3]
	put(t, s.Cluster, s.third, "after", "v")
	sameContent(t, s.Cluster)
	s.wantKey(s.third, "staging", http.StatusNotFound)
}

// Copies that have met the third node are the cluster, as after any move.
func TestFormerDisksOfMovedNodesKeepOut(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startCloned(t, true)
	s.start(s.third, s.copies[0], s.copies[1])
	s.awaitMoves(s.third)
	put(t, s.Cluster, s.third, "moved", "v")
	s.start(s.originals...)
	s.awaitKeptOut("same server", s.originals...)
	s.awaitGrave(mayHaveWrites, s.copies...)
	put(t, s.Cluster, s.copies[1], "after", "v")
	s.wantKey(s.third, "moved", http.StatusOK)

	// The former disks are a quorum, and lack those writes.
	s.stop(s.Nodes...)
	s.start(s.originals...)
	s.awaitKeptOut("the other nodes list that one", s.originals...)
	s.start(s.third, s.copies[0], s.copies[1])
	s.wantKey(s.third, "after", http.StatusOK)
}

// A moved node that lags still has the former addresses, so it takes the former disks for its witnesses.
func TestLaggingMovedNodeDoesNotYieldToFormerDisks(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startCloned(t, true)
	lagging := s.copies[1]
	s.start(s.third, s.copies[0], lagging)
	s.awaitMoves(s.third)
	put(t, s.Cluster, s.third, "moved", "v")
	unmoved := t.TempDir()
	must(t, os.CopyFS(unmoved, os.DirFS(s.originals[1].cfg.DataDir)))
	s.start(s.originals...)
	s.awaitKeptOut("same server", s.originals...)

	s.stop(lagging)
	lagging.cfg.DataDir = unmoved
	stalled, resume := context.WithCancel(t.Context())
	defer resume()
	lagging.beforeAppend.Store(new(func() { <-stalled.Done() }))
	s.start(lagging)
	s.awaitGrave(mayHaveWrites, lagging)
	resume()
	put(t, s.Cluster, lagging, "after", "v")
	s.wantKey(lagging, "moved", http.StatusOK)
	s.awaitKeptOut("same server", s.originals...)
}

// A copy that has never had a leader takes the place of its original once that stops.
func TestFreshCopyFollowsItsOriginal(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startCloned(t, true)
	s.start(s.third, s.originals[0], s.originals[1])
	put(t, s.Cluster, s.third, "new", "v")
	s.start(s.copies[0])
	s.awaitKeptOut("same server", s.copies[0])
	s.awaitFinding(finding.Cloned, s.originals[0]) // only a warning, since the copy has taken no write
	must(t, s.originals[0].Stop())
	s.Nodes = []*Node{s.copies[0], s.originals[1], s.third}
	put(t, s.Cluster, s.copies[0], "after", "v")
	sameContent(t, s.Cluster)
}

// Without the third node there is no witness, and gossip finds the twins.
func TestTwoPairsOfOneClusterAreAGraveFinding(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startCloned(t, true)
	s.writeToBothPairs(t)
	s.start(s.copies...)
	s.awaitFinding(finding.Split, slices.Concat(s.originals, s.copies)...)
}

// The copies' gossip never meets the originals, and their Raft has no address of those left.
func TestCopiesFindTheirOriginalsAtTheFormerAddresses(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startCloned(t, false)
	s.writeToBothPairs(t)
	s.start(s.copies...)
	s.awaitFinding(finding.Split, slices.Concat(s.originals, s.copies)...)
	s.stop(s.copies...)
	s.start(s.copies...)
	s.awaitFinding(finding.Split, s.copies...)
}

// A copy that has lost its quorum still has the writes that it took.
func TestCopyWithoutALeaderIsAGraveFinding(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startCloned(t, false)
	s.moveTwo(t, "moved")
	s.stop(s.copies[1])
	s.start(s.originals...)
	s.awaitGrave(mayHaveWrites, s.originals[0])
}
