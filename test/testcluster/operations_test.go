package testcluster

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
)

// Each administrative request is sent through every node at the same time, and then through every node again. All
// succeed, and the change is made and logged once.
func TestAdministrationCanBeRetried(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 5, seedOf(t))
	nodes := slices.Clone(c.Nodes)
	send := func(n *Node, method, path, body string) Response {
		ctx := within(t, 30*time.Second)
		a, err := c.Do(ctx, n, Request{Method: method, Path: path, Body: body, Header: http.Header{"Idempotency-Key": {"one for all"}}})
		if err != nil {
			t.Errorf("%s %s at %s: %v", method, path, n.ID, err)
		}
		return a
	}
	// sendEverywhere returns the statuses of the responses, each of which must contain text.
	sendEverywhere := func(method, path, body, text string, statuses ...int) (seen []int) {
		t.Helper()
		var mu sync.Mutex
		check := func(n *Node) {
			a := send(n, method, path, body)
			mu.Lock()
			defer mu.Unlock()
			seen = append(seen, a.Status)
			if !slices.Contains(statuses, a.Status) || !strings.Contains(string(a.Body), text) || a.Header.Get("Sett-Replayed") != "" {
				t.Errorf("%s %s %s at %s: %d %s; want %d with %s", method, path, body, n.ID, a.Status, a.Body, statuses, text)
			}
		}
		var wg sync.WaitGroup
		for _, n := range nodes {
			wg.Go(func() { check(n) })
		}
		wg.Wait()
		for _, n := range nodes {
			check(n)
		}
		return seen
	}
	follower := func() *Node {
		t.Helper()
		l := c.Leader()
		return nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n != l })]
	}

	for range 2 {
		to := follower().ID
		sendEverywhere("POST", "/v1/cluster/transfer", fmt.Sprintf(`{"to":%q}`, to), fmt.Sprintf(`{"leader":%q}`, to), 200)
		if l := c.Leader(); l.ID != to {
			t.Errorf("%s leads, not %s", l.ID, to)
		}
	}
	for _, id := range []string{follower().ID, c.Leader().ID} {
		sendEverywhere("POST", "/v1/cluster/members/"+id+"/demote", "", `"voter":false`, 200)
		sendEverywhere("POST", "/v1/cluster/members/"+id+"/promote", "", `"voter":true`, 200)
	}
	sendEverywhere("PUT", "/v1/cluster/settings", `{"max_key_bytes":99}`, `"max_key_bytes":99,`, 200)
	sendEverywhere("POST", "/v1/snapshot", "", "snapshot_index", 200)
	put(t, c, nodes[0], "a", "1")
	sendEverywhere("POST", "/v1/compact", `{"revision":1}`, `{"compacted_to":1,`, 200)

	gone := follower()
	for _, n := range []*Node{gone, c.Leader()} {
		nodes = slices.DeleteFunc(nodes, func(other *Node) bool { return other == n })
		sendEverywhere("DELETE", "/v1/cluster/members/"+n.ID, "", "", 204)
	}
	sendEverywhere("DELETE", "/v1/cluster/members/nobody", "", "unknown member", 404)

	back := gone.cfg
	spec := fmt.Sprintf(`{"id":%q,"raft_addr":%q,"http_addr":%q}`, back.ID, back.RaftAdvertise, back.HTTPAdvertise)
	added := 0
	for _, status := range sendEverywhere("POST", "/v1/cluster/members", spec, fmt.Sprintf(`"id":%q`, back.ID), 200, 201) {
		if status == http.StatusCreated {
			added++
		}
	}
	if added != 1 {
		t.Errorf("the node was added %d times", added)
	}
	var info struct{ Members []struct{ ID string } }
	if err := json.Unmarshal(send(nodes[0], "GET", "/v1/cluster", "").Body, &info); err != nil || len(info.Members) != 4 {
		t.Errorf("members %+v: %v", info, err)
	}

	// The third promotion is that of the added node, once it has caught up.
	want := map[string]int{
		"member-demoted": 2, "member-promoted": 3, "settings-changed": 1, "member-removed": 2, "member-added": 1,
	}
	event := regexp.MustCompile(` event=([a-z-]+)`)
	c.Await(30*time.Second, "each change to be logged once", func() error {
		events := map[string]int{}
		for _, n := range c.Nodes {
			for _, m := range event.FindAllSubmatch(n.log.tail(1<<20), -1) {
				events[string(m[1])]++
			}
		}
		delete(events, "cluster-formed") // a slow founder gets its configuration from the leader instead
		if !maps.Equal(events, want) {
			return fmt.Errorf("logged %v, want %v", events, want)
		}
		return nil
	})
}

// GET /badger/stats counts writes and reads, and agrees with /metrics.
func TestStorageStats(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, seedOf(t))
	n := c.Nodes[0]
	fetch := func(path string) string {
		t.Helper()
		return string(c.must(n, Request{Method: http.MethodGet, Path: path}, http.StatusOK).Body)
	}
	stats := func() (s kv.StorageStats) {
		t.Helper()
		must(t, json.Unmarshal([]byte(fetch("/badger/stats")), &s))
		return s
	}
	metric := func(metrics, name string) float64 {
		t.Helper()
		_, rest, _ := strings.Cut(metrics, "\n"+name+" ")
		text, _, _ := strings.Cut(rest, "\n")
		v, err := strconv.ParseFloat(text, 64)
		if err != nil {
			t.Fatalf("metric %s: %v", name, err)
		}
		return v
	}
	put(t, c, n, "first", "1")
	before := stats()
	put(t, c, n, "a", "1")
	fetch("/v1/kv/a")
	after := stats()
	if after.Writes <= before.Writes || after.Reads <= before.Reads || after.Log.Writes <= before.Log.Writes {
		t.Errorf("a put and a get changed %+v to %+v", before, after)
	}
	// The node writes by itself, too, so the two responses can differ for a moment.
	c.Await(20*time.Second, "the metrics to agree", func() error {
		s, metrics := stats(), fetch("/metrics")
		if got, want := metric(metrics, "sett_data_bytes"), s.LSMBytes+s.ValueLogBytes; got != float64(want) {
			return fmt.Errorf("sett_data_bytes is %v, but the statistics say %d", got, want)
		}
		return nil
	})
	if free := metric(fetch("/metrics"), "sett_disk_free_bytes"); free < 1<<20 {
		t.Errorf("%v bytes of the disk are free", free)
	}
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
		`settings: {"HistoryRetention":`, "member/", "pin/", "digest: revision ",
		`key "a" of set 0: revision 3, created 2, version 2, `, `history of "a" of set 0: revision 2, created 2, version 1, `, `, ended 3, "first"`,
		"piece 1 of value 1 of revision 4 of set 0: 34464 bytes", `put "a",`, `delete "big",`, "stored result of ", "stored result at ", `of "brief"`,
	} {
		if !strings.Contains(out.String(), part) {
			t.Errorf("%q is missing", part)
		}
	}
	for line := range strings.Lines(out.String()) {
		if text, _, _ := strings.Cut(line, `{"`); strings.ContainsAny(text, "{}") { // stored JSON is printed as it is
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

// Raft must stop and the stores must close even if requests have used up the time of the shutdown.
func TestShutdownClosesTheStoresAfterItsDeadline(t *testing.T) {
	t.Parallel()
	n := Start(t, 1, seedOf(t)).Nodes[0]
	ctx, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	if err := n.Running().Shutdown(ctx); err != nil {
		t.Error(err)
	}
}
