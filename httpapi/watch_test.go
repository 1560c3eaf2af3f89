package httpapi_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// watching is the client of a watch.
type watching struct {
	resp  *http.Response
	lines *bufio.Reader
}

func watch(t testing.TB, addr, query string, headers ...string) *watching {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/v1/watch?"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	addHeaders(t, req, headers)
	var resp *http.Response
	eventually(t, "the watch begins within its timeout", func() bool {
		got, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = got.Body.Close() })
		resp = got
		return resp.StatusCode != http.StatusGatewayTimeout
	})
	if resp.StatusCode != http.StatusOK {
		b, _ := io.ReadAll(resp.Body)
		t.Fatalf("%s: %d %s", query, resp.StatusCode, b)
	}
	return &watching{resp, bufio.NewReader(resp.Body)}
}

// line returns the next line, or "" at the end.
func (w *watching) line(t testing.TB) string {
	t.Helper()
	text, err := w.lines.ReadString('\n')
	if err != nil && err != io.EOF {
		t.Fatal(err)
	}
	return strings.TrimSuffix(text, "\n")
}

func (w *watching) want(t testing.TB, lines ...string) {
	t.Helper()
	for _, want := range lines {
		if got := w.line(t); got != want {
			t.Fatalf("line %s\nwant %s", got, want)
		}
	}
}

// quiet turns off the progress reports of watches.
func quiet(c *Config) { c.WatchProgress = time.Hour }

func TestWatch(t *testing.T) {
	t.Parallel()
	f := newFixture(t, quiet)
	put(t, f, "a/old")
	addr := f.listen(t)
	w := watch(t, addr, "prefix=a/")
	if h := w.resp.Header; h.Get("Content-Type") != ndjson || h.Get("Sett-Revision") != "2" || h.Get("Cache-Control") != "no-store" {
		t.Errorf("headers %v", h)
	}
	prev := watch(t, addr, "start=a/&end=a0&previous=1&from=2")
	one := watch(t, addr, "key=a%2F1&from=3")
	all := watch(t, addr, "")
	for _, b := range []string{
		`{"then":[{"put":{"key":"a/1","value":"x","content_type":"text/x"}},{"put":{"key":"b","value":"y"}},{"put":{"key_base64":"YS//","value_base64":"/w=="}}]}`,
		`{"then":[{"put":{"key":"z","value":""}}]}`,
		`{"then":[{"incr":{"key":"a/2"}},{"delete":{"key":"a/1"}}]}`,
	} {
		if r := f.do(t, "POST", "/v1/txn", b); r.Code != 200 {
			t.Fatal(r.Body)
		}
	}
	f.store.write(kv.Op{Kind: kv.OpDelete, Key: "a/2"}, kv.Op{Kind: kv.OpDelete, Key: "b"})
	const put1 = `{"type":"put","revision":3,"key":"a/1","value":"x","create_revision":3,"mod_revision":3,"version":1,"content_type":"text/x"`
	const put2 = `{"type":"put","revision":3,"key_base64":"YS//","value_base64":"/w==","create_revision":3,"mod_revision":3,"version":1`
	const incr = `{"type":"put","revision":5,"key":"a/2","value":"1","create_revision":5,"mod_revision":5,"version":1`
	w.want(t, put1+`}`, put2+`,"last":true}`,
		incr+`}`, `{"type":"delete","revision":5,"key":"a/1","mod_revision":5,"last":true}`,
		`{"type":"delete","revision":6,"key":"a/2","mod_revision":6,"last":true}`)
	prev.want(t, `{"type":"put","revision":2,"key":"a/old","value":"v-a/old","create_revision":2,"mod_revision":2,"version":1,"previous":null,"last":true}`,
		put1+`,"previous":null}`, put2+`,"previous":null,"last":true}`,
		incr+`,"previous":null}`,
		`{"type":"delete","revision":5,"key":"a/1","mod_revision":5,"previous":{"key":"a/1","value":"x","create_revision":3,"mod_revision":3,"version":1,"content_type":"text/x"},"last":true}`,
		`{"type":"delete","revision":6,"key":"a/2","mod_revision":6,"previous":{"key":"a/2","value":"1","create_revision":5,"mod_revision":5,"version":1},"last":true}`)
	one.want(t, put1+`,"last":true}`, `{"type":"delete","revision":5,"key":"a/1","mod_revision":5,"last":true}`)
	for range 8 {
		all.line(t)
	}
	// Another watch from an old revision gets the same events.
	again := watch(t, addr, "prefix=a/&from=5")
	again.want(t, incr+`}`, `{"type":"delete","revision":5,"key":"a/1","mod_revision":5,"last":true}`)
	for _, x := range []*watching{w, prev, one, all, again} {
		_ = x.resp.Body.Close()
	}
	eventually(t, "the watches end with their clients", func() bool { return f.store.watching() == 0 })
	head := f.do(t, "HEAD", "/v1/watch?prefix=a", "")
	if head.Code != 200 || head.Body.Len() != 0 || f.store.watching() != 0 {
		t.Errorf("HEAD: %d, %d bytes", head.Code, head.Body.Len())
	}
}

