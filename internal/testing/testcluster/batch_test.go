package testcluster

import (
	"net/http"
	"strings"
	"testing"
)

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
