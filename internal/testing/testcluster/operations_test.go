package testcluster

import (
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
	want := map[string]int{"cluster-formed": 5, "member-demoted": 2, "member-promoted": 3, "settings-changed": 1, "member-removed": 2, "member-added": 1}
	event := regexp.MustCompile(` event=([a-z-]+)`)
	c.Await(30*time.Second, "each change to be logged once", func() error {
		events := map[string]int{}
		for _, n := range c.Nodes {
			for _, m := range event.FindAllSubmatch(n.log.tail(1<<20), -1) {
				events[string(m[1])]++
			}
		}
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
