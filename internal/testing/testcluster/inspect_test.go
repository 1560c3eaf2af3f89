package testcluster

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/node"
)

// files returns the content and the modification time of all files and directories below dir.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		all[path] = info.ModTime().String()
		if e.IsDir() {
			return nil
		}
		b, err := os.ReadFile(path)
		all[path] += string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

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
		if a, err := c.Do(t.Context(), n, r); err != nil || a.Status/100 != 2 {
			t.Fatalf("%s %s: %d %s, %v", r.Method, r.Path, a.Status, a.Body, err)
		}
	}
	c.Await(10*time.Second, "the record of the member", func() error {
		if len(n.Running().FSM().Records()) == 0 {
			return errors.New("there is no snapshot")
		}
		return nil
	})
	dir := n.cfg.DataDir
	var out strings.Builder
	if err := node.Inspect(&out, dir, node.Inspection{}); err == nil || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("inspecting a running node: %v", err)
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	before := files(t, dir)
	if err := node.Inspect(&out, dir, node.Inspection{Keys: true, Log: true}); err != nil {
		t.Error(err)
	}
	if !maps.Equal(before, files(t, dir)) {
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
