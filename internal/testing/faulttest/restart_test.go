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
	c.must(blackbox.Fill(c.within(10*time.Minute), c.URLs(), "fill", keys, 100))
	t.Logf("%d keys in %v", keys, time.Since(began).Round(time.Millisecond))

	for _, n := range c.followers() {
		n.Kill()
		began = time.Now()
		c.must(n.Start())
		c.must(blackbox.AwaitReady(c.within(60*time.Second), n.URL))
		took := time.Since(began)
		t.Logf("follower %s was ready %v after its start, with %d keys", n.ID, took.Round(time.Millisecond), keys)
		if took > limit {
			t.Errorf("%s took %v to be ready, want at most %v", n.ID, took, limit)
		}
	}

	kill(c.Nodes...)
	began = time.Now()
	c.startAgain(c.Nodes...)
	c.awaitReady(60 * time.Second)
	t.Logf("all three were ready %v after their start, an election included", time.Since(began).Round(time.Millisecond))

	status := c.awaitEqual(20 * time.Second)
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

	victim := c.followers()[0]
	victim.Kill()
	// The directory is removed anyway, so the test inspects it first.
	inspect := func(flags ...string) (string, error) {
		return c.output("", append([]string{"node", "inspect", "--data-dir", victim.Dir}, flags...)...)
	}
	if out, err := inspect("--keys"); err != nil || !strings.Contains(out, "\nkey \"wiped/") {
		t.Errorf("inspect of a crashed node's directory: %v, %s", err, out)
	}
	if out, err := inspect("--recover", "--log", "--keys"); err != nil || !strings.Contains(out, "\nraft log: entries 1 to ") || !strings.Contains(out, "\nkey \"wiped/") {
		t.Errorf("inspect --recover: %v, %s", err, out)
	}
	c.must(os.RemoveAll(victim.Dir))
	c.goesOn(ledger, 50)
	began := time.Now()
	c.must(victim.Start())

	c.awaitReady(60 * time.Second)
	after := c.serverIDs()
	t.Logf("%s was a ready voter again %v after its start", victim.ID, time.Since(began).Round(time.Millisecond))
	for id, server := range before {
		if is := after[id]; (is == server) == (id == victim.ID) || is == "" {
			t.Errorf("%s had server id %s, has %q", id, server, is)
		}
	}
	c.goesOn(ledger, 50)
	stop()
	c.judge(ledger)
}
