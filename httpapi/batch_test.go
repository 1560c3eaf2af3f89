package httpapi_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// batch sends the lines as a batch, and returns the result of each with its whole body.
func (f *fixture) batch(t *testing.T, lines []string, headers ...string) []wire.BatchLine {
	t.Helper()
	w := f.do(t, "POST", "/v1/batch", strings.Join(lines, "\n")+"\n", headers...)
	if w.Code != http.StatusOK {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	results := make([]wire.BatchLine, len(lines))
	for line := range bytes.Lines(w.Body.Bytes()) {
		var r wire.BatchLine
		err := r.ParseResult(line)
		if err != nil || results[r.Call].Status != 0 {
			t.Fatalf("line %.200s: %v", line, err)
		}
		r.Body = append(results[r.Call].Body, r.Body...)
		results[r.Call] = r
	}
	if n := f.budget.Requests.Used() + f.budget.ResponseBytes() + f.srv.Requests().Used(); n != 0 {
		t.Errorf("the batch still holds %d bytes or slots", n)
	}
	return results
}

func wantStatuses(t *testing.T, results []wire.BatchLine, want ...int) {
	t.Helper()
	for i, r := range results {
		if r.Status != want[i] {
			t.Errorf("call %d: status %d, want %d: %.200s", i, r.Status, want[i], r.Body)
		}
	}
}

func TestBatchCallsAreIndependent(t *testing.T) {
	t.Parallel()
	var audit bytes.Buffer
	f := newFixture(t, locked, func(c *Config) { c.Audit = slog.New(slog.NewTextHandler(&audit, nil)) })
	big := bytes.Repeat([]byte("é\xff"), 100_000)
	f.store.set(kv.Item{Key: "big", Value: big}, kv.Item{Key: "old", Value: []byte("1")})
	f.store.onGet = func(_ context.Context, key string, _ kv.ReadOptions) (kv.Item, kv.Revision, error) {
		if key == "bug" {
			panic("a bug")
		}
		return kv.Item{}, 0, errGoOn
	}
	got := f.batch(t, []string{
		`{"method":"PUT","path":"/v1/kv/a","body":"x","headers":{"content-type":"text/plain"}}`,
		`{"method":"PUT","path":"/v1/kv?key=%ff","body_base64":"AP8="}`,
		`{"method":"PUT","path":"/v1/kv/old","headers":{"If-None-Match":"*"}}`,
		`{"method":"GET","path":"/v1/kv/bug"}`,
		`{"method":"GET","path":"/v1/kv/big"}`,
		`{"method":"DELETE","path":"/v1/kv/none"}`,
		`{"method":"DELETE","path":"/v1/kv?all=true"}`,
		`{"method":"GET","path":"/v1/kv/` + strings.Repeat("k", 65) + `"}`,
		`{"method":"GET","path":"/v1/kv/old?min_revision=999&timeout=1ms"}`,
		`{"method":"PATCH","path":"/v1/kv/old"}`,
	}, "Authorization: Bearer valid")
	timeout, _ := statusOf(kv.CodeTimeout)
	wantStatuses(t, got, 201, 201, 412, 500, 200, 404, 400, 413, timeout, 405)
	if !bytes.Equal(got[4].Body, big) || f.store.value("\xff") != "\x00\xff" || f.store.item("a").ContentType != "text/plain" {
		t.Error("a value or its type has changed on the way")
	}
	for i, key := range []string{"a", "\xff"} {
		rev := fmt.Sprint(f.store.item(key).ModRevision)
		if got[i].Headers.Get("Sett-Revision") != rev || rev == got[1-i].Headers.Get("Sett-Revision") {
			t.Errorf("call %d has the headers %v, want its own revision %s", i, got[i].Headers, rev)
		}
	}
	if log := audit.String(); strings.Count(log, "\n") != 6 || strings.Contains(log, "/v1/batch") || !strings.Contains(log, "/v1/kv/none") {
		t.Errorf("want a record of each of the 6 writes:\n%s", log)
	}
}

func TestIdempotencyKeyHoldsAloneAndInBatch(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	line := func(once string) []string {
		return []string{`{"method":"POST","path":"/v1/kv/batch/n?op=incr&timeout=9s","headers":{"Idempotency-Key":"` + once + `"}}`}
	}
	for _, once := range []string{"alone first", "batch first"} {
		if once == "batch first" {
			f.batch(t, line(once))
		}
		alone := f.do(t, "POST", "/v1/kv/batch/n?op=incr", "", "Idempotency-Key: "+once)
		r := f.batch(t, line(once))[0]
		if r.Status != 200 || string(r.Body) != alone.Body.String() || r.Headers.Get("Sett-Replayed") != "true" ||
			r.Headers.Get("Sett-Revision") != alone.Header().Get("Sett-Revision") {
			t.Errorf("%s: %+v in a batch, %v alone", once, r, alone)
		}
	}
	if n := f.store.value("batch/n"); n != "2" {
		t.Errorf("two increments gave %s", n)
	}
}

func TestBadBatchExecutesNothing(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	const good = `{"method":"PUT","path":"/v1/kv/batch/never"}` + "\n"
	for line, want := range map[string]string{
		`{"method":"PUT"`:                    "ends too early",
		`{"path":"/v1/kv/a"}`:                "needs a method",
		`{"method":"GET","key":"a"}`:         "unknown field",
		`{"method":"POST","path":"/v1/txn"}`: "is neither",
		`{"method":"GET","path":"/v1/kv/%"}`: "is neither",
		`{"method":"GET","path":"/v1/kv/a","headers":{"X-Forwarded-For":"10.0.0.1"}}`: "does not take the header",
		`{"method":"GET","path":"/v1/kv/a","headers":{"If-Match":1}}`:                 "one text for each header",
		`{"method":"PUT","path":"/v1/kv/a","headers":{"Idempotency-Key":"a\nb"}}`:     "control character",
		`{"method":"PUT","path":"/v1/kv/a","body":"","body_base64":""}`:               "give one of them",
	} {
		p := wantProblem(t, f.do(t, "POST", "/v1/batch", good+line), 400, kv.CodeInvalidArgument)
		if !strings.Contains(p.Detail, "line 2") || !strings.Contains(p.Detail, want) || p.Outcome != "not-applied" {
			t.Errorf("%s: %+v, want %q", line, p, want)
		}
	}
	wantProblem(t, f.do(t, "POST", "/v1/batch", ""), 400, kv.CodeInvalidArgument)
	wantProblem(t, f.do(t, "POST", "/v1/batch", good, "Idempotency-Key: k"), 400, kv.CodeInvalidArgument)
	wantProblem(t, f.do(t, "POST", "/v1/batch", strings.Repeat(good, wire.MaxBatchCalls+1)), 413, kv.CodeTooLarge)
	wantProblem(t, f.do(t, "POST", "/v1/batch", good+strings.Repeat(" ", wire.MaxBatchBytes)), 413, kv.CodeTooLarge)
	if n := f.store.txnCount(); n != 0 {
		t.Errorf("%d writes were executed", n)
	}
}

func TestEachCallOfBatchCountsForLimit(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, func(c *Config) { c.Limits = gate.Limits{Requests: 1} }) // allows two at once
	admitted := 0
	for _, r := range f.batch(t, strings.Fields(strings.Repeat(`{"method":"GET","path":"/v1/kv/batch/none"} `, 100))) {
		if r.Status != http.StatusTooManyRequests {
			admitted++
		}
	}
	if admitted < 2 || admitted > 50 {
		t.Errorf("%d of 100 calls were admitted", admitted)
	}
}

