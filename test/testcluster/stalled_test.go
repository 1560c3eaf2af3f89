package testcluster

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
)

const (
	stalledKeys       = 24
	stalledValueBytes = 1 << 20
	stalledBudget     = 6 << 20
)

// stalling is a cluster with big values, and clients that take only the first bytes of a response.
type stalling struct {
	*Cluster
	client    *http.Client
	revisions [stalledKeys]int // of the values
}

// stalledValue returns a value that differs for each key, and is six times as long in JSON.
func stalledValue(i int) string {
	return fmt.Sprintf("%02d", i) + strings.Repeat("\x01", stalledValueBytes-2)
}

func startStalling(t *testing.T, nodes, keys int) *stalling {
	t.Helper()
	s := &stalling{Cluster: startSteady(t, nodes, seedOf(t), func(n *Node) { n.cfg.MaxInflightBytes = stalledBudget })}
	out, err := s.Net.Listen(Client, Client+":2")
	must(t, err)
	// The network's buffers are in this process, too. A small window of HTTP/2 keeps them empty.
	var h2 http.Protocols
	h2.SetUnencryptedHTTP2(true)
	s.client = &http.Client{Transport: &http.Transport{
		DialContext: network{net: s.Net, id: Client, out: out}.DialContext,
		Protocols:   &h2, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 32 << 10},
	}}
	t.Cleanup(s.client.CloseIdleConnections)
	for i := range keys {
		a := s.must(s.Leader(), Request{Method: http.MethodPut, Path: fmt.Sprintf("/v1/kv/big/%02d", i), Body: stalledValue(i)})
		s.revisions[i], err = strconv.Atoi(a.Header.Get("Sett-Revision"))
		must(t, err)
	}
	return s
}

// open returns when the headers of the response have arrived. The response stays open until ctx ends.
func (s *stalling) open(ctx context.Context, t *testing.T, n *Node, r Request) (int, *bufio.Reader) {
	t.Helper()
	status, body, err := s.tryOpen(ctx, n, r)
	must(t, err)
	return status, body
}

func (s *stalling) tryOpen(ctx context.Context, n *Node, r Request) (int, *bufio.Reader, error) {
	resp, err := r.Open(ctx, s.client, n.url())
	if err != nil {
		return 0, nil, err
	}
	context.AfterFunc(ctx, func() { _ = resp.Body.Close() })
	return resp.StatusCode, bufio.NewReader(resp.Body), nil
}

// gauge returns the value of a metric, or 0 if the node has none.
func (s *stalling) gauge(t *testing.T, n *Node, name string) int {
	t.Helper()
	_, rest, _ := strings.Cut(string(s.must(n, Request{Method: http.MethodGet, Path: "/metrics?name[]=" + name}).Body), "\n"+name+" ")
	v, _ := strconv.ParseFloat(strings.TrimSpace(rest), 64)
	return int(v)
}

func (s *stalling) awaitGauge(t *testing.T, n *Node, name string, want func() int) {
	t.Helper()
	s.Await(20*time.Second, name, func() error {
		if got, want := s.gauge(t, n, name), want(); got != want {
			return fmt.Errorf("it is %d, want %d", got, want)
		}
		return nil
	})
}

