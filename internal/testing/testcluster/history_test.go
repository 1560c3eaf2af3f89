package testcluster

import (
	"net/http"
	"testing"
	"time"
)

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
