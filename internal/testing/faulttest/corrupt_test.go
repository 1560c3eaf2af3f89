package faulttest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// send sends a write and fails the test if the write is rejected. While the cluster is unavailable, as in an election, it
// sends the write again, so it may be applied twice.
func (c *cluster) send(method, url, body string) {
	c.t.Helper()
	if status, response := c.verdict(method, url, body); status/100 != 2 {
		c.t.Fatalf("%s %s: %d %s", method, url, status, response)
	}
}

// verdict sends a request until the response is neither 503 nor 504, and returns that response.
func (c *cluster) verdict(method, url, body string) (status int, response []byte) {
	c.t.Helper()
	c.must(blackbox.Await(c.within(time.Minute), method+" "+url, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
		c.must(err)
		resp, err := blackbox.Do(req)
		c.must(err)
		defer func() { _ = resp.Body.Close() }() // the body is read to its end below
		response, err = io.ReadAll(resp.Body)
		c.must(err)
		if status = resp.StatusCode; status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout {
			return fmt.Errorf("%d %s", status, response)
		}
		return nil
	}))
	return status, response
}

// followers returns all nodes except the leader.
func (c *cluster) followers() []*node {
	c.t.Helper()
	l := c.leader()
	var out []*node
	for _, n := range c.nodes {
		if n != l {
			out = append(out, n)
		}
	}
	return out
}

// A follower catches up on three writes to one big key at once. The touch does not carry the value, but the append needs
// it.
func TestFollowerReplaysTouchedBigValue(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	ids := c.serverIDs()
	away := c.followers()[0]
	away.kill()
	key := c.leader().url + "/v1/kv/big"
	c.send(http.MethodPut, key, strings.Repeat("x", 5<<20))
	c.send(http.MethodPost, key+"?op=touch&ttl=1h", "")
	c.send(http.MethodPost, key+"?op=append", "more")
	away.start(t)
	c.must(blackbox.Await(c.within(30*time.Second), away.id+" to be ready", func(ctx context.Context) error {
		c.mustRun()
		_, err := blackbox.Fetch(ctx, http.MethodGet, away.url+"/readyz?verbose")
		return err
	}))
	_, err := blackbox.AwaitEqual(c.within(20*time.Second), c.urls)
	c.must(err)
	if now := c.serverIDs(); fmt.Sprint(now) != fmt.Sprint(ids) {
		t.Errorf("servers were %v, are %v", ids, now)
	}
}

// The data of a stopped node is corrupt. While there is no quorum without it, the node keeps the data, reports the
// corruption, and still stops on SIGTERM. Later it is rebuilt from the others.
func TestCorruptNodeWaitsForQuorum(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "--replace-after", "2s")
	ids := c.serverIDs()
	c.must(blackbox.Fill(c.within(time.Minute), c.urls, "fill", 500, 100))
	followers := c.followers()
	victim, other := followers[0], followers[1]
	c.stop(victim)
	tables, err := filepath.Glob(filepath.Join(victim.dir, "state", "gen-*", "*", "*.sst"))
	c.must(err)
	if len(tables) == 0 {
		t.Fatalf("%s has no tables", victim.id)
	}
	for _, path := range tables {
		c.must(os.Truncate(path, 100))
	}
	other.kill()

	victim.start(t)
	c.must(blackbox.Await(c.within(30*time.Second), victim.id+" to say that it keeps its data", func(ctx context.Context) error {
		if !victim.running() {
			t.Fatalf("%s ended by itself: %v", victim.id, victim.err)
		}
		_, err := blackbox.Fetch(ctx, http.MethodGet, victim.url+"/readyz?verbose")
		if err != nil && strings.Contains(err.Error(), "seems corrupt") && strings.Contains(err.Error(), "no leader with a quorum") {
			return nil
		}
		return fmt.Errorf("the node reports: %w", err)
	}))
	c.stop(victim)
	if lost, err := filepath.Glob(filepath.Join(victim.dir, "lost-*")); err != nil || len(lost) != 0 {
		t.Fatalf("data was moved aside without a quorum: %v, %v", lost, err)
	}

	victim.start(t)
	other.start(t)
	c.must(blackbox.AwaitReady(c.within(60*time.Second), c.urls...))
	now := c.serverIDs()
	for id, server := range ids {
		if (now[id] == server) == (id == victim.id) {
			t.Errorf("%s was server %s, is %s", id, server, now[id])
		}
	}
	_, err = blackbox.AwaitEqual(c.within(20*time.Second), c.urls)
	c.must(err)
}

// stop stops a node in order and fails the test if the node takes too long or reports an error.
func (c *cluster) stop(n *node) {
	c.t.Helper()
	c.must(n.cmd.Process.Signal(syscall.SIGTERM))
	select {
	case <-n.gone:
		c.must(n.err)
	case <-time.After(10 * time.Second):
		c.t.Fatalf("%s did not stop in time", n.id)
	}
}
