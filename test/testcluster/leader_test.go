package testcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// Followers get requests that only the leader executes, as if another node took them for the leader. They reject the
// requests. A forwarded request must not be forwarded again, because two nodes with old information could send it back
// and forth.
func TestForwardedRequestsAreNotForwardedAgain(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	const id = "n9"
	out, err := c.Net.Listen(id, id+":out")
	must(t, err)
	defer out.Close()
	port := peer.Open(peer.Config{
		ServerID: id, ClusterID: leader.Running().Replica().ClusterID, Addr: id + ":70",
		Dial: network{net: c.Net, id: id, out: out}.DialContext, Logger: slog.New(slog.DiscardHandler),
	})
	defer port.Close()
	asker := peer.NewClient(port)
	defer asker.Close()
	ask := func(n *Node, body []byte) error {
		ctx := within(t, 10*time.Second)
		to := peer.Target{Server: n.Running().ServerID(), Addr: n.ID + ":70"}
		_, err := asker.Do(ctx, peer.Request{To: to, Body: body})
		return err
	}
	tx := kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "a", Value: []byte("v")}}}
	put, err := command.EncodeTxn(tx, 0, request.Author{})
	must(t, err)
	requests := []struct {
		name string
		body []byte
	}{
		{"a write", append([]byte{1, 0}, put...)}, {"a read index", []byte{2, 0}}, {"a recent index", []byte{3, 0}},
		{"a transfer", fmt.Appendf([]byte{4, 0}, `{"transfer":%q}`, leader.ID)}, // to the leader, so that it needs no election
	}
	before := leader.Running().Replica().Revision()
	for _, n := range c.except(leader) {
		for _, r := range requests {
			if err := ask(n, r.body); !errors.Is(err, kv.ErrNoLeader) {
				t.Errorf("%s at a follower: %v", r.name, err)
			}
		}
	}
	if after := leader.Running().Replica().Revision(); c.Leader() != leader || after != before {
		t.Errorf("a request was executed: the revision was %d and is %d, or the leader has changed", before, after)
	}
	for _, r := range requests {
		if err := ask(leader, r.body); err != nil {
			t.Errorf("%s at the leader: %v", r.name, err)
		}
	}
}

// Requests go through a follower to a leader that has just stopped responding. The test measures the time from the
// election of the next leader to their responses. A stall of the machine spoils the measurement, so it has several attempts.
func TestRequestsLeaveAFrozenLeader(t *testing.T) {
	t.Parallel()
	var err error
	for range 5 {
		if err = tryFrozenLeader(t); err == nil || t.Failed() {
			return
		}
		t.Log(err)
	}
	t.Error(err)
}

// tryFrozenLeader returns the failures that a stall can cause, and reports the others to t.
func tryFrozenLeader(t *testing.T) (spoiled error) {
	t.Helper()
	c := Start(t, 3, seedOf(t))
	leader := c.Leader()
	asked := c.except(leader)[1]
	store := asked.Running().Replica().Own()
	ctx := within(t, 30*time.Second)
	incr := func(key string, once kv.Idempotency) (kv.TxnResult, error) {
		return store.Txn(ctx, kv.Txn{Then: []kv.Op{{Kind: kv.OpIncr, Key: key, By: 1}}, Once: once}, &request.Trace{})
	}
	if _, err := incr("warm", kv.Idempotency{}); err != nil {
		return err
	}

	c.Net.Isolate(leader.ID, c.others(leader.ID)...)
	if asked.Running().Consensus().Leader() != leader.Running().ServerID() {
		return errors.New("the leader has changed too early")
	}
	type result struct {
		what string
		at   time.Time
		err  error
	}
	responses := make(chan result, 3)
	send := func(what string, do func() error) {
		go func() {
			err := do()
			responses <- result{what, time.Now(), err}
		}()
	}
	send("read", func() error {
		_, _, err := store.Get(ctx, "warm", kv.ReadOptions{}, nil, &request.Trace{})
		return err
	})
	send("write with a key", func() error {
		_, err := incr("keyed", kv.Idempotency{Key: "k"})
		return err
	})
	send("write without a key", func() error {
		_, err := incr("plain", kv.Idempotency{})
		return err
	})
	c.until(20*time.Second, "a new leader to be ready", func() bool {
		return slices.ContainsFunc(c.except(leader), func(n *Node) bool {
			return leadsReady(n) && asked.Running().Consensus().Leader() == n.Running().ServerID()
		})
	})
	elected := time.Now()
	for range cap(responses) {
		a := <-responses
		after := a.at.Sub(elected)
		t.Logf("%s: ended %v after the election: %v", a.what, after.Round(time.Millisecond), a.err)
		limit := 1500 * time.Millisecond // writes wait briefly for the old leader's response
		if a.what == "read" {
			limit = 300 * time.Millisecond
		}
		if after > limit {
			spoiled = errors.Join(spoiled, fmt.Errorf("%s: ended %v after the election", a.what, after))
		}
		switch {
		case a.what == "write without a key" && !errors.Is(a.err, kv.ErrOutcomeUnknown):
			t.Errorf("%s: %v; want an unknown outcome", a.what, a.err)
		case a.what != "write without a key" && a.err != nil:
			t.Errorf("%s: %v", a.what, a.err)
		}
	}
	for key, want := range map[string]string{"keyed": "1", "plain": ""} {
		it, _, err := store.Get(ctx, key, kv.ReadOptions{}, nil, &request.Trace{})
		if got := string(it.Value); got != want {
			t.Errorf("%s is %q, want %q: %v", key, got, want, err)
		}
	}
	return spoiled
}

// TestSlowDiskCostsTheLead: a leader whose log takes 300 ms for each write hands leadership
// over to the node whose disk is fast, not to the other slow one. No write fails, and the cluster keeps the new leader.
func TestSlowDiskCostsTheLead(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	old := c.Leader()
	slow, fast := c.except(old)[0], c.except(old)[1]
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i := range 4 {
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				a, err := c.Do(t.Context(), c.Nodes[i%3], Request{Method: http.MethodPut, Path: fmt.Sprintf("/v1/kv/k%d", i), Body: fmt.Sprint(n)})
				if err != nil || a.Status >= 300 {
					t.Errorf("put: %d %s, %v", a.Status, a.Body, err)
				}
			}
		})
	}
	old.SlowLog(300 * time.Millisecond)
	slow.SlowLog(250 * time.Millisecond)
	began := time.Now()
	c.until(10*time.Second, "the fast node to lead", func() bool { return fast.Running().Consensus().IsLeader() })
	t.Logf("leadership moved after %v", time.Since(began))
	s := fast.Running().Replica().Status()
	term := s.Term
	// A quorum includes a slow disk, so this takes several times as long as a decision.
	atLeast(c, 30*time.Second, "more writes", s.Revision+40, func() kv.Revision {
		return fast.Running().Replica().Status().Revision
	})
	if now := fast.Running().Consensus().Term(); now != term {
		t.Errorf("the leader changed again: term %d, then %d", term, now)
	}
}
