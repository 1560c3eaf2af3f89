package testcluster

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"
)

// A token that has ended stays ended while its node restarts and doesn't know the time yet.
func TestExpiredTokensStayExpiredThroughRestarts(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, seedOf(t))
	n := c.Nodes[0]
	c.administer("POST", "enable", fmt.Sprintf(`{"sha256":%q}`, hashOf("admin")))
	c.administer("PUT", "policies/all", `{"prefixes":[{"prefix":"","rights":["read","write"]}],"cluster":[]}`)
	c.administer("PUT", "tokens/short", fmt.Sprintf(`{"policy":"all","sha256":%q,"expires_at":%q}`, hashOf("short"), time.Now().Add(time.Second).UTC().Format(time.RFC3339Nano)))
	requests := []Request{
		{Method: "PUT", Path: "/v1/kv/k", Body: "v"}, {Method: "GET", Path: "/v1/kv/k"}, {Method: "GET", Path: "/v1/kv/k?consistency=leader"},
		{Method: "POST", Path: "/v1/txn", Body: `{"then":[{"get":{"key":"k"}}]}`},
	}
	ended := func(r Request) error {
		r.Header = as("short")
		_, err := c.try(t.Context(), n, r, http.StatusUnauthorized)
		return err
	}
	c.Await(20*time.Second, "the token's end", func() error { return ended(requests[1]) })

	must(t, n.Stop())
	n.SetClock(time.Minute) // the node was down for a minute
	must(t, n.Start())
	var all sync.WaitGroup
	for _, r := range requests {
		all.Go(func() {
			if err := ended(r); err != nil {
				t.Errorf("after a restart: %v", err)
			}
		})
	}
	all.Wait()
}
