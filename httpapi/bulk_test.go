package httpapi_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

const loadType = "Content-Type: application/x-ndjson"

func (f *fixture) load(t testing.TB, lines string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	return f.do(t, "POST", "/v1/kv", lines, append(headers, loadType)...)
}

func TestBulk(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.set(kv.Item{Key: "old"}, kv.Item{Key: "old\xff"}, kv.Item{Key: "kept", Value: []byte("x")})
	lines := strings.Join([]string{
		`{"key":"a","value":"1","content_type":"text/x","ttl":"30s"}`,
		`{"key":"b","value":"é\n","create_revision":4,"mod_revision":10,"version":2,"expires_at":"2030-01-02T04:04:05.678Z"}`,
		``, ` `, "\r",
		`{"key_base64":"/w==","value_base64":"AP8="}`,
		`{"delete":"old"}`, `{"delete_base64":"b2xk/w=="}`, `{"delete":"never was"}`,
		`{"key":"kept","value":"y","expires_at":"2030-01-02T03:04:05.678Z"}`,
		`  {"value":"2","key":"a"}  `,
	}, "\n")
	w := f.load(t, lines)
	const loaded = `{"applied":8,"revision":3,"skipped_expired":1}` + "\n"
	if w.Code != 200 || w.Body.String() != loaded || w.Header().Get("Sett-Revision") != "3" {
		t.Fatalf("%d %s %v", w.Code, w.Body, w.Header())
	}
	for k, v := range map[string]string{"a": "2", "b": "é\n", "\xff": "\x00\xff", "old": "(none)", "old\xff": "(none)", "kept": "x"} {
		if got := f.store.value(k); got != v {
			t.Errorf("%q is %q, want %q", k, got, v)
		}
	}
	if it := f.store.item("b"); !it.ExpiresAt.Equal(time.Date(2030, 1, 2, 4, 4, 5, 678e6, time.UTC)) {
		t.Errorf("b ends at %v", it.ExpiresAt)
	}
	for lines, want := range map[string]string{
		"": `{"applied":0,"revision":`, "\n\n": `{"applied":0,"revision":`, `{"begin":true,"cluster":"x","n":[1,{"a":null}]}`: `{"applied":0,"revision":`, `{"end":true,"count":0}`: `{"applied":0,"revision":`,
		`{"begin":true}` + "\n" + `{"key":"a","value":"1"}` + "\n" + `{"end":true,"count":1,"revision":8}` + "\n\n": `{"applied":1,"revision":`,
		`{"key":"a","value":"1"}` + "\n" + `{"revision":8,"count":1,"end":true}`:                                    `{"applied":1,"revision":`,
		`{"key":"a","value":"1"}` + "\n" + `{"end":true}`:                                                           `{"applied":1,"revision":`,
	} {
		if w := f.load(t, lines); w.Code != 200 || !strings.HasPrefix(w.Body.String(), want) {
			t.Errorf("%q: %d %s", lines, w.Code, w.Body)
		}
	}
	// An export can be loaded again.
	var export strings.Builder
	export.WriteString(`{"begin":true}` + "\n")
	export.WriteString(f.do(t, "GET", "/v1/kv", "", "Accept: application/x-ndjson").Body.String())
	before := f.do(t, "GET", "/v1/kv", "").Body.String()
	f.do(t, "DELETE", "/v1/kv?all=true", "")
	if w := f.load(t, export.String()); w.Code != 200 {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	if after := f.do(t, "GET", "/v1/kv", "").Body.String(); contentOf(t, after) != contentOf(t, before) {
		t.Errorf("after the load:\n%s\nbefore:\n%s", after, before)
	}
}

// contentOf returns a page without its revisions.
func contentOf(t *testing.T, text string) string {
	t.Helper()
	var p page
	strictJSON(t, []byte(text), &p)
	var b strings.Builder
	for _, it := range p.Items {
		fmt.Fprintf(&b, "%q=%q %s %v;", it.key(), it.value(), it.ContentType, it.ExpiresAt)
	}
	return b.String()
}

// A load of many batches arrives completely, with any line lengths and any chunks.
func TestBulkBatches(t *testing.T) {
	t.Parallel()
	f := fixtureWithLimits(t, 4<<20, 4<<20)
	var in bytes.Buffer
	const n = 12000
	big := strings.Repeat("v", 3<<20)
	for i := range n {
		v := strings.Repeat("x", i%97)
		if i == 6000 {
			v = big
		}
		fmt.Fprintf(&in, `{"key":"k%06d","value":"%s"}`+"\n", i, v)
	}
	fmt.Fprintf(&in, `{"end":true,"count":%d}`, n)
	addr := f.listen(t)
	for _, chunk := range []int{in.Len(), 777} {
		f.store.reset()
		url := "http://" + addr + "/v1/kv?timeout=5m" // under the race detector, the big value needs seconds
		body := &chunkReader{bytes.NewReader(in.Bytes()), chunk}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, body)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/x-ndjson; charset=utf-8")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusOK || !strings.HasPrefix(string(got), `{"applied":12000,`) {
			t.Fatalf("chunks of %d: %d %s %v", chunk, resp.StatusCode, got, err)
		}
		if c := f.do(t, "GET", "/v1/kv?count_only=1&consistency=leader", "").Body.String(); !strings.Contains(c, `"count":12000,`) {
			t.Errorf("chunks of %d: %s", chunk, c)
		}
		if f.store.value("k006000") != big || f.store.value("k011999") != strings.Repeat("x", 11999%97) {
			t.Error("values differ")
		}
	}
	if f.budget.Requests.Used() != 0 {
		t.Errorf("%d bytes are still admitted", f.budget.Requests.Used())
	}
}