// firstID is the event with which server-sent events begin at revision 1, unless the client names a revision.
var firstID = []string{"event: progress", "id: 1", `data: {"type":"progress","revision":1}`, ""}

func TestWatchSSE(t *testing.T) {
	t.Parallel()
	f := newFixture(t, quiet)
	addr := f.listen(t)
	w := watch(t, addr, "prefix=a", "Accept: text/event-stream")
	if h := w.resp.Header; h.Get("Content-Type") != eventStream {
		t.Errorf("headers %v", h)
	}
	w.want(t, firstID...)
	f.store.write(kv.Op{Kind: kv.OpPut, Key: "a1", Value: []byte("two\nlines"), TTL: 100 * time.Millisecond}, kv.Op{Kind: kv.OpPut, Key: "a2"})

	events := []string{
		"event: put", `data: {"type":"put","revision":2,"key":"a1","value":"two\nlines","create_revision":2,"mod_revision":2,"version":1,"expires_at":"2030-01-02T03:04:05.778Z"}`, "",
		"event: put", "id: 2", `data: {"type":"put","revision":2,"key":"a2","value":"","create_revision":2,"mod_revision":2,"version":1,"last":true}`, "",
		"event: expire", "id: 3", `data: {"type":"expire","revision":3,"key":"a1","mod_revision":3,"last":true}`, "",
	}
	for i, want := range events {
		if events[i] = w.line(t); !f.matches(t, events[i], want) {
			t.Fatalf("line %s\nwant %s", events[i], want)
		}
	}
	// Last-Event-ID overrides from: the watch continues after that event.
	w = watch(t, addr, "prefix=a&from=2", "Accept: text/event-stream", "Last-Event-ID: 2")
	w.want(t, events[7:]...)
	w = watch(t, addr, "prefix=a&from=2", "Accept: text/event-stream", "Last-Event-ID: 0")
	w.want(t, events...)
	w = watch(t, addr, "prefix=a&from=3", "Accept: text/event-stream", "Last-Event-ID: ")
	w.want(t, events[7:]...)
	w = watch(t, addr, "prefix=a", "Last-Event-ID: 2") // Last-Event-ID works with lines, too
	w.want(t, `{"type":"expire","revision":3,"key":"a1","mod_revision":3,"last":true}`)
}

func TestWatchProgress(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(c *Config) { c.WatchProgress = 5 * time.Millisecond })
	put(t, f, "b", "c")
	addr := f.listen(t)
	lines := watch(t, addr, "prefix=a&timeout=20ms")
	sse := watch(t, addr, "prefix=a", "Accept: text/event-stream")
	for range 10 { // longer than the request's timeout
		lines.want(t, `{"type":"progress","revision":3}`)
		sse.want(t, "event: progress", "id: 3", `data: {"type":"progress","revision":3}`, "")
	}
	// A watch with events in every batch reports its progress, too.
	busy := watch(t, addr, "prefix=a")
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := 0; ; n++ {
			select {
			case <-stop:
				return
			default:
				f.store.set(kv.Item{Key: "a", Value: []byte(strconv.Itoa(n))})
				runtime.Gosched()
			}
		}
	})
	var seen, marks int
	last := kv.Revision(3)
	for marks < 5 {
		var e struct {
			Type     string
			Revision kv.Revision
		}
		if err := json.Unmarshal([]byte(busy.line(t)), &e); err != nil {
			t.Fatal(err)
		}
		switch {
		case e.Type == "progress":
			marks++
			if e.Revision != last && seen > 0 {
				t.Fatalf("progress %d after revision %d", e.Revision, last)
			}
			last = e.Revision
		case e.Revision != last+1:
			t.Fatalf("revision %d after %d", e.Revision, last)
		default:
			seen++
			last = e.Revision
		}
	}
	close(stop)
	wg.Wait()
}

