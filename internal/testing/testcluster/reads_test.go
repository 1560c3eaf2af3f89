package testcluster

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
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