type chunkReader struct {
	r io.Reader
	n int
}

func (c *chunkReader) Read(p []byte) (int, error) { return c.r.Read(p[:min(len(p), c.n)]) }

// A bad line stops the load. The problem names the line and the number of applied lines.
func TestBulkBadLines(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for bad, code := range map[string]kv.Code{
		`x`: kv.CodeInvalidArgument, `[]`: kv.CodeInvalidArgument, `{}`: kv.CodeInvalidArgument, `{"key":"a"}`: kv.CodeInvalidArgument, `{"value":"a"}`: kv.CodeInvalidArgument, `{"key":"","value":"a"}`: kv.CodeInvalidArgument,
		`{"key":"a","value":"b"}x`: kv.CodeInvalidArgument, `{"key":"a","value":"b"}{}`: kv.CodeInvalidArgument, `{"key":"a","value":"b","x":1}`: kv.CodeInvalidArgument, `{"key":"a","key":"b","value":""}`: kv.CodeInvalidArgument,
		`{"key":"a","value":"b","ttl":"1s","expires_at":"2031-01-01T00:00:00Z"}`: kv.CodeInvalidArgument, `{"key":"a","value":"b","expires_at":"tomorrow"}`: kv.CodeInvalidArgument, `{"key":"a","value":"b","expires_at":"2031-01-01T00:00:00+24:00"}`: kv.CodeInvalidArgument,

		`{"key":"a","value":"b","expires_at":"2031-01-01 00:00:00"}`:  kv.CodeInvalidArgument,
		`{"key":"a","value":"b","expires_at":"2200-01-01T00:00:00Z"}`: kv.CodeInvalidArgument,

		`{"key":"a","value":"b","version":"1"}`: kv.CodeInvalidArgument, `{"key":"a","value_base64":"?"}`: kv.CodeInvalidArgument, "{\"key\":\"\xff\",\"value\":\"\"}": kv.CodeInvalidArgument, `{"key":"a","value":"b","revision":2}`: kv.CodeInvalidArgument,
		`{"key":"a","value":"b","count":1}`: kv.CodeInvalidArgument, `{"delete":"a","value":"b"}`: kv.CodeInvalidArgument, `{"delete":""}`: kv.CodeInvalidArgument, `{"delete":null}`: kv.CodeInvalidArgument, `{"delete":"a","delete_base64":"YQ=="}`: kv.CodeInvalidArgument,
		`{"begin":true}`: kv.CodeInvalidArgument, `{"begin":false}`: kv.CodeInvalidArgument, `{"end":true,"count":4}`: kv.CodeInvalidArgument, `{"end":true,"count":2}`: kv.CodeInvalidArgument, `{"end":false}`: kv.CodeInvalidArgument, `{"end":true,"count":-1}`: kv.CodeInvalidArgument,
		`{"error":{"code":"compacted"}}`: kv.CodeInvalidArgument, `{"common_prefix":"a/"}`: kv.CodeInvalidArgument, `null`: kv.CodeInvalidArgument, `{"key":` + strings.Repeat("[", 20000): kv.CodeInvalidArgument,
		`{"key":"` + strings.Repeat("k", 65) + `","value":""}`: kv.CodeTooLarge, `{"key":"a","value":"` + strings.Repeat("v", 1<<20+1) + `"}`: kv.CodeTooLarge, `{"key":"a","value":"` + strings.Repeat(" ", 2<<20) + `"}`: kv.CodeTooLarge,
	} {
		status, _ := statusOf(code)
		f.store.reset()
		w := f.load(t, "{\"begin\":true}\n"+`{"key":"1","value":"x"}`+"\n\n"+`{"key":"2","value":"x"}`+"\n"+`{"delete":"3"}`+"\n"+bad+"\n"+`{"key":"4","value":"x"}`+"\n")
		p := wantProblem(t, w, status, code)
		if p.Line != 6 || p.Applied == nil || *p.Applied != 3 || p.Outcome != "" || !strings.HasPrefix(p.Detail, "line 6: ") {
			t.Errorf("%.80q: line %d, applied %v, outcome %q: %s", bad, p.Line, p.Applied, p.Outcome, p.Detail)
		}
		if f.store.value("2") != "x" || f.store.value("4") != "(none)" {
			t.Errorf("%.80q: the lines before it were not applied, or those after it were", bad)
		}
	}
	w := f.load(t, `{"key":"1","value":"x"}`+"\n"+`{"end":true,"count":1}`+"\n\n"+`{"key":"2","value":"x"}`)
	if p := wantProblem(t, w, 400, kv.CodeInvalidArgument); p.Line != 4 || *p.Applied != 1 {
		t.Errorf("%+v", p)
	}
	// The same holds for lines in a later batch.
	lines := strings.Repeat(`{"delete":"a"}`+"\n", httpapi.BatchLines-1) + `{"end":true,"count":4999}` + "\n"
	if w := f.load(t, lines+"\n\n \n"); w.Code != 200 {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if p := wantProblem(t, f.load(t, lines+"\n"+`{"delete":"b"}`), 400, kv.CodeInvalidArgument); p.Line != 5002 || *p.Applied != 4999 {
		t.Errorf("%+v", p)
	}
	lines = strings.Repeat(`{"delete":"a"}`+"\n", 2*httpapi.BatchLines+7)
	if p := wantProblem(t, f.load(t, lines+"x\n"+lines), 400, kv.CodeInvalidArgument); p.Line != 10008 || *p.Applied != 10007 {
		t.Errorf("%+v", p)
	}
	if p := wantProblem(t, f.load(t, lines+`{"end":true,"count":10008}`), 400, kv.CodeInvalidArgument); p.Line != 10008 || *p.Applied != 10007 {
		t.Errorf("%+v", p)
	}
}

func TestBadBulkRequests(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, h := range [][]string{{}, {"Content-Type: application/json"}, {"Content-Type: text/x-ndjson"}, {loadType, `If-Match: "2"`}, {loadType, "If-None-Match: *"}, {loadType, "Content-Encoding: gzip"}, {loadType, "Content-Range: bytes 1-2/3"}, {loadType, "Idempotency-Key: k"}} {
		runSteps(t, f, []step{{req: "POST /v1/kv", body: `{"key":"a","value":"b"}`, headers: h, status: 400, code: kv.CodeInvalidArgument}})
	}
	for _, q := range []string{"prefix=a", "op=append", "ttl=5s", "previous=1"} {
		runSteps(t, f, []step{{req: "POST /v1/kv?" + q, body: `{"key":"a","value":"b"}`, headers: []string{loadType}, status: 400, code: kv.CodeInvalidArgument}})
	}
	runSteps(t, f, []step{{req: "POST /v1/kv?key=a&op=append", body: `{"key":"a","value":"b"}`, headers: []string{loadType}, status: 200}})
	if f.store.value("a") != `{"key":"a","value":"b"}` {
		t.Errorf("value %q", f.store.value("a"))
	}
}

// A batch has an idempotency key, so that it can be retried if its response is lost. It waits while the leader is
// overloaded.
func TestBulkBatchesHaveKeys(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	if w := f.load(t, strings.Repeat(`{"delete":"a"}`+"\n", 3*httpapi.BatchLines)); w.Code != 200 {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	wantParts(t, f.store.txns, 3)
}

// wantParts checks that each part of a request has a key of its own that no client can send.
func wantParts(t *testing.T, txns []kv.Txn, atLeast int) {
	t.Helper()
	keys := map[string]bool{}
	for _, txn := range txns {
		if !txn.Patient || !strings.HasPrefix(txn.Once.Key, "\x00") || len(txn.Once.Key) > kv.MaxOnceKeyBytes {
			t.Errorf("patient %v, key %q", txn.Patient, txn.Once.Key)
		}
		keys[txn.Once.Key] = true
	}
	if len(txns) < atLeast || len(keys) != len(txns) {
		t.Errorf("%d transactions with %d keys", len(txns), len(keys))
	}
}

// An interrupted load reports how many lines it applied. Its outcome is unknown only if the last batch's is.
func TestInterruptedBulkLoad(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fail    error
		status  int
		code    kv.Code
		outcome kv.Outcome
		detail  string
	}{
		"full":     {kv.NotApplied(kv.CodeDiskFull, "full"), 507, kv.CodeDiskFull, "", "full"},
		"leader":   {kv.NotApplied(kv.CodeNoLeader, "none"), 503, kv.CodeNoLeader, "", "none"},
		"busy":     {budget.Overloaded(), 429, kv.CodeOverloaded, "", ""},
		"unknown":  {kv.Unknown(nil, "retry it with its key"), 504, kv.CodeOutcomeUnknown, kv.OutcomeUnknown, "the last batch may have been applied"},
		"internal": {errSecret, 500, kv.CodeInternal, kv.OutcomeUnknown, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := sharedFixture(t)
			n := 0
			f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
				if n++; n > 2 {
					return kv.TxnResult{}, c.fail
				}
				return kv.TxnResult{}, errGoOn
			}
			p := wantProblem(t, f.load(t, strings.Repeat(`{"delete":"a"}`+"\n", 4*httpapi.BatchLines)), c.status, c.code)
			if p.Applied == nil || *p.Applied == 0 || *p.Applied > 2*httpapi.BatchLines || p.Line != 0 || p.Outcome != c.outcome || !strings.Contains(p.Detail, c.detail) {
				t.Errorf("%+v", p)
			}
			if n != 3 {
				t.Errorf("%d batches were given to the store, want 3", n)
			}
		})
	}
}

