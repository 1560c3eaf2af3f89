package testcluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// Transactions read a big value many times on an idle cluster, each under its own idempotency key. Read-only transactions
// must not be recorded, or their results would fill the table of idempotency keys.
func TestTransactionsThatReadCostNothing(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	value := strings.Repeat("v", 1<<20)
	put(t, c, c.Nodes[0], "big", value)
	const reads = 30
	before := c.status(c.Leader()).LastLogIndex
	for i := range reads {
		n := c.Nodes[i%len(c.Nodes)]
		a, err := c.Do(within(t, 10*time.Second), n, Request{
			Method: http.MethodPost, Path: "/v1/txn", Body: `{"if":[{"key":"big","exists":true}],"then":[{"get":{"key":"big"}}]}`,
			Header: http.Header{"Idempotency-Key": {fmt.Sprint("read ", i)}},
		})
		if err != nil || a.Status != http.StatusOK || !strings.Contains(string(a.Body), value) || a.Header.Get("Sett-Served-By") != n.ID {
			t.Fatalf("read %d at %s: %d %.200s, %v", i, n.ID, a.Status, a.Body, err)
		}
	}
	// A leader may still write some entries about its members.
	if after := c.status(c.Leader()).LastLogIndex; after-before > reads/2 {
		t.Errorf("%d reads made %d entries in the log", reads, after-before)
	}
}

// The reads of a batch share a question to the leader, but never one that was asked before the batch arrived.
func TestIsolatedNodeServesNoReadOfBatch(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	put(t, c, leader, "k", "v")
	served := func(n *Node, timeout string) int {
		t.Helper()
		line := `{"method":"GET","path":"/v1/kv/k?timeout=` + timeout + `"}` + "\n"
		a, err := c.Do(t.Context(), n, Request{Method: http.MethodPost, Path: "/v1/batch", Body: strings.Repeat(line, 20)})
		if err != nil || strings.Count(string(a.Body), "\n") != 20 {
			t.Fatalf("%s: %v: %s", n.ID, err, a.Body)
		}
		return strings.Count(string(a.Body), `"status":200,`)
	}
	for _, n := range c.Nodes {
		if got := served(n, "1m"); got != 20 {
			t.Fatalf("%s served %d of 20 reads", n.ID, got)
		}
	}
	defer c.Net.Heal()
	for _, n := range c.Nodes {
		c.Net.Isolate(n.ID, c.others(n.ID)...)
	}
	for _, n := range c.Nodes {
		if got := served(n, "50ms"); got != 0 {
			t.Errorf("%s served %d reads without a quorum", n.ID, got)
		}
	}
}

func TestStaleReadSeesTheWritesOfItsNode(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	follower := c.except(c.Leader())[0]
	store := follower.Running().Replica().Own()
	write := func(key string) {
		t.Helper()
		_, err := store.Txn(t.Context(), kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: key}}}, &request.Trace{})
		must(t, err)
	}
	read := func(ctx context.Context, key string) error {
		_, _, err := store.Get(ctx, key, kv.ReadOptions{Consistency: kv.Stale}, nil, &request.Trace{})
		return err
	}
	follower.SlowLog(20 * time.Millisecond) // the other two commit without it
	for i := range 20 {
		key, began := fmt.Sprint("k", i), time.Now()
		write(key)
		// A read stops waiting after 3 s, which a stalled machine can cause.
		if err := read(t.Context(), key); err != nil && time.Since(began) < 3*time.Second {
			t.Fatalf("read %s after its write: %v", key, err)
		}
	}

	// The follower is cut off before it learns that its last write is committed.
	follower.SlowLog(200 * time.Millisecond)
	write("last")
	c.Net.Isolate(follower.ID, c.others(follower.ID)...)
	ctx := within(t, time.Minute)
	if err := read(ctx, "last"); err != nil && !errors.Is(err, kv.ErrNotFound) || ctx.Err() != nil {
		t.Errorf("a stale read without a quorum: %v, %v", err, ctx.Err())
	}
}

// A revision that the cluster has not reached can be neither compacted nor pinned. After such a compaction, every read
// would fail with 410.
func TestFutureHistoryIsRejected(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	ctx := within(t, 30*time.Second)
	do := func(n *Node, r Request, want int) {
		t.Helper()
		if _, err := c.try(ctx, n, r, want); err != nil {
			t.Errorf("with the body %q, want %d: %v", r.Body, want, err)
		}
	}
	do(c.Nodes[0], Request{Method: http.MethodPut, Path: "/v1/kv/a", Body: "v"}, http.StatusCreated)
	for _, n := range c.Nodes {
		do(n, Request{Method: http.MethodPost, Path: "/v1/compact", Body: `{"revision":1000}`}, http.StatusBadRequest)
		do(n, Request{Method: http.MethodPost, Path: "/v1/pins", Body: `{"revision":3,"ttl":"1m"}`}, http.StatusBadRequest)
		do(n, Request{Method: http.MethodGet, Path: "/v1/kv/a"}, http.StatusOK)
		do(n, Request{Method: http.MethodGet, Path: "/v1/kv?prefix=a"}, http.StatusOK)
	}
	do(c.Nodes[1], Request{Method: http.MethodPost, Path: "/v1/pins", Body: `{"revision":1,"ttl":"1m"}`}, http.StatusOK)
	do(c.Nodes[2], Request{Method: http.MethodPost, Path: "/v1/compact", Body: `{"revision":1}`}, http.StatusOK)
}