func TestBadWatches(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put(t, f, "a", "b", "c")
	f.store.compact(3)
	for _, q := range []string{
		"key=a&prefix=a", "key=a&start=a", "key=a&end=b", "key=", "prefix=a&start=a", "start=b&end=a", "start=a&end=a", "from=0", "from=-1", "from=x", "from=", "from=18446744073709551616", "from=6", "previous=2",
		"limit=1", "revision=2", "consistency=stale", "x=1", "from=3&from=4", "min_revision=1",
	} {
		wantProblem(t, f.do(t, "GET", "/v1/watch?"+q, ""), 400, kv.CodeInvalidArgument)
	}
	for _, id := range []string{"x", "-1", "1.0", "18446744073709551615", "99"} {
		wantProblem(t, f.do(t, "GET", "/v1/watch", "", "Last-Event-ID: "+id), 400, kv.CodeInvalidArgument)
	}
	wantProblem(t, f.do(t, "GET", "/v1/watch", "", "Last-Event-ID: 3", "Last-Event-ID: 3"), 400, kv.CodeInvalidArgument)
	wantProblem(t, f.do(t, "GET", "/v1/watch", "body"), 400, kv.CodeInvalidArgument)
	wantProblem(t, f.do(t, "GET", "/v1/watch?key="+strings.Repeat("k", 65), ""), 413, kv.CodeTooLarge)
	for _, q := range []string{"from=2", "prefix=a&from=2"} {
		if p := wantProblem(t, f.do(t, "GET", "/v1/watch?"+q, ""), 410, kv.CodeCompacted); *p.OldestRevision != 3 {
			t.Errorf("%+v", p)
		}
	}
	if p := wantProblem(t, f.do(t, "GET", "/v1/watch", "", "Last-Event-ID: 0", "Accept: text/event-stream"), 410, kv.CodeCompacted); *p.OldestRevision != 3 {
		t.Errorf("%+v", p)
	}
	if f.store.watching() != 0 {
		t.Error("a bad watch was started")
	}
}

// scriptedWatcher returns the batches and the error that a test gives it.
type scriptedWatcher struct {
	batches chan kv.WatchBatch
	fail    chan error
	closed  chan struct{}
}

func newScriptedWatcher() *scriptedWatcher {
	return &scriptedWatcher{make(chan kv.WatchBatch), make(chan error, 1), make(chan struct{})}
}

func (w *scriptedWatcher) Revision() kv.Revision { return 1 }
func (w *scriptedWatcher) Close()                { close(w.closed) }
func (w *scriptedWatcher) Next(ctx context.Context) (kv.WatchBatch, error) {
	select {
	case b := <-w.batches:
		return b, nil
	case err := <-w.fail:
		return kv.WatchBatch{}, err
	case <-ctx.Done():
		return kv.WatchBatch{}, ctx.Err()
	}
}

func TestWatchEnds(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		err  error
		want string
	}{
		"fell behind": {&kv.Error{Code: kv.CodeCompacted, Msg: "fell behind", OldestRevision: 9}, `{"type":"error","code":"compacted","detail":"fell behind","oldest_revision":9}`},
		"no leader":   {kv.NotApplied(kv.CodeNoLeader, "no leader for 10s"), `{"type":"error","code":"no-leader","detail":"no leader for 10s"}`},
		"internal":    {errSecret, `{"type":"error","code":"internal","detail":"internal error; see the node's log"}`},
	} {
		t.Run(name, func(t *testing.T) {
			for _, accept := range []string{ndjson, eventStream} {
				f := sharedFixture(t, quiet)
				sw := newScriptedWatcher()
				f.store.onWatch = func(context.Context, kv.Watch) (request.Watcher, error) { return sw, nil }
				w := watch(t, f.listen(t), "", "Accept: "+accept)
				sw.fail <- c.err
				if accept == ndjson {
					w.want(t, c.want, "")
				} else {
					w.want(t, firstID...)
					w.want(t, "event: error", "data: "+c.want, "", "")
				}
				<-sw.closed
			}
		})
	}
	t.Run("stop", func(t *testing.T) {
		f := sharedFixture(t, quiet)
		w := watch(t, f.listen(t), "key=unused")
		f.srv.Drain()
		if got := w.line(t); !strings.HasPrefix(got, `{"type":"error","code":"not-ready",`) || w.line(t) != "" {
			t.Errorf("line %s", got)
		}
		eventually(t, "the watch is closed", func() bool { return f.store.watching() == 0 })
	})
}

