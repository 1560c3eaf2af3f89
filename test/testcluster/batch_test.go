package testcluster

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// sendBatch returns the results of lines in their order.
func sendBatch(t *testing.T, n *Node, header http.Header, lines ...string) []wire.BatchLine {
	t.Helper()
	a, err := n.cluster.Do(t.Context(), n, Request{Method: http.MethodPost, Path: wire.BatchPath, Header: header, Body: strings.Join(lines, "\n")})
	must(t, err)
	results := make([]wire.BatchLine, len(lines))
	for line := range bytes.Lines(a.Body) {
		var r wire.BatchLine
		err := r.ParseResult(line)
		must(t, err)
		results[r.Call] = r
	}
	return results
}

func TestEachWriteOfABatchNeedsItsPermission(t *testing.T) {
	t.Parallel()
	l := startLocked(t, 1)
	l.must("PUT", "/v1/auth/policies/own", `{"prefixes":[{"prefix":"own/","rights":["read","write"]}],"cluster":[]}`)
	l.must("PUT", "/v1/auth/tokens/writer", fmt.Sprintf(`{"policy":"own","sha256":%q}`, hashOf("writer")))
	for round := range 20 { // a batch that begins slowly stages nothing
		results := sendBatch(t, l.Node, as("writer"),
			`{"method":"PUT","path":"/v1/kv/other/k"}`,
			`{"method":"POST","path":"/v1/kv/own/n?op=incr"}`,
			`{"method":"DELETE","path":"/v1/kv/own/n"}`,
			`{"method":"PUT","path":"/v1/kv/own/n","headers":{"If-Match":"\"99999\""}}`)
		for i, want := range []int{403, 200, 403, 412} {
			if r := results[i]; r.Status != want || want == 200 && string(r.Body) != fmt.Sprint(round+1) {
				t.Fatalf("call %d: %d %s, want %d", i, r.Status, r.Body, want)
			}
		}
	}
}

// The leader has proposed the writes of a batch when it loses its quorum.
func TestWritesOfABatchOutliveTheirLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	leader := c.Leader()
	put(t, c, leader, "k", "v")
	const writes = 20
	var lines []string
	for i := range writes {
		lines = append(lines, fmt.Sprintf(`{"method":"POST","path":"/v1/kv/keyed?op=incr&timeout=2m","headers":{"Idempotency-Key":"%d"}}`, i),
			`{"method":"POST","path":"/v1/kv/bare?op=incr&timeout=2m"}`)
	}
	c.Net.Isolate(leader.ID, c.others(leader.ID)...)
	done := make(chan []wire.BatchLine, 1)
	go func() {
		defer close(done)
		done <- sendBatch(t, leader, nil, lines...)
	}()
	c.until(time.Minute, "another leader", func() bool { return slices.ContainsFunc(c.except(leader), leadsReady) })
	c.Net.Heal()
	applied, unknown := 0, 0
	for i, r := range <-done {
		switch {
		case r.Status == http.StatusOK:
			applied += i % 2
		case i%2 == 1 && strings.Contains(string(r.Body), `"outcome":"unknown"`):
			unknown++
		default:
			t.Errorf("call %d: %d %s", i, r.Status, r.Body)
		}
	}
	count := func(key string) (n int) {
		_, _ = fmt.Sscan(string(c.must(c.Leader(), Request{Method: "GET", Path: "/v1/kv/" + key}, 200, 404).Body), &n) // 0 if it is absent
		return n
	}
	if keyed, bare := count("keyed"), count("bare"); keyed != writes || bare < applied || bare > applied+unknown {
		t.Errorf("%d keyed writes gave %d; %d other successes and %d unknown outcomes gave %d", writes, keyed, applied, unknown, bare)
	}
}

func TestWriteBelowItsFloorEndsAtOnce(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	write := func(n *Node, number int, statuses ...int) Response {
		key := fmt.Sprintf("sett-seq:%026d:%d:%[2]d", 1, number)
		return c.must(n, Request{Method: "PUT", Path: "/v1/kv/k?timeout=10m", Header: http.Header{"Idempotency-Key": {key}}}, statuses...)
	}
	for _, n := range c.Nodes {
		c.Await(time.Minute, "the newest feature level", func() error { return levelOf(n) })
	}
	write(c.Leader(), 1)
	for _, n := range c.Nodes {
		var p wire.Problem
		must(t, wire.Unmarshal(write(n, 0, http.StatusGatewayTimeout).Body, &p))
		if p.Reason != kv.ReasonForgotten || p.Outcome != kv.OutcomeUnknown || p.Hint != "" || strings.Contains(p.Detail, "retry") {
			t.Errorf("%s: %+v", n.ID, p)
		}
	}
}
