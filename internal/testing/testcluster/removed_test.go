package testcluster

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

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
