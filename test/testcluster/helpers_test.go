package testcluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/nocloud"
)

var must = check.Must

// within returns a context that ends after d or with the test.
func within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// except returns the nodes other than n.
func (c *Cluster) except(n *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(other *Node) bool { return other == n })
}

// hasLogged reports whether the node's log contains text.
func (n *Node) hasLogged(text string) bool { return bytes.Contains(n.log.tail(1<<20), []byte(text)) }

// leadsReady reports whether the node is a leader that is ready in its term.
func leadsReady(n *Node) bool {
	_, ready := n.Running().Consensus().Ready()
	return ready
}

// until is Await for a condition that needs no explanation.
func (c *Cluster) until(limit time.Duration, what string, done func() bool) {
	c.t.Helper()
	c.Await(limit, what, func() error {
		if !done() {
			return errors.New("it has not happened")
		}
		return nil
	})
}

// atLeast waits until a number has reached want.
func atLeast[N cmp.Ordered](c *Cluster, limit time.Duration, what string, want N, number func() N) {
	c.t.Helper()
	c.Await(limit, what, func() error {
		if got := number(); got < want {
			return fmt.Errorf("it is at %v of %v", got, want)
		}
		return nil
	})
}

// awaitClosed ends the test with the complaint unless the channel is closed in time.
func awaitClosed(t *testing.T, closed <-chan struct{}, limit time.Duration, complaint string) {
	t.Helper()
	select {
	case <-closed:
	case <-time.After(limit):
		t.Fatal(complaint)
	}
}

// try is Do with an error unless the response has one of the statuses. If none is given, any below 300 will do.
func (c *Cluster) try(ctx context.Context, n *Node, r Request, statuses ...int) (Response, error) {
	a, err := c.Do(ctx, n, r)
	if wanted := slices.Contains(statuses, a.Status) || len(statuses) == 0 && a.Status < 300; err == nil && !wanted {
		err = fmt.Errorf("the response is %.300v", a)
	}
	if err != nil {
		err = fmt.Errorf("%s %s through %s: %w", r.Method, r.Path, n.ID, err)
	}
	return a, err
}

// must is like try, but ends the test after an error.
func (c *Cluster) must(n *Node, r Request, statuses ...int) Response {
	c.t.Helper()
	a, err := c.try(c.t.Context(), n, r, statuses...)
	must(c.t, err)
	return a
}

// attempt is try for a request that the caller repeats. It waits at most 5 s.
func (c *Cluster) attempt(n *Node, r Request, statuses ...int) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	_, err := c.try(ctx, n, r, statuses...)
	return err
}

// insist sends a request that may be repeated, until the response is neither 503 nor 504, which an election causes.
func (c *Cluster) insist(n *Node, r Request) (a Response) {
	c.t.Helper()
	c.Await(time.Minute, "a response to "+r.Method+" "+r.Path, func() (err error) {
		if a, err = c.Do(c.t.Context(), n, r); err == nil && a.Unavailable() {
			err = errors.New(a.String())
		}
		return err
	})
	return a
}

// put writes a key through a node and retries until the write is acknowledged.
func put(t *testing.T, c *Cluster, n *Node, key, value string) {
	t.Helper()
	write := Request{Method: http.MethodPut, Path: "/v1/kv/" + key, Body: value}
	c.Await(20*time.Second, "a write of "+key, func() error { return c.attempt(n, write) })
}

// putMany writes the keys k0, k1 and so on, through the given nodes in turn.
func putMany(t *testing.T, c *Cluster, keys int, through ...*Node) {
	t.Helper()
	for i := range keys {
		put(t, c, through[i%len(through)], fmt.Sprint("k", i), "v")
	}
}

// status returns the response of a node to GET /v1/status.
func (c *Cluster) status(n *Node) (s kv.Status) {
	c.t.Helper()
	must(c.t, json.Unmarshal(c.must(n, Request{Method: http.MethodGet, Path: "/v1/status"}).Body, &s))
	return s
}

