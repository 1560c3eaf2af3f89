package faulttest

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

// TestFaultRestartWithManyKeys fills the store, kills its nodes, and checks that they return with all keys. It runs alone,
// because it reports the time until they are ready.
func TestFaultRestartWithManyKeys(t *testing.T) {
	long.Test(t)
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

// serving returns the number of requests that n is serving, including the one for this number.
func (c *cluster) serving(n *node) float64 {
	c.t.Helper()
	count, _, err := blackbox.Metric(c.within(time.Minute), n.URL, "sett_http_requests_serving")
	c.must(err)
	return count
}

func (c *cluster) awaitServing(n *node, want float64) {
	c.t.Helper()
	c.await(time.Minute, "the requests in flight", func(context.Context) error {
		if got := c.serving(n); got != want {
			return fmt.Errorf("there are %v, want %v", got, want)
		}
		return nil
	})
}

// sendLater sends a request with the current token. The channel gets its status and body, or the error.
func (c *cluster) sendLater(method, url string) <-chan string {
	ctx, status := c.within(2*time.Minute), make(chan string, 1)
	go func() {
		a, err := blackbox.Send(ctx, method, url, "")
		if err != nil {
			status <- err.Error()
			return
		}
		status <- a.String()
	}()
	return status
}

// A read that waits for a future revision must not use up the time of a shutdown, and must get a response.
func TestShutdownEndsAWaitingRead(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := emptyCluster(t)
	n := c.add(mustBinary(t), "n1")
	c.start()
	idle := c.serving(n)
	status := c.sendLater(http.MethodGet, n.URL+"/v1/kv/k?min_revision=1000&timeout=60s")
	c.awaitServing(n, idle+1)
	c.stop(n)
	if got := <-status; !strings.HasPrefix(got, "503") {
		t.Errorf("the read ended with %s, want 503", got)
	}
}
