package testcluster

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// An export that is loaded again gives the same content, with every expiry time exact to the millisecond.
func TestLoadKeepsContent(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	do := func(node int, method, path, body string, header ...string) Response {
		t.Helper()
		r := Request{Method: method, Path: path, Body: body, Header: blackbox.Header(header...)}
		return c.must(c.Nodes[node], r)
	}
	hash := func(revision string) string {
		t.Helper()
		do(0, http.MethodGet, "/v1/kv?limit=1&min_revision="+revision, "")
		s := c.status(c.Nodes[0])
		if s.Digest.ContentHash == "" {
			t.Fatalf("%+v", s)
		}
		return s.Digest.ContentHash
	}
	// There are enough lines that reading them takes some milliseconds.
	var lines strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&lines, `{"key":"key %d","value":"%s","content_type":"text/%d","ttl":%d}`+"\n", i, strings.Repeat("v", 200), i%4, 3600+i)
	}
	first := do(2, http.MethodPost, "/v1/kv", lines.String(), "Content-Type", "application/x-ndjson")
	before := hash(first.Header.Get("Sett-Revision"))
	export := do(1, http.MethodGet, "/v1/kv?consistency=linearizable", "", "Accept", "application/x-ndjson")
	do(0, http.MethodDelete, "/v1/kv?all=true", "")
	for node := range 3 {
		a := do(node, http.MethodPost, "/v1/kv", string(export.Body), "Content-Type", "application/x-ndjson")
		if after := hash(a.Header.Get("Sett-Revision")); after != before {
			t.Errorf("loaded through node %d the content is %s, before %s", node, after, before)
		}
	}
}