func TestSlowCallDoesNotHoldBatch(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	release := make(chan struct{})
	f.store.onGet = func(_ context.Context, key string, _ kv.ReadOptions) (kv.Item, kv.Revision, error) {
		if key == "slow" {
			<-release
		}
		return kv.Item{}, 1, kv.ErrNotFound
	}
	body := `{"method":"GET","path":"/v1/kv/slow"}` + "\n" + `{"method":"GET","path":"/v1/kv/quick"}`
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+f.listen(t)+"/v1/batch", strings.NewReader(body))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewReader(resp.Body)
	first, _ := lines.ReadString('\n')
	close(release)
	if second, _ := lines.ReadString('\n'); !strings.HasPrefix(first, `{"call":1,`) || !strings.HasPrefix(second, `{"call":0,`) {
		t.Errorf("got\n%s%s", first, second)
	}
}

func TestBatchingClientGetsOwnResults(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	addr := f.listen(t)
	for _, http2 := range []bool{false, true} {
		c, err := client.New(client.Config{Endpoints: []string{addr}, HTTP2: http2})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		var wg sync.WaitGroup
		for g := range 32 {
			wg.Go(func() {
				for i := range 4 {
					key, value := fmt.Sprintf("%d%s", g, " /"[:i%2]), bytes.Repeat([]byte{byte(8 * g), '"'}, []int{0, 1, 99, 20_000}[i])
					put, err1 := c.Put(t.Context(), key, value, client.WriteOptions{ContentType: "a/b"})
					it, rev, err2 := c.Get(t.Context(), key, kv.ReadOptions{})
					del, err3 := c.Delete(t.Context(), key, client.WriteOptions{IfMatch: put.Revision, Previous: true})
					if err := errors.Join(err1, err2, err3); err != nil {
						t.Errorf("%q: %v", key, err)
						return
					}
					if !put.Created || !bytes.Equal(it.Value, value) || it.ModRevision != put.Revision || it.ContentType != "a/b" || rev < put.Revision || !bytes.Equal(del.Previous.Value, value) {
						t.Errorf("%q: put %+v, then revision %d with %d bytes", key, put, it.ModRevision, len(it.Value))
					}
					if _, rev, err := c.Get(t.Context(), key, kv.ReadOptions{}); !errors.Is(err, kv.ErrNotFound) || rev < del.Revision {
						t.Errorf("%q after its delete: %v at revision %d", key, err, rev)
					}
				}
			})
		}
		wg.Wait()
	}
	if !strings.Contains(f.do(t, "GET", "/metrics", "").Body.String(), `route="batch",status="2xx"`) {
		t.Error("the client sent no batch")
	}
}