// hog fills the memory for big responses of n until free is called.
func (s *stalling) hog(t *testing.T, n *Node) (free func()) {
	t.Helper()
	ctx, free := context.WithCancel(t.Context())
	for s.gauge(t, n, "sett_response_bytes") <= stalledBudget*3/4 {
		if status, _ := s.open(ctx, t, n, Request{Method: http.MethodGet, Path: "/v1/kv/big/00"}); status != http.StatusOK {
			t.Fatalf("status %d", status)
		}
	}
	return free
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// heapGrowth returns how much the live heap has grown. It measures again for a while if that is more than want, because the
// stores take memory for a moment when they flush or merge. A stalled client is given up much later.
func heapGrowth(before, want int) int {
	for began := time.Now(); ; {
		if took := liveHeap() - before; took <= want || time.Since(began) > 3*time.Second {
			return took
		}
	}
}

// TestStalledReadersTakeBoundedMemory: on each path, clients ask for different big values and then read nothing. The node's
// memory stays near its budget, and writes and small reads go on.
func TestStalledReadersTakeBoundedMemory(t *testing.T) {
	long.Test(t)
	s := startStalling(t, 1, stalledKeys)
	n := s.Nodes[0]
	get := func(path, accept string) Request {
		return Request{Method: http.MethodGet, Path: path, Header: http.Header{"Accept": {accept}}}
	}
	txn := func(ops string) Request {
		return Request{Method: http.MethodPost, Path: "/v1/txn", Body: `{"then":[` + ops + `]}`}
	}
	for name, request := range map[string]func(key string, rev int) Request{
		"get":     func(k string, _ int) Request { return get("/v1/kv/"+k, "application/json") },
		"history": func(k string, rev int) Request { return get(fmt.Sprint("/v1/kv/", k, "?revision=", rev), "*/*") },
		"page":    func(k string, _ int) Request { return get("/v1/kv?prefix="+k, "*/*") },
		"stream":  func(k string, _ int) Request { return get("/v1/kv?prefix="+k, "application/x-ndjson") },
		"watch":   func(k string, rev int) Request { return get(fmt.Sprint("/v1/watch?key=", k, "&from=", rev), "*/*") },
		"read":    func(k string, _ int) Request { return txn(`{"get":{"key":"` + k + `"}}`) },
		"write": func(k string, _ int) Request {
			return txn(`{"put":{"key":"w","value":""}},{"get":{"key":"` + k + `"}}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, hangUp := context.WithCancel(t.Context())
			var readers sync.WaitGroup
			defer s.awaitGauge(t, n, "sett_response_bytes", func() int { return 0 })
			defer readers.Wait()
			defer hangUp()
			var empty atomic.Int64 // responses that have no byte yet
			var served atomic.Int64
			before := liveHeap()
			for i := range stalledKeys {
				empty.Add(1)
				readers.Go(func() {
					defer empty.Add(-1)
					status, body, err := s.tryOpen(ctx, n, request(fmt.Sprintf("big/%02d", i), s.revisions[i]))
					switch {
					case ctx.Err() != nil: // the response has waited until the end of the test
					case status == http.StatusOK:
						if _, err := body.ReadByte(); err == nil {
							served.Add(1)
						}
					case status != http.StatusTooManyRequests:
						t.Errorf("status %d: %v", status, err)
					}
				})
			}
			s.awaitGauge(t, n, "sett_responses_waiting", func() int { return int(empty.Load()) })
			limit := 3 * stalledBudget
			if name == "page" { // the lead exceeds the budget by the JSON of a whole value, and each waiting page has a buffer
				limit += 6 * stalledValueBytes
			}
			took := heapGrowth(before, limit)
			t.Logf("%d responses, and %d that wait, take %d KiB", served.Load(), empty.Load(), took>>10)
			if served.Load() == 0 || took > limit {
				t.Error("want some responses, and less memory")
			}
			s.must(n, Request{Method: http.MethodPut, Path: "/v1/kv/other", Body: strings.Repeat("v", 100<<10)})
			s.must(n, get("/v1/kv/other", "application/json"))
			s.must(n, get("/v1/kv?keys_only=1", "*/*"))
		})
	}
}

// TestPageOfABigValueIsNotBuiltWhole: a page with one value whose JSON is longer than a page costs about the value.
func TestPageOfABigValueIsNotBuiltWhole(t *testing.T) {
	long.Test(t)
	const size = 4 << 20
	s := startStalling(t, 1, 0)
	n := s.Nodes[0]
	s.must(n, Request{Method: http.MethodPut, Path: "/v1/kv/docs/big", Body: string(make([]byte, size))})
	before := liveHeap()
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	status, body := s.open(ctx, t, n, Request{Method: http.MethodGet, Path: "/v1/kv?prefix=docs/"})
	if took := heapGrowth(before, 3*size); status != http.StatusOK || took > 3*size {
		t.Errorf("status %d, %d KiB", status, took>>10)
	}
	page, err := io.ReadAll(body)
	if text := string(page); err != nil || strings.Count(text, `\u0000`) != size || !strings.HasSuffix(text, `}],"count":1,"more":false}`+"\n") {
		t.Errorf("%d bytes that end with %q: %v", len(text), text[max(0, len(text)-100):], err)
	}
}

// TestLongResponsesWaitForMemory: responses that have begun, and a restore, wait while stalled clients hold all memory,
// and then complete.
func TestLongResponsesWaitForMemory(t *testing.T) {
	t.Parallel()
	s := startStalling(t, 1, 2)
	n := s.Nodes[0]
	s.must(n, Request{Method: http.MethodPut, Path: "/v1/kv/bigger", Body: strings.Repeat("b", 3<<20)})
	waits := func(t *testing.T, begin func()) {
		t.Helper()
		s.awaitGauge(t, n, "sett_response_bytes", func() int { return 0 })
		defer s.hog(t, n)()
		begin()
		s.awaitGauge(t, n, "sett_responses_waiting", func() int { return 1 })
	}
	since := strconv.Itoa(s.revisions[0])
	for name, r := range map[string]Request{
		"stream":  {Path: "/v1/kv?prefix=big/", Header: http.Header{"Accept": {"application/x-ndjson"}}},
		"watch":   {Path: "/v1/watch?key=big/00&from=" + since},
		"backup":  {Path: "/v1/snapshot"},
		"changes": {Path: "/v1/snapshot?since=" + since},
	} {
		t.Run(name, func(t *testing.T) {
			var body *bufio.Reader
			waits(t, func() { _, body = s.open(t.Context(), t, n, r) })
			read := func() ([]byte, error) { return io.ReadAll(body) }
			if name == "watch" {
				read = func() ([]byte, error) { return body.ReadBytes('\n') }
			}
			if got, err := read(); err != nil || len(got) < stalledValueBytes {
				t.Errorf("%d bytes: %v", len(got), err)
			}
		})
	}
	file := string(s.must(n, Request{Method: http.MethodGet, Path: "/v1/snapshot"}).Body)
	var restore sync.WaitGroup
	defer restore.Wait()
	waits(t, func() {
		restore.Go(func() {
			if a, err := s.Do(t.Context(), n, Request{Method: http.MethodPut, Path: "/v1/snapshot", Body: file}); err != nil || a.Status != http.StatusOK {
				t.Errorf("restore: %d %s %v", a.Status, a.Body, err)
			}
		})
	})
}

// TestResultsBetweenNodesAreAdmitted: a write that would return a big value waits, and is not applied meanwhile, if either
// the follower or the leader has no memory for its result.
func TestResultsBetweenNodesAreAdmitted(t *testing.T) {
	t.Parallel()
	s := startStalling(t, 2, 1)
	leader := s.Leader()
	follower := s.except(leader)[0]
	write := Request{Method: http.MethodPost, Path: "/v1/txn?timeout=1m", Body: `{"then":[{"incr":{"key":"n"}},{"get":{"key":"big/00"}}]}`}
	put(t, s.Cluster, follower, "n", "0")
	for i, full := range []*Node{leader, follower} {
		free := s.hog(t, full)
		var writer sync.WaitGroup
		writer.Go(func() {
			if a, err := s.Do(t.Context(), follower, write); err != nil || !strings.Contains(string(a.Body), fmt.Sprintf(`{"incr":{"value":%d}}`, i+1)) {
				t.Errorf("%s had no memory: %d %.200s %v", full.ID, a.Status, a.Body, err)
			}
		})
		s.awaitGauge(t, full, "sett_responses_waiting", func() int { return 1 })
		put(t, s.Cluster, follower, "small", "v")
		if a := s.must(follower, Request{Method: http.MethodGet, Path: "/v1/kv/n"}); string(a.Body) != strconv.Itoa(i) {
			t.Errorf("while %s has no memory, the counter is %s", full.ID, a.Body)
		}
		free()
		writer.Wait()
		s.awaitGauge(t, full, "sett_response_bytes", func() int { return 0 })
	}
	for _, n := range s.Nodes {
		s.awaitGauge(t, n, "sett_response_bytes", func() int { return 0 })
	}
}

// TestSlowReadersOfBigValuesDoNotStopOtherStreams: while stalled clients hold all memory for big values, watches, streams and
// backups of ordinary values continue.
func TestSlowReadersOfBigValuesDoNotStopOtherStreams(t *testing.T) {
	t.Parallel()
	s := startStalling(t, 1, 1)
	n := s.Nodes[0]
	value := strings.Repeat("v", 20<<10)
	rev := s.must(n, Request{Method: http.MethodPut, Path: "/v1/kv/app/config", Body: value}).Header.Get("Sett-Revision")
	s.must(n, Request{Method: http.MethodPut, Path: "/v1/kv/app/config", Body: value})
	defer s.hog(t, n)()
	for name, r := range map[string]Request{
		"watch":   {Path: "/v1/watch?prefix=app/&from=" + rev},
		"stream":  {Path: "/v1/kv?prefix=app/", Header: http.Header{"Accept": {"application/x-ndjson"}}},
		"changes": {Path: "/v1/snapshot?since=" + rev},
	} {
		t.Run(name, func(t *testing.T) {
			status, body := s.open(t.Context(), t, n, r)
			got, err := io.ReadAll(io.LimitReader(body, int64(len(value))))
			if status != http.StatusOK || err != nil || len(got) < len(value) {
				t.Errorf("status %d, %.200q: %v", status, got, err)
			}
			if s.gauge(t, n, "sett_response_bytes") < stalledBudget/2 {
				t.Error("the response has waited until the stalled clients were disconnected")
			}
		})
	}
}