// A restore ends a watch, unless the watch began at its revision.
func TestWatchTellsOfRestore(t *testing.T) {
	t.Parallel()
	for from, ends := range map[string]bool{"": true, "from=7": false} {
		for _, accept := range []string{ndjson, eventStream} {
			f := sharedFixture(t, quiet)
			sw := newScriptedWatcher()
			f.store.onWatch = func(context.Context, kv.Watch) (request.Watcher, error) { return sw, nil }
			w := watch(t, f.listen(t), from, "Accept: "+accept)
			sw.batches <- kv.WatchBatch{Restored: true, Revision: 7}
			if accept == ndjson {
				w.want(t, `{"type":"restored","revision":7}`)
			} else {
				if from == "" {
					w.want(t, firstID...)
				}
				w.want(t, "event: restored", "id: 7", `data: {"type":"restored","revision":7}`, "")
			}
			if ends {
				w.want(t, "")
				<-sw.closed
				continue
			}
			sw.batches <- kv.WatchBatch{Revision: 8}
			if accept == ndjson {
				w.want(t, `{"type":"progress","revision":8}`)
			}
		}
	}
}

func TestSlowWatcherStaysUntilItsMemoryIsNeeded(t *testing.T) {
	t.Parallel()
	n := sharedFixture(t).store.node
	e := &kv.Event{Type: kv.EventPut, Revision: 2, Item: kv.Item{Key: "a", Value: make([]byte, 100_000)}}
	serverTLS, clientTLS := testTLS()
	for name, text := range map[string]string{
		"HTTP1 over TLS":       "GET /v1/watch HTTP/1.1\r\nHost: h\r\n\r\n",
		"HTTP1":                "GET /v1/watch HTTP/1.1\r\nHost: h\r\n\r\n",
		"HTTP2, a full window": getOverHTTP2("/v1/watch", 256),
		"HTTP2, a full socket": getOverHTTP2("/v1/watch", 1<<30),
	} {
		t.Run(name, func(t *testing.T) {
			secure := func(c *Config) {
				if strings.HasSuffix(name, "TLS") {
					c.TLS = serverTLS
				}
			}
			simulate(t, n, func(t *testing.T, s *simulation) {
				sw := newScriptedWatcher()
				s.store.onWatch = func(ctx context.Context, _ kv.Watch) (request.Watcher, error) {
					return sw, replica.CallOf(ctx).Hold.Keep(int64(len(e.Item.Value)))
				}
				s.start(t)
				c := s.dial(t)
				if strings.HasSuffix(name, "TLS") {
					c = tls.Client(c, clientTLS)
				}
				send(t, c, text)
				for stuck := false; !stuck; {
					select {
					case sw.batches <- kv.WatchBatch{Revision: 2, Events: []*kv.Event{e}}:
					case <-sw.closed:
						t.Fatal("the watch has ended although nobody needs its memory")
					case <-time.After(time.Hour):
						stuck = true
					}
				}
				full, next := s.budget.Hold(""), s.budget.Hold("")
				if err := full.Await(t.Context(), budget.Value{Bytes: 1 << 30, Shared: [32]byte{1}}); err != nil {
					t.Fatal(err)
				}
				go func() {
					<-sw.closed
					full.Release()
				}()
				if next.Within(t.Context()); next.Keep(1<<20) != nil {
					t.Error("the watch stays although a response waits for memory")
				}
			}, quiet, secure)
		})
	}
}

