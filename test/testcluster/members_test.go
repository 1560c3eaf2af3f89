package testcluster

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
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
	long.Test(t)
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

// Once a node reports that it was removed, it also forwards no requests to the leader.
func TestRemovedNodeServesNoRequests(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	gone := c.except(leader)[1]
	ask := func(n *Node, method, path, body string) (int, string) {
		t.Helper()
		ctx := within(t, 10*time.Second)
		a, err := c.Do(ctx, n, Request{Method: method, Path: path, Body: body})
		must(t, err)
		return a.Status, string(a.Body)
	}
	if status, body := ask(leader, http.MethodDelete, "/v1/cluster/members/"+gone.ID, ""); status != http.StatusNoContent {
		t.Fatalf("remove: %d %s", status, body)
	}
	c.Await(10*time.Second, "the node knows that it was removed", func() error {
		if _, body := ask(gone, http.MethodGet, "/readyz?verbose", ""); !strings.Contains(body, "removed") {
			return fmt.Errorf("it says %s", body)
		}
		return nil
	})
	for _, r := range [][3]string{
		{http.MethodPut, "/v1/kv/a", "1"}, {http.MethodGet, "/v1/kv/a", ""}, {http.MethodGet, "/v1/kv/a?consistency=stale", ""},
		{http.MethodGet, "/v1/cluster", ""}, {http.MethodGet, "/v1/watch", ""}, {http.MethodDelete, "/v1/cluster/members/" + leader.ID, ""},
	} {
		if status, body := ask(gone, r[0], r[1], r[2]); status != http.StatusServiceUnavailable || !strings.Contains(body, `"code":"not-ready"`) {
			t.Errorf("%s %s: %d %s", r[0], r[1], status, body)
		}
	}
}
