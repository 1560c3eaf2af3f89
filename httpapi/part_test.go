package httpapi_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// The calls of a batch use the same memory one after the other.
func TestCallOfBatchGetsTheResponseThatItGetsAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.do(t, "PUT", "/v1/kv/rich?ttl=1h", "a long value", "Content-Type: text/plain")
	f.do(t, "PUT", "/v1/kv/plain", "")
	var lines []string
	var want []wire.BatchLine
	for _, c := range [][]string{
		{"GET", "/v1/kv/rich"},
		{"GET", "/v1/kv/rich", "If-None-Match: *"},
		{"GET", "/v1/kv/rich", `If-Match: "999"`},
		{"GET", "/v1/kv?key=none&consistency=stale"},
		{"GET", "/v1/kv/rich?revision=x"},
		{"PUT", "/v1/kv/rich", "If-None-Match: *"},
		{"DELETE", "/v1/kv/none"},
	} {
		for _, c := range [][]string{c, {"GET", "/v1/kv/plain"}} {
			call := wire.BatchLine{Method: c[0], Path: c[1]}
			headers := append([]string{"Sett-Request-Id: id"}, c[2:]...)
			for _, h := range headers {
				name, value, _ := strings.Cut(h, ": ")
				call.Headers.Set(name, value)
			}
			alone := f.do(t, c[0], c[1], "", headers...)
			r := wire.BatchLine{Call: len(lines), Status: alone.Code, Body: alone.Body.Bytes()}
			for _, name := range []string{"Etag", "Content-Type", "Sett-Revision", "Sett-Create-Revision", "Sett-Version", "Sett-Expires-At"} {
				if v := alone.Header()[name]; v != nil {
					r.Headers.Set(name, strings.Join(v, ", "))
				}
			}
			lines, want = append(lines, strings.TrimSpace(string(call.AppendCall(nil)))), append(want, r)
		}
	}
	for i, got := range f.batch(t, lines) {
		sameHeaders := reflect.DeepEqual(got.Headers.Header(), want[i].Headers.Header())
		if got.Status != want[i].Status || !sameHeaders || !bytes.Equal(got.Body, want[i].Body) {
			t.Errorf("%s:\n got %s\nwant %s", lines[i], got.AppendResult(nil), want[i].AppendResult(nil))
		}
	}
}

// Nodes of all versions must compute the same hash, or they would take a retry for another request.
func TestHashOfRequestIsStable(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	var want [][]byte
	for _, field := range []string{"PUT", "/v1/kv/batch/a%20b", "previous=0", "ttl=1+h", "Content-Type: a/b", "If-Match: ", "If-None-Match: *", "v"} {
		want = append(want, []byte(field))
	}
	f.store.onTxn = func(_ context.Context, txn kv.Txn) (kv.TxnResult, error) {
		if txn.Once.Request != gate.Digest(want...) {
			t.Error("the hash has changed")
		}
		return kv.TxnResult{}, kv.NotApplied(kv.CodeConflict, "seen")
	}
	const path = "/v1/kv/batch/a%20b?ttl=1+h&timeout=9s&previous=0"
	wantProblem(t, f.do(t, "PUT", path, "v", "Idempotency-Key: k", "Content-Type: a/b", "If-None-Match: *"), 409, kv.CodeConflict)
	wantStatuses(t, f.batch(t, []string{`{"method":"PUT","path":"` + path + `","headers":{"Idempotency-Key":"k","content-type":"a/b","If-None-Match":"*"},"body":"v"}`}), 409)
}

func TestLeaderStagesTheWritesOfABatch(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	batches := 0
	eventually(t, "a write is staged", func() bool { // a batch that is slow to begin stages nothing
		wantStatuses(t, f.batch(t, []string{`{"method":"POST","path":"/v1/kv/n?op=incr"}`}), 200)
		batches++
		return f.store.staged.Load() > 0
	})
	if n := f.store.value("n"); n != fmt.Sprint(batches) {
		t.Errorf("%d increments gave %s", batches, n)
	}
}