// administer sends a change below /v1/auth/ through the first node, with the token "admin".
func (c *Cluster) administer(method, path, body string) {
	c.t.Helper()
	r := Request{Method: method, Path: "/v1/auth/" + path, Body: body, Header: as("admin")}
	c.must(c.Nodes[0], r, http.StatusNoContent)
}

// changeAccess changes tokens and policies at a node, without a token.
func changeAccess(t *testing.T, n *Node, change kv.AccessChange) {
	t.Helper()
	_, err := own(n).ChangeAccess(t.Context(), change, kv.Idempotency{}, &request.Trace{})
	must(t, err)
}

// enableTokens makes requests need a token. The token "admin" may manage tokens and policies.
func enableTokens(t *testing.T, n *Node) {
	t.Helper()
	changeAccess(t, n, kv.AccessChange{
		Enable:    true,
		SetPolicy: &kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}},
		SetToken:  &kv.Token{Name: "admin", Policy: "admin", Hash: kv.HashToken("admin")},
	})
}

// The tests mostly wait for elections and timeouts. Those that measure the heap of the process don't call t.Parallel.
func TestMain(m *testing.M) {
	nocloud.Isolate()
	long.Parallel(12)
	os.Exit(m.Run())
}

// steadyHeartbeat is the heartbeat timeout of startSteady. A leader outlasts a stall of the process of half as long.
const steadyHeartbeat = 6 * time.Second

// startSteady is like StartWith, for tests in which the leader must not change by itself. To replace a leader that falls
// silent takes steadyHeartbeat.
func startSteady(t *testing.T, nodes int, seed uint64, setUps ...func(*Node)) *Cluster {
	t.Helper()
	c := launch(t, nodes, seed, func(n *Node) {
		if nodes > 1 { // a single node never loses the lead
			n.heartbeat = steadyHeartbeat
		}
		for _, setUp := range setUps {
			setUp(n)
		}
	})
	if nodes > 1 {
		elect(t, c, c.Nodes[rand.New(rand.NewPCG(seed, 0)).IntN(nodes)])
	}
	// If another node has stood at the same time, the loser can remain a candidate until its election times out.
	c.until(60*time.Second, "the election to end", func() bool { return !slices.ContainsFunc(c.Nodes, stands) })
	c.AwaitReady(60 * time.Second)
	return c
}

// stands reports whether a node has no leader, or is a candidate. A candidate that follows a leader ignores a transfer
// of leadership. Its role is follower, so only raft's log shows it.
func stands(n *Node) bool {
	log := n.log.tail(1 << 20)
	entered := func(state string) int { return bytes.LastIndex(log, []byte("entering "+state+" state")) }
	return n.Running().Consensus().Leader() == "" || entered("candidate") > max(entered("follower"), entered("leader"))
}

// elect makes a node of a new cluster stand for election without waiting for its heartbeat timeout.
func elect(t *testing.T, c *Cluster, n *Node) {
	t.Helper()
	c.Await(60*time.Second, "the cluster to form", func() error {
		for _, n := range c.Nodes {
			if r := n.Running(); len(r.Consensus().Configuration()) == 0 || r.Replica().ClusterID() == "" {
				return errors.New(n.ID + " is no member")
			}
		}
		return nil
	})
	out, err := c.Net.Listen("elector", "elector:1")
	must(t, err)
	defer out.Close()
	r := n.Running()
	port := peer.Open(peer.Config{ServerID: "elector", ClusterID: r.Replica().ClusterID, Dial: out.DialContext, Logger: slog.New(slog.DiscardHandler)})
	defer port.Close()
	client := raft.NewNetworkTransport(raftDialer{port.Streams(peer.Raft), peer.Target{Server: r.ServerID(), Addr: n.cfg.RaftAdvertise}}, 1, 20*time.Second, io.Discard)
	defer client.Close()
	for _, n := range c.Nodes {
		if n.Running().Consensus().Term() > 1 {
			return // an election has begun
		}
	}
	stand := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	if err := client.TimeoutNow("", "", stand, &raft.TimeoutNowResponse{}); err != nil {
		t.Logf("%s waits for its timeout: %v", n.ID, err)
	}
}