// The server slows down a client that sends faster than batches are applied. Such a load may take longer than the
// request's timeout.
func TestBulkBackPressure(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	gate := make(chan struct{})
	var once sync.Once
	open := func() { once.Do(func() { close(gate) }) }
	t.Cleanup(open)
	f.store.onTxn = func(ctx context.Context, _ kv.Txn) (kv.TxnResult, error) {
		select {
		case <-gate:
			return kv.TxnResult{}, errGoOn
		case <-ctx.Done():
			return kv.TxnResult{}, kv.NotApplied(kv.CodeTimeout, "late")
		}
	}
	addr := f.listen(t)
	line := []byte(`{"key":"a","value":"` + strings.Repeat("x", 1000) + `"}` + "\n")
	var sent atomic.Int64
	var opened atomic.Bool
	body := &funcReader{func(p []byte) (int, error) {
		const total = 32 << 20
		n := sent.Load()
		if n >= total || opened.Load() && !long.Enabled() { // applying the rest would take most of the time
			return 0, io.EOF
		}
		c := 0
		for c < len(p) {
			c += copy(p[c:], line[(n+int64(c))%int64(len(line)):])
		}
		sent.Add(int64(c))
		return c, nil
	}}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+addr+"/v1/kv?timeout=60s", body)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", ndjson)
	type result struct {
		resp *http.Response
		err  error
	}
	done := make(chan result)
	go func() {
		resp, err := http.DefaultClient.Do(req)
		done <- result{resp, err}
	}()
	last := int64(-1)
	still := 0
	eventually(t, "the client is held back", func() bool {
		if n := sent.Load(); n != last || n == 0 {
			last, still = n, 0
		} else {
			still++
		}
		return still > 20
	})
	if last > 24<<20 {
		t.Errorf("%d bytes were read before the first batch was applied", last)
	}
	opened.Store(true)
	open()
	r := <-done
	if r.err != nil {
		t.Fatal(r.err)
	}
	defer r.resp.Body.Close()
	if b, _ := io.ReadAll(r.resp.Body); r.resp.StatusCode != http.StatusBadRequest && r.resp.StatusCode != http.StatusOK {
		t.Errorf("%d %s", r.resp.StatusCode, b)
	}
}

