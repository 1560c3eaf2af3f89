package testcluster

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/node"
)

// TestInspect prints the data directory of a stopped node. The directory has every durable format, and must be unchanged
// afterwards.
func TestInspect(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, seedOf(t))
	n := c.Nodes[0]
	big := strings.Repeat("b", 100_000)
	var many strings.Builder // enough keys for the digest to be written
	for i := range 1100 {
		fmt.Fprintf(&many, `{"key":"many/%d","value":""}`+"\n", i)
	}
	for _, r := range []Request{
		{Method: "PUT", Path: "/v1/kv/a", Body: "first"},
		{Method: "PUT", Path: "/v1/kv/a", Body: "second", Header: http.Header{"Idempotency-Key": {"k"}}},
		{Method: "PUT", Path: "/v1/kv/big", Body: big},
		{Method: "PUT", Path: "/v1/kv/brief?ttl=1h", Body: "x"},
		{Method: "POST", Path: "/v1/snapshot"},
		{Method: "DELETE", Path: "/v1/kv/big"},
		{Method: "POST", Path: "/v1/pins", Body: `{"revision":2,"ttl":"1h"}`, Header: http.Header{"Content-Type": {"application/json"}}},
		{Method: "POST", Path: "/v1/kv", Body: many.String(), Header: http.Header{"Content-Type": {"application/x-ndjson"}}},
	} {
		c.must(n, r)
	}
	c.until(10*time.Second, "the record of the member", func() bool { return len(n.Running().FSM().Records()) != 0 })
	dir := n.cfg.DataDir
	var out strings.Builder
	if err := node.Inspect(&out, dir, node.Inspection{}); err == nil || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("inspecting a running node: %v", err)
	}
	must(t, n.Stop())
	before := check.Files(t, dir)
	if err := node.Inspect(&out, dir, node.Inspection{Keys: true, Log: true}); err != nil {
		t.Error(err)
	}
	if !maps.Equal(before, check.Files(t, dir)) {
		t.Error("the data directory has changed")
	}
	for _, part := range []string{
		"node: n1, server ", "\ncluster: ", "\nfounder: n1, ", "votes, written ", "votes in the database: CurrentTerm=2 ", "raft log: entries 1 to ",
		"LogConfiguration ", `txn put "a" "first"`, "snapshot in gen-", "unfinished commands: 0", "state: applied entry ",
		"settings: history retention ", "member/", "pin/", "digest: revision ",
		`key "a" of set 0: revision 3, created 2, version 2, `, `history of "a" of set 0: revision 2, created 2, version 1, `, `, ended 3, "first"`,
		"piece 1 of value 1 of revision 4 of set 0: 34464 bytes", `put "a",`, `delete "big",`, "stored result of ", "stored result at ", `of "brief"`,
	} {
		if !strings.Contains(out.String(), part) {
			t.Errorf("%q is missing", part)
		}
	}
	for line := range strings.Lines(out.String()) {
		if strings.ContainsAny(line, "{}") {
			t.Errorf("a line has a struct: %s", line)
		}
	}
	if strings.Contains(out.String(), "cannot be read") || strings.Contains(out.String(), "unknown kind") {
		t.Error("some content can't be read")
	}
	if t.Failed() {
		t.Log(out.String()[:min(out.Len(), 20_000)])
	}
}
