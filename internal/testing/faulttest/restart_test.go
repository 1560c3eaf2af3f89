package faulttest

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
)

// TestFaultRestartIsFast fills the store, kills a node and measures the time until it is ready. That time must not depend
// on the amount of data. The test runs alone, because it asserts a time.
func TestFaultRestartIsFast(t *testing.T) {
	long.Test(t)
	const limit = 3 * time.Second
	keys := setting(t, "SETT_FAULT_KEYS", 100_000)

	c := newCluster(t)
	began := time.Now()
	c.must(blackbox.Fill(c.within(10*time.Minute), c.urls, "fill", keys, 100))
	t.Logf("%d keys in %v", keys, time.Since(began).Round(time.Millisecond))

	l := c.leader()
	for _, n := range []*node{c.nodes[0], c.nodes[1], c.nodes[2]} {
		if n == l {
			continue
		}
		n.kill()
		began = time.Now()
		n.start(t)
		c.must(blackbox.AwaitReady(c.within(60*time.Second), n.url))
		took := time.Since(began)
		t.Logf("follower %s was ready %v after its start, with %d keys", n.id, took.Round(time.Millisecond), keys)
		if took > limit {
			t.Errorf("%s took %v to be ready, want at most %v", n.id, took, limit)
		}
	}

	for _, n := range c.nodes {
		n.kill()
	}
	began = time.Now()
	for _, n := range c.nodes {
		n.start(t)
	}
	c.must(blackbox.AwaitReady(c.within(60*time.Second), c.urls...))
	t.Logf("all three were ready %v after their start, an election included", time.Since(began).Round(time.Millisecond))

	status, err := blackbox.AwaitEqual(c.within(20*time.Second), c.urls)
	c.must(err)
	if status.Keys != uint64(keys) {
		t.Errorf("there are %d keys, want %d", status.Keys, keys)
	}
}

// The data directory of a stopped node is removed. Started with the same arguments, the node must come back by itself, as a
// new server with its old name.
func TestFaultWipedNode(t *testing.T) {
	long.Test(t) // gossip takes ten seconds to give up the killed server
	t.Parallel()
	c := newCluster(t, "--replace-after", "1s")
	before := c.serverIDs()
	ledger, stop := c.load(blackbox.Load{Prefix: "wiped"})
	c.goesOn(ledger, 100)

	l := c.leader()
	victim := c.nodes[0]
	if victim == l {
		victim = c.nodes[1]
	}
	victim.kill()
	// The directory is removed anyway, so the test inspects it first.
	if out, err := victim.inspect("--keys"); err != nil || !strings.Contains(out, "\nkey \"wiped/") {
		t.Errorf("inspect of a crashed node's directory: %v, %s", err, out)
	}
	if out, err := victim.inspect("--recover", "--log", "--keys"); err != nil || !strings.Contains(out, "\nraft log: entries 1 to ") || !strings.Contains(out, "\nkey \"wiped/") {
		t.Errorf("inspect --recover: %v, %s", err, out)
	}
	c.must(os.RemoveAll(victim.dir))
	c.goesOn(ledger, 50)
	began := time.Now()
	victim.start(t)

	c.must(blackbox.AwaitReady(c.within(60*time.Second), c.urls...))
	after := c.serverIDs()
	t.Logf("%s was a ready voter again %v after its start", victim.id, time.Since(began).Round(time.Millisecond))
	for id, server := range before {
		if is := after[id]; (is == server) == (id == victim.id) || is == "" {
			t.Errorf("%s had server id %s, has %q", id, server, is)
		}
	}
	c.goesOn(ledger, 50)
	stop()
	c.judge(ledger)
}