// heldWrite is a write of the node whose result is withheld until done is closed.
type heldWrite struct {
	replica.Write
	replica.Staged
	done <-chan struct{}
}

func (h *heldWrite) Stage() replica.Staged {
	h.Staged = h.Write.Stage()
	if h.Staged == nil {
		return nil
	}
	return h
}

func (h *heldWrite) released(ctx context.Context) bool {
	select {
	case <-h.done:
		return true
	case <-ctx.Done():
		return false
	}
}

func (h *heldWrite) Await(ctx context.Context) bool { return h.released(ctx) && h.Staged.Await(ctx) }

func (h *heldWrite) Result(ctx context.Context) (kv.TxnResult, error) {
	res, err := h.Write.Result(ctx)
	if !h.released(ctx) {
		return kv.TxnResult{}, kv.Unknown(nil, "timed out")
	}
	return res, err
}

// holdWrites returns a fixture in which writes of the key "slow" succeed only once held has ended.
func holdWrites(held context.Context, t *testing.T, audit *slog.Logger) *fixture {
	t.Helper()
	f := newFixture(t, func(c *Config) { c.Audit = audit })
	f.store.set(kv.Item{Key: "quick"}, kv.Item{Key: "slow"})
	f.store.wrapWrite = func(w replica.Write, txn kv.Txn) replica.Write {
		if txn.Then[0].Key == "quick" {
			return w
		}
		return &heldWrite{Write: w, done: held.Done()}
	}
	return f
}

func TestSlowWriteHoldsNeitherResultsNorTimeoutsOfItsBatch(t *testing.T) {
	t.Parallel()
	held, release := context.WithCancel(t.Context())
	defer release()
	f := holdWrites(held, t, nil)
	f.store.onGet = func(context.Context, string, kv.ReadOptions) (kv.Item, kv.Revision, error) { return kv.Item{}, 1, nil }
	body := `{"method":"PUT","path":"/v1/kv/slow?timeout=10m"}
		{"method":"PUT","path":"/v1/kv/quick?timeout=10m"}
		{"method":"PUT","path":"/v1/kv/slow?timeout=300ms"}
		{"method":"PUT","path":"/v1/kv/slow?timeout=1ms"}
		{"method":"GET","path":"/v1/kv/quick"}`
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+f.listen(t)+"/v1/batch", strings.NewReader(body))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines, results := bufio.NewReader(resp.Body), make([]wire.BatchLine, 5)
	for i := range results {
		if i == len(results)-1 {
			release()
		}
		line, _ := lines.ReadBytes('\n')
		var r wire.BatchLine
		err := r.ParseResult(line)
		if err != nil {
			t.Fatalf("after %d results: %v", i, err)
		}
		results[r.Call] = r
	}
	wantStatuses(t, results, 204, 204, 504, 504, 200)
	eventually(t, "all calls have ended", func() bool { return f.srv.Requests().Used() == 0 })
}

// hookedWriter calls a function in place of each write.
type hookedWriter struct {
	http.ResponseWriter
	hook func()
}

func (w hookedWriter) Write(p []byte) (int, error) {
	w.hook()
	return len(p), nil
}

func (hookedWriter) Flush() {}

func TestWritesOfUnreadBatchAreAudited(t *testing.T) {
	t.Parallel()
	held, release := context.WithCancel(t.Context())
	defer release()
	var audited atomic.Int64
	f := holdWrites(held, t, slog.New(slog.NewTextHandler(hookedWriter{hook: func() { audited.Add(1) }}, nil)))
	body := `{"method":"PUT","path":"/v1/kv/quick"}` + strings.Repeat("\n"+`{"method":"PUT","path":"/v1/kv/slow"}`, 4)
	// The client reads nothing. The slow writes succeed once the first result waits for it.
	w := hookedWriter{httptest.NewRecorder(), func() {
		release()
		<-t.Context().Done()
	}}
	var served sync.WaitGroup
	t.Cleanup(served.Wait)
	served.Go(func() {
		f.srv.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/batch", strings.NewReader(body)))
	})
	eventually(t, "the audit log has all five writes", func() bool { return audited.Load() == 5 })
}