// HTTP/2 has deadlines for each stream. An idle watch must last longer than the time that a write may take, and so must a
// scan that finds nothing for a long time.
func TestIdleWatchHTTP2(t *testing.T) {
	t.Parallel()
	const timeout = 20 * time.Millisecond
	simulate(t, sharedFixture(t).store.node, func(t *testing.T, s *simulation) {
		sw := newScriptedWatcher()
		s.store.onWatch = func(context.Context, kv.Watch) (request.Watcher, error) { return sw, nil }
		s.start(t)
		tr := s.http2()
		defer tr.CloseIdleConnections()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+simulatedServer+"/v1/watch", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := tr.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		w := &watching{resp, bufio.NewReader(resp.Body)}
		for i := range 3 {
			idle := time.NewTimer(5 * timeout)
			<-idle.C // the test is about this waiting time
			e := &kv.Event{Type: kv.EventPut, Revision: kv.Revision(2 + i), Item: kv.Item{Key: "a" + strconv.Itoa(i)}}
			select {
			case sw.batches <- kv.WatchBatch{Events: []*kv.Event{e}, Revision: e.Revision}:
			case <-sw.closed:
				t.Fatal("the server has ended the idle watch")
			}
			if got := w.line(t); !strings.Contains(got, `"key":"a`+strconv.Itoa(i)) {
				t.Fatalf("line %q", got)
			}
		}
	}, quiet, func(c *Config) { c.ProgressTimeout = timeout })
}

// An event is rendered once for all of its watchers.
func TestEventsAreRenderedOnce(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, quiet)
	e := &kv.Event{Type: kv.EventPut, Revision: 2, Item: kv.Item{Key: "a", Value: []byte("v")}, Previous: &kv.Item{Key: "a"}}
	addr := f.listen(t)
	var ws []*watching
	var sws []*scriptedWatcher
	for i := range 4 {
		sw := newScriptedWatcher()
		f.store.onWatch = func(context.Context, kv.Watch) (request.Watcher, error) { return sw, nil }
		h := "Accept: " + ndjson
		if i%2 == 1 {
			h = "Accept: " + eventStream
		}
		ws = append(ws, watch(t, addr, fmt.Sprintf("from=2&previous=%d", i/2), h))
		sws = append(sws, sw)
	}
	const plain = `{"type":"put","revision":2,"key":"a","value":"v","create_revision":0,"mod_revision":0,"version":0`
	const prev = plain + `,"previous":{"key":"a","value":"","create_revision":0,"mod_revision":0,"version":0}`
	for i, sw := range sws {
		sw.batches <- kv.WatchBatch{Events: []*kv.Event{e}, Revision: 2}
		want := plain
		if i/2 == 1 {
			want = prev
		}
		if i%2 == 1 {
			ws[i].want(t, "event: put", "id: 2", "data: "+want+`,"last":true}`, "")
		} else {
			ws[i].want(t, want+`,"last":true}`)
		}
	}
	for slot, want := range []string{plain, prev} {
		if got := string(e.Memo(slot, func(*kv.Event) []byte { return []byte("rendered anew") })); got != want {
			t.Errorf("memo %d is %s", slot, got)
		}
	}
}

func TestWatchLimit(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, quiet, func(c *Config) { c.MaxWatches = 2 })
	addr := f.listen(t)
	a := watch(t, addr, "")
	watch(t, addr, "")
	wantProblem(t, f.do(t, "GET", "/v1/watch", ""), 429, kv.CodeOverloaded)
	_ = a.resp.Body.Close()
	eventually(t, "another watch fits", func() bool { return (&budget.Grant{Account: f.srv.Watches()}).Fits(1) })
	watch(t, addr, "")
}

