package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

// loneFounder returns a cluster of one node, and a second node that has not started. From its next start, the founder
// has both in its join, and no bootstrap-expect.
func loneFounder(t *testing.T) (c *Cluster, founder, second *Node) {
	t.Helper()
	c = StartWith(t, 1, seedOf(t), FastElections)
	founder, second = c.Nodes[0], addNode(t, c)
	founder.cfg.BootstrapExpect, founder.cfg.Join = 0, []string{founder.cfg.GossipAddr, second.cfg.GossipAddr}
	return c, founder, second
}

// awaitRefusal waits until n has given up an election for a reason, and tells that to clients.
func awaitRefusal(t *testing.T, c *Cluster, n *Node, reason string) {
	t.Helper()
	c.Await(time.Minute, n.ID+" to give up its election", func() error {
		if n.Running().Consensus().IsLeader() {
			t.Fatalf("%s leads", n.ID)
		}
		if !bytes.Contains(n.log.tail(1<<20), []byte(reason)) {
			return errors.New("its log lacks the reason")
		}
		a, err := c.Do(t.Context(), n, Request{Method: http.MethodGet, Path: "/readyz?verbose"})
		if err == nil && (a.Status != http.StatusServiceUnavailable || !strings.Contains(string(a.Body), reason)) {
			err = errors.New(a.String())
		}
		return err
	})
}

// growAndRevert starts second, writes the key "later", stops both nodes, and puts the founder's disk back.
func growAndRevert(t *testing.T, c *Cluster, founder, second *Node) {
	t.Helper()
	saved := t.TempDir() + "/saved"
	must(t, founder.Stop(), os.CopyFS(saved, os.DirFS(founder.cfg.DataDir)), founder.Start(), second.Start())
	c.AwaitReady(time.Minute)
	if !second.cfg.Nonvoter {
		c.insist(founder, Request{Method: http.MethodPost, Path: "/v1/cluster/members/" + second.ID + "/promote"})
	}
	put(t, c, founder, "later", "v")
	sameContent(t, c)
	must(t, second.Stop(), founder.Stop(), os.RemoveAll(founder.cfg.DataDir), os.Rename(saved, founder.cfg.DataDir))
	founder.log = &logBuffer{}
}

// A founder starts first, on its disk from before the cluster grew. It must wait, and then get the later writes.
func TestRevertedFounderWaitsForItsJoin(t *testing.T) {
	t.Parallel()
	c, founder, second := loneFounder(t)
	growAndRevert(t, c, founder, second)
	must(t, founder.Start())
	awaitRefusal(t, c, founder, "start "+second.cfg.GossipAddr+", or remove them from join")
	must(t, second.Start())
	a := c.insist(founder, Request{Method: http.MethodGet, Path: "/v1/kv/later"})
	if got := fmt.Sprint(a.Status, " ", string(a.Body)); got != "200 v" {
		t.Fatalf("the founder responds with %s", got)
	}
}

// Gossip sees the node with the later writes, but no call to it succeeds, as on a slow link.
func TestRevertedFounderWaitsForNodeThatItSees(t *testing.T) {
	t.Parallel()
	c, founder, second := loneFounder(t)
	growAndRevert(t, c, founder, second)
	c.Net.Reject(founder.ID, second.ID)
	must(t, second.Start(), founder.Start())
	awaitRefusal(t, c, founder, "knows nothing of "+second.ID)
	c.Net.Heal()
	if a := c.insist(founder, Request{Method: http.MethodGet, Path: "/v1/kv/later"}); string(a.Body) != "v" {
		t.Fatalf("the founder responds with %s", a)
	}
}

// A single node has moved, and its join has only its former address.
func TestMovedFounderDoesNotWaitForItself(t *testing.T) {
	t.Parallel()
	c := StartWith(t, 1, seedOf(t), FastElections)
	n := c.Nodes[0]
	must(t, n.Stop())
	n.cfg.BootstrapExpect, n.cfg.GossipAddr, n.cfg.GossipAdvertise = 0, c.spareGossip, c.spareGossip
	must(t, n.Start())
	put(t, c, n, "k", "v")
}

// The only voter returns on an older disk, beside a replica that has the later writes.
func TestRevertedOnlyVoterDoesNotLeadBesideItsReplica(t *testing.T) {
	t.Parallel()
	c, founder, replica := loneFounder(t)
	replica.cfg.Nonvoter = true
	must(t, replica.Start())
	c.AwaitReady(time.Minute) // the older disk knows the replica, so join keeps nobody waiting
	must(t, replica.Stop())
	growAndRevert(t, c, founder, replica)
	must(t, replica.Start(), founder.Start())
	awaitRefusal(t, c, founder, "has gone back in time, and "+replica.ID+" has later writes")
	must(t, replica.Stop())
	elections := founder.Running().Consensus().Term() + 2
	c.Await(time.Minute, "two more elections without the replica", func() error {
		awaitRefusal(t, c, founder, "has later writes")
		if term := founder.Running().Consensus().Term(); term <= elections {
			return fmt.Errorf("the term is %d", term)
		}
		return nil
	})
	must(t, founder.Stop(), os.RemoveAll(replica.cfg.DataDir), replica.Start(), founder.Start()) // gives up those writes
	c.AwaitReady(time.Minute)
}

// The founder's join still names a node that is cut off, then down, and later removed.
func TestOnlyVoterLeadsWithoutTheMembersThatItKnows(t *testing.T) {
	t.Parallel()
	c, founder, second := loneFounder(t)
	must(t, second.Start())
	c.AwaitReady(time.Minute)
	c.Net.Reject(founder.ID, second.ID)
	must(t, founder.Stop(), founder.Start())
	put(t, c, founder, "k", "cut off")
	must(t, second.Stop(), founder.Stop(), founder.Start())
	put(t, c, founder, "k", "down")
	c.insist(founder, Request{Method: http.MethodDelete, Path: "/v1/cluster/members/" + second.ID})
	if servers := founder.Running().Consensus().Configuration(); len(servers) != 1 {
		t.Fatalf("the servers are %v", servers)
	}
	must(t, founder.Stop(), founder.Start())
	put(t, c, founder, "k", "removed")
}
