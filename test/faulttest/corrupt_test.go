package faulttest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

// send sends a write and fails the test if the write is rejected. While the cluster is unavailable, as in an election, it
// sends the write again, so it may be applied twice.
func (c *cluster) send(method, url, body string) {
	c.t.Helper()
	if a := c.verdict(method, url, body); !a.OK() {
		c.t.Fatalf("%s %s: %v", method, url, a)
	}
}

// verdict sends a request until the response is neither 503 nor 504, and returns that response.
func (c *cluster) verdict(method, url, body string) (a blackbox.Response) {
	c.t.Helper()
	c.await(time.Minute, method+" "+url, func(ctx context.Context) (err error) {
		a, err = blackbox.Send(ctx, method, url, body)
		c.must(err)
		if a.Unavailable() {
			return errors.New(a.String())
		}
		return nil
	})
	return a
}

// insist repeats a request until it succeeds.
func (c *cluster) insist(limit time.Duration, method, url, body string) {
	c.t.Helper()
	c.await(limit, method+" "+url, func(ctx context.Context) error {
		_, err := blackbox.Call(ctx, method, url, body)
		return err
	})
}

// followers returns all nodes except the leader.
func (c *cluster) followers() []*node {
	c.t.Helper()
	return c.others(c.leader())
}

// A follower catches up on three writes to one big key at once. The touch does not carry the value, but the append needs
// it.
func TestFollowerReplaysTouchedBigValue(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCluster(t)
	ids := c.serverIDs()
	away := c.followers()[0]
	away.Kill()
	key := c.leader().URL + "/v1/kv/big"
	c.send(http.MethodPut, key, strings.Repeat("x", 5<<20))
	c.send(http.MethodPost, key+"?op=touch&ttl=1h", "")
	c.send(http.MethodPost, key+"?op=append", "more")
	c.must(away.Start())
	c.await(30*time.Second, away.ID+" to be ready", func(ctx context.Context) error {
		c.mustRun()
		return blackbox.Ready(ctx, away.URL)
	})
	c.awaitEqual(20 * time.Second)
	if now := c.serverIDs(); fmt.Sprint(now) != fmt.Sprint(ids) {
		t.Errorf("servers were %v, are %v", ids, now)
	}
}

// The data of a stopped node is corrupt. While there is no quorum without it, the node keeps the data, reports the
// corruption, and still stops on SIGTERM. Later it is rebuilt from the others.
func TestCorruptNodeWaitsForQuorum(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCluster(t, "--replace-after", "2s")
	ids := c.serverIDs()
	c.must(blackbox.Fill(c.within(time.Minute), c.URLs(), "fill", 500, 100))
	followers := c.followers()
	victim, other := followers[0], followers[1]
	c.stop(victim)
	tables, err := filepath.Glob(filepath.Join(victim.Dir, "state", "gen-*", "*", "*.sst"))
	c.must(err)
	if len(tables) == 0 {
		t.Fatalf("%s has no tables", victim.ID)
	}
	for _, path := range tables {
		c.must(os.Truncate(path, 100))
	}
	other.Kill()

	c.must(victim.Start())
	c.await(30*time.Second, victim.ID+" to say that it keeps its data", func(ctx context.Context) error {
		if !victim.Running() {
			t.Fatalf("%s ended by itself: %v", victim.ID, victim.Wait())
		}
		err := blackbox.Ready(ctx, victim.URL)
		if err != nil && strings.Contains(err.Error(), "seems corrupt") && strings.Contains(err.Error(), "no leader with a quorum") {
			return nil
		}
		return fmt.Errorf("the node reports: %w", err)
	})
	c.stop(victim)
	if lost, err := filepath.Glob(filepath.Join(victim.Dir, "lost-*")); err != nil || len(lost) != 0 {
		t.Fatalf("data was moved aside without a quorum: %v, %v", lost, err)
	}

	c.must(victim.Start())
	c.must(other.Start())
	c.awaitReady(60 * time.Second)
	now := c.serverIDs()
	for id, server := range ids {
		if (now[id] == server) == (id == victim.ID) {
			t.Errorf("%s was server %s, is %s", id, server, now[id])
		}
	}
	c.awaitEqual(20 * time.Second)
}

// stop stops a node in order and fails the test if the node takes too long or reports an error.
func (c *cluster) stop(n *node) {
	c.t.Helper()
	c.must(n.Signal(syscall.SIGTERM))
	select {
	case <-n.Gone():
		c.must(n.Wait())
	case <-time.After(10 * time.Second):
		c.t.Fatalf("%s did not stop in time", n.ID)
	}
}
