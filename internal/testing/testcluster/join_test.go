package testcluster

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// addNode adds the node n4, which joins the others when it is started.
func addNode(t *testing.T, c *Cluster) *Node {
	t.Helper()
	cfg := c.Nodes[0].cfg
	cfg.ID, cfg.DataDir, cfg.BootstrapExpect = "n4", filepath.Join(filepath.Dir(cfg.DataDir), "n4"), 0
	cfg.HTTPAddr, cfg.HTTPAdvertise, cfg.RaftAddr, cfg.RaftAdvertise = "n4:80", "n4:80", "n4:70", "n4:70"
	cfg.GossipAddr, cfg.GossipAdvertise = c.spareGossip, c.spareGossip
	n := &Node{ID: "n4", cluster: c, cfg: cfg, log: &logBuffer{}, heartbeat: c.Nodes[0].heartbeat}
	c.Nodes = append(c.Nodes, n)
	return n
}

// TestReadReplica: a nonvoter gets all data, serves stale reads without any other node, and never votes.
func TestReadReplica(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	replica := addNode(t, c)
	replica.cfg.Nonvoter = true
	must(t, replica.Start())
	c.AwaitReady(60 * time.Second)
	put(t, c, replica, "k", "the value")
	get := func(query string) string {
		t.Helper()
		a, err := c.Do(t.Context(), replica, Request{Method: http.MethodGet, Path: "/v1/kv/k?" + query})
		must(t, err)
		return fmt.Sprint(a.Status, " ", string(a.Body))
	}
	for _, query := range []string{"consistency=linearizable", "consistency=stale&max_staleness=5s"} {
		if got := get(query); got != "200 the value" {
			t.Errorf("%s: %s", query, got)
		}
	}
	c.Net.Isolate(replica.ID, "n1", "n2", "n3")
	if got := get("consistency=stale"); got != "200 the value" {
		t.Errorf("a stale read without other nodes: %s", got)
	}
	if got := get("consistency=linearizable&timeout=1s"); !strings.HasPrefix(got, "503") && !strings.HasPrefix(got, "504") {
		t.Errorf("a linearizable read without other nodes: %s", got)
	}
	put(t, c, c.Leader(), "k", "newer")
	c.Net.Heal()
	for _, s := range c.Leader().Running().Consensus().Configuration() {
		if s.Voter == (s.ID == replica.Running().ServerID()) {
			t.Errorf("server %s: voter %v", s.ID, s.Voter)
		}
	}
}

// TestNewNodeStoppedDuringItsFirstInstall stops a node that a running cluster has just taken in, while the snapshot is on its way to
// it. Nothing is lost on its disk: it must go on as the server it is.
func TestNewNodeStoppedDuringItsFirstInstall(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, 1)
	big := strings.Repeat("v", 200<<10)
	for i := range 350 {
		value := "v"
		if i < 60 {
			value = big
		}
		put(t, c, c.Nodes[i%3], fmt.Sprintf("k%d", i), value)
	}
	for _, n := range c.Nodes {
		takeSnapshot(t, c, n, 300)
	}
	joiner := addNode(t, c)
	for _, n := range c.Nodes[:3] {
		c.Net.SetDelay(n.ID, "n4", 30*time.Millisecond, 0)
	}
	must(t, joiner.Start())
	id := joiner.Running().ServerID()
	c.until(30*time.Second, "a directory for the install", func() bool {
		found, _ := filepath.Glob(filepath.Join(joiner.cfg.DataDir, "state", "gen-*"))
		return len(found) >= 2
	})
	if last := joiner.Running().Consensus().LastIndex(); last != 0 {
		t.Fatalf("too late: the new node has entry %d", last)
	}
	must(t, joiner.Kill())
	c.Net.Heal()
	must(t, joiner.Start())
	c.AwaitReady(60 * time.Second)
	if got := joiner.Running().ServerID(); got != id {
		t.Errorf("the node is server %s, was %s", got, id)
	}
	wantMovedAside(t, joiner, 0)
}