type funcReader struct{ read func([]byte) (int, error) }

func (f *funcReader) Read(p []byte) (int, error) { return f.read(p) }

// If the client disconnects or is too slow, the complete lines before that are applied.
func TestBulkClientGoesAway(t *testing.T) {
	t.Parallel()
	const timeout = 50 * time.Millisecond
	simulate(t, newFixture(t).store.node, func(t *testing.T, s *simulation) {
		s.start(t)
		c := s.dial(t)
		send(t, c, "POST /v1/kv HTTP/1.1\r\nHost: h\r\nContent-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n\r\n")
		send(t, c, "1b\r\n"+`{"key":"a","value":"12345"}`+"\r\n1\r\n\n\r\n8\r\n"+`{"key":"`+"\r\n")
		eventually(t, "the complete line is applied", func() bool { return s.value("a") == "12345" })
		_ = c.Close()
		// A silent client gets a response.
		c = s.dial(t)
		c.SetDeadline(time.Now().Add(time.Hour))
		send(t, c, "POST /v1/kv HTTP/1.1\r\nHost: h\r\nContent-Type: application/x-ndjson\r\nContent-Length: 1000\r\n\r\n"+`{"key":"b","value":"1"}`+"\n{")
		b, err := io.ReadAll(c)
		if err != nil || !strings.Contains(string(b), `"code":"timeout"`) || !strings.Contains(string(b), `"applied":1`) || s.value("b") != "1" {
			t.Errorf("%s %v", b, err)
		}
		eventually(t, "nothing is admitted any more", func() bool {
			return s.budget.Requests.Used() == 0
		})
		// A server that stops ends a load at the next batch.
		s.srv.Drain()
		w := s.load(t, `{"key":"c","value":"1"}`)
		if p := wantProblem(t, w, 503, kv.CodeNotReady); p.Applied == nil || *p.Applied != 0 {
			t.Errorf("%+v", p)
		}
	}, func(c *Config) { c.ProgressTimeout = timeout })
}