// A watch reports each key in the same JSON form as a listing.
func TestWatchLinesAreForms(t *testing.T) {
	t.Parallel()
	f := newFixture(t, quiet)
	addr := f.listen(t)
	w := watch(t, addr, "from=2&previous=1")
	items := []kv.Item{{Key: "\xff", Value: []byte("é\x00")}, {Key: "k", Value: []byte("\xfe"), ContentType: "a/b", ExpiresAt: time.Date(2031, 1, 1, 0, 0, 0, 5e6, time.UTC)}}
	for range 2 {
		f.store.set(items...)
	}
	var got []string
	for range 4 {
		var l struct {
			Type     string
			Revision kv.Revision
			Previous *form
			Last     bool
			form
		}
		line := w.line(t)
		if err := json.Unmarshal([]byte(line), &l); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		got = append(got, fmt.Sprintf("%s %d %q=%q %v %v", l.Type, l.Revision, l.key(), l.value(), l.Previous != nil, l.Last))
	}
	want := []string{`put 2 "\xff"="é\x00" false false`, `put 2 "k"="\xfe" false true`, `put 3 "\xff"="é\x00" true false`, `put 3 "k"="\xfe" true true`}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

// BenchmarkIdleWatches measures the memory of an idle watch, including both ends of its connection.
func BenchmarkIdleWatches(b *testing.B) {
	const n = 2000
	for b.Loop() {
		f := newFixture(b)
		addr := f.listen(b)
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		var conns []net.Conn
		for range n {
			c, err := new(net.Dialer).DialContext(b.Context(), "tcp", addr)
			if err != nil {
				b.Fatal(err)
			}
			send(b, c, "GET /v1/watch?prefix=app/ HTTP/1.1\r\nHost: h\r\n\r\n")
			conns = append(conns, c)
		}
		eventually(b, "all watch", func() bool { return f.store.watching() == n })
		runtime.GC()
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(after.Sys-before.Sys)/n, "sys-B/watch")
		b.ReportMetric(float64(after.HeapInuse+after.StackInuse-before.HeapInuse-before.StackInuse)/n, "inuse-B/watch")
		b.ReportMetric(float64(after.StackInuse-before.StackInuse)/n, "stack-B/watch")
		for _, c := range conns {
			_ = c.Close()
		}
		if err := f.srv.Close(); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkWatchFanOut measures one change with many watchers.
func BenchmarkWatchFanOut(b *testing.B) {
	const n = 100
	f := newFixture(b, quiet)
	addr := f.listen(b)
	var ws []*watching
	for range n {
		ws = append(ws, watch(b, addr, "prefix=a"))
	}
	f.store.set(kv.Item{Key: "a", Value: make([]byte, 256)})
	for b.Loop() {
		f.store.set(kv.Item{Key: "a", Value: make([]byte, 256)})
		for _, w := range ws {
			w.line(b)
		}
	}
	b.ReportMetric(float64(b.N)*n/b.Elapsed().Seconds(), "events/s")
}

// If a revision arrives in several batches, only its last event has "last", and no progress is reported in between.
func TestWatchInParts(t *testing.T) {
	t.Parallel()
	for _, accept := range []string{ndjson, eventStream} {
		f := sharedFixture(t, func(c *Config) { c.WatchProgress = time.Nanosecond })
		sw := newScriptedWatcher()
		f.store.onWatch = func(context.Context, kv.Watch) (request.Watcher, error) { return sw, nil }
		event := func(key string) []*kv.Event {
			return []*kv.Event{{Type: kv.EventDelete, Revision: 2, Item: kv.Item{Key: key}}}
		}
		go func() {
			sw.batches <- kv.WatchBatch{Events: event("a"), Revision: 1, Partial: true}
			sw.batches <- kv.WatchBatch{Events: event("b"), Revision: 1, Partial: true}
			sw.batches <- kv.WatchBatch{Events: event("c"), Revision: 2}
			sw.fail <- kv.NotApplied(kv.CodeNotReady, "over")
		}()
		got := f.do(t, "GET", "/v1/watch?from=2", "", "Accept: "+accept).Body.String()
		if strings.Count(got, `"last":true`) != 1 || strings.Index(got, `"last":true`) < strings.Index(got, `"key":"c"`) ||
			strings.Index(got, "progress") < strings.Index(got, `"key":"c"`) || strings.Count(got, `"key":`) != 3 {
			t.Errorf("%s: %s", accept, got)
		}
		if accept == eventStream && strings.Index(got, "id: ") < strings.Index(got, `"key":"b"`) {
			t.Errorf("an id within a revision: %s", got)
		}
	}
}

func TestExpiryHasThePreviousItem(t *testing.T) {
	t.Parallel()
	f := newFixture(t, quiet)
	f.store.write(kv.Op{Kind: kv.OpPut, Key: "a", Value: []byte("1"), TTL: 100 * time.Millisecond})
	const want = `{"type":"expire","revision":3,"key":"a","mod_revision":3,"previous":{"key":"a","value":"1","create_revision":2,"mod_revision":2,"version":1,"expires_at":"2030-01-02T03:04:05.778Z"},"last":true}`
	if got := watch(t, f.listen(t), "from=3&previous=1").line(t); !f.matches(t, got, want) {
		t.Errorf("line %s\nwant %s", got, want)
	}
}
