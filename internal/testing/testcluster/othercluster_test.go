package testcluster

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"
)

// Two clusters have the same revisions for different changes. Neither a cursor nor a backup of one may mix them up.
func TestRevisionsOfAnotherCluster(t *testing.T) {
	t.Parallel()
	seed := seedOf(t)
	lost, next := Start(t, 1, seed), Start(t, 1, seed+1)
	revision := func(a Response) uint64 {
		t.Helper()
		rev, err := strconv.ParseUint(a.Header.Get("Sett-Revision"), 10, 64)
		must(t, err)
		return rev
	}
	put := func(c *Cluster, keys ...string) (a Response) {
		for _, key := range keys {
			a = c.must(c.Nodes[0], Request{Method: http.MethodPut, Path: "/v1/kv/" + key, Body: "v"})
		}
		return a
	}
	ours, theirs := put(lost, "a/1", "b/1", "c"), put(next, "a/2", "b/2", "d", "e")
	if a, b := ours.Header.Get("Sett-Cluster"), theirs.Header.Get("Sett-Cluster"); a == "" || a == b {
		t.Errorf("the clusters name themselves %q and %q", a, b)
	}

	for _, options := range []string{"", "&reverse=1", "&delimiter=/", "&delimiter=/&reverse=1"} {
		list := Request{Method: http.MethodGet, Path: "/v1/kv?limit=1" + options}
		var page struct{ Next string }
		must(t, json.Unmarshal(lost.must(lost.Nodes[0], list).Body, &page))
		list.Path += "&after=" + page.Next
		lost.must(lost.Nodes[0], list)
		if a, err := next.Do(t.Context(), next.Nodes[0], list); err != nil || a.Status != http.StatusGone {
			t.Errorf("%s at the other cluster: %d %s, %v", list.Path, a.Status, a.Body, err)
		}
	}

	restore := Request{Method: http.MethodPut, Path: "/v1/snapshot", Body: string(lost.must(lost.Nodes[0], Request{Method: http.MethodGet, Path: "/v1/snapshot"}).Body)}
	last := revision(put(lost, "c", "c", "c"))
	if rev := revision(next.must(next.Nodes[0], restore)); rev < last+1_000_000_000 {
		t.Errorf("the other cluster continues at revision %d; the backup's cluster reached %d", rev, last)
	}
	if rev := revision(lost.must(lost.Nodes[0], restore)); rev != last+1 {
		t.Errorf("the backup's own cluster continues at revision %d after %d", rev, last)
	}
}