func TestBulkAdmission(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, func(c *Config) { c.MaxInflightBytes = 1 << 20 })
	other := budget.Grant{Account: f.budget.Requests}
	if err := other.Grow(200 << 10); err != nil {
		t.Fatal(err)
	}
	big := strings.Repeat(`{"delete":"a"}`+"\n", 100000)
	wantProblem(t, f.do(t, "POST", "/v1/kv?timeout=50ms", big, loadType), 429, kv.CodeOverloaded)
	if w := f.load(t, strings.Repeat(`{"delete":"a"}`+"\n", 1000)); w.Code != 200 {
		t.Errorf("a small one: %d %s", w.Code, w.Body)
	}
	other.Release()
	if f.budget.Requests.Used() != 0 {
		t.Errorf("%d bytes are still admitted", f.budget.Requests.Used())
	}
}

// BenchmarkBulk measures the HTTP side of a load, including its client.
func BenchmarkBulk(b *testing.B) {
	f := newFixture(b)
	f.store.onTxn = func(_ context.Context, t kv.Txn) (kv.TxnResult, error) {
		return kv.TxnResult{Succeeded: true, Revision: 1}, nil
	}
	const n = 50000
	var in bytes.Buffer
	for i := range n {
		fmt.Fprintf(&in, `{"key":"app/config/%08d","value":"%s"}`+"\n", i, strings.Repeat("v", 256))
	}
	addr := f.listen(b)
	b.SetBytes(n * 256)
	b.ReportAllocs()
	for b.Loop() {
		resp, err := http.Post("http://"+addr+"/v1/kv", ndjson, bytes.NewReader(in.Bytes()))
		if err != nil {
			b.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			b.Fatal(resp.StatusCode)
		}
	}
	b.ReportMetric(float64(n)*float64(b.N)/b.Elapsed().Seconds(), "keys/s")
}

// A load that changes nothing responds with the revision at which the leader decided it, not with the newest revision of
// this node.
func TestBulkThatChangesNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.lead("n2", "h:1")
	for i := range 3 {
		if w := f.do(t, "PUT", "/v1/kv/a", strconv.Itoa(i)); w.Code >= 300 {
			t.Fatal(w.Code)
		}
	}
	f.store.behind = 2
	for _, body := range []string{"", "\n", `{"end":true,"count":0}`, `{"delete":"none"}`, `{"key":"b","value":"x","expires_at":"2000-01-01T00:00:00Z"}`, `{"key":"b","value":"x","expires_at":"0001-01-01T00:00:00Z"}`} {
		w := f.do(t, "POST", "/v1/kv", body, loadType)
		if w.Code != 200 || !strings.Contains(w.Body.String(), `"revision":4`) || w.Header().Get("Sett-Revision") != "4" {
			t.Errorf("%q: %d %s, %s", body, w.Code, w.Body, w.Header().Get("Sett-Revision"))
		}
	}
}
