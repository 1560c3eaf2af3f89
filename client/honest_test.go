package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// pipeListener accepts connections in memory.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// inMemory returns a client with an endpoint for each handler. It uses net/http on both sides and works with the clock of
// synctest.
func inMemory(t *testing.T, timeout time.Duration, handlers ...http.HandlerFunc) *client.Client {
	t.Helper()
	listeners := map[string]*pipeListener{}
	cfg := client.Config{Timeout: timeout}
	for i, h := range handlers {
		addr, l := fmt.Sprintf("node%d:80", i), &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
		listeners[addr], cfg.Endpoints = l, append(cfg.Endpoints, addr)
		s := &http.Server{Handler: h, ReadHeaderTimeout: time.Hour, BaseContext: func(net.Listener) context.Context { return t.Context() }}
		go func() { _ = s.Serve(l) }()
		t.Cleanup(func() { _ = s.Close() })
	}
	cfg.HTTPClient = &http.Client{Transport: &http.Transport{
		ExpectContinueTimeout: time.Second,
		DialContext: func(_ context.Context, _, addr string) (net.Conn, error) {
			near, far := net.Pipe()
			select {
			case listeners[addr].conns <- far:
				return near, nil
			case <-listeners[addr].closed:
				return nil, net.ErrClosed
			}
		},
	}}
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// inTurn responds to each request with the next handler, and retries the last.
func inTurn(script ...http.HandlerFunc) http.HandlerFunc {
	var n atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) { script[min(int(n.Add(1)), len(script))-1](w, r) }
}

// begins sends the start of a stream and continues with then.
func begins(text string, then http.HandlerFunc, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		respondWith(200, text, append(headers, "Sett-Revision", "5")...)(w, r)
		_ = http.NewResponseController(w).Flush()
		then(w, r)
	}
}

// drained reads the body of the request before it calls h.
func drained(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		h(w, r)
	}
}

func errOf[T any](_ T, err error) error { return err }

// net/http sends a write again if its reused connection breaks. The rejection of that copy says nothing about the first.
func TestHiddenReplayLeavesOutcomeUnknown(t *testing.T) {
	for name, do := range writes("") {
		for _, code := range []kv.Code{kv.CodeNoLeader, kv.CodeForbidden} {
			t.Run(name+" "+string(code), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := inMemory(t, 4*time.Second, drained(inTurn(refusal(kv.CodeNoLeader, 503), breakOff, refusal(code, 503))))
					if e := kv.AsError(do(c, t)); e.Outcome != kv.OutcomeUnknown {
						t.Errorf("%#v", e)
					}
				})
			})
		}
	}
}

// resetFirstStream is a server of HTTP/2 that resets the first request with PROTOCOL_ERROR after it has received it, and
// responds to all others with status 400. It returns its address and the number of requests.
func resetFirstStream(t *testing.T) (string, *atomic.Int32) {
	t.Helper()
	const headers, reset, settings, prefaceBytes = 1, 3, 4, 24
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	requests := new(atomic.Int32)
	serve := func(c net.Conn) {
		defer c.Close()
		_, _ = c.Write([]byte{0, 0, 0, settings, 0, 0, 0, 0, 0})
		_, err := io.CopyN(io.Discard, c, prefaceBytes)
		for h := make([]byte, 9); err == nil; {
			if _, err = io.ReadFull(c, h); err == nil {
				_, err = io.CopyN(io.Discard, c, int64(h[1])<<8|int64(h[2]))
			}
			switch {
			case err != nil || h[3] != headers:
			case requests.Add(1) == 1:
				_, err = c.Write([]byte{0, 0, 4, reset, 0, h[5], h[6], h[7], h[8], 0, 0, 0, 1})
			default: // 5 ends the headers and the stream, and 0x8c is ":status: 400"
				_, err = c.Write([]byte{0, 0, 1, headers, 5, h[5], h[6], h[7], h[8], 0x8c})
			}
		}
	}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go serve(c)
		}
	}()
	return l.Addr().String(), requests
}

func TestHiddenReplayOverHTTP2(t *testing.T) {
	for sends, do := range map[int32]func(*client.Client) error{
		1: func(c *client.Client) error { return errOf(c.Transfer(t.Context(), "")) },
		2: func(c *client.Client) error { return errOf(c.Incr(t.Context(), "k", 1, client.WriteOptions{})) },
	} {
		addr, requests := resetFirstStream(t)
		c, err := client.New(client.Config{Endpoints: []string{addr}, HTTP2: true, Timeout: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		if e := kv.AsError(do(c)); e.Outcome != kv.OutcomeUnknown || requests.Load() != sends {
			t.Errorf("after %d requests, want %d: %#v", requests.Load(), sends, e)
		}
		c.Close()
	}
}

func TestTransportWithoutTraceMayHaveSent(t *testing.T) {
	for want, failure := range map[kv.Outcome]error{kv.OutcomeUnknown: io.EOF, kv.OutcomeNotApplied: &net.OpError{Op: "dial", Err: io.EOF}} {
		synctest.Test(t, func(t *testing.T) {
			network := roundTripper(func(*http.Request) (*http.Response, error) { return nil, failure })
			c, err := client.New(client.Config{HTTPClient: &http.Client{Transport: network}})
			if err != nil {
				t.Fatal(err)
			}
			if e := kv.AsError(errOf(c.Put(t.Context(), "k", nil, client.WriteOptions{}))); e.Outcome != want {
				t.Errorf("%v: %#v", failure, e)
			}
		})
	}
}

func TestRedirectDoesNotTurnWriteIntoRead(t *testing.T) {
	for _, status := range []int{301, 302, 303, 307, 308} {
		synctest.Test(t, func(t *testing.T) {
			var method atomic.Value
			c := inMemory(t, time.Second, drained(func(w http.ResponseWriter, r *http.Request) {
				if !strings.HasPrefix(r.URL.Path, "/moved") {
					http.Redirect(w, r, "/moved"+r.URL.RequestURI(), status)
					return
				}
				method.Store(r.Method)
				found("old")(w, r)
			}))
			_, err := c.Put(t.Context(), "k", []byte("new"), client.WriteOptions{})
			if written := method.Load() == http.MethodPut; written != (err == nil) || written != (status >= 307) {
				t.Errorf("status %d: the node received %v, and Put returned %v", status, method.Load(), err)
			}
		})
	}
}

func closed(stream interface{ Close() }, err error) error {
	if err == nil {
		stream.Close()
	}
	return err
}

// everyCall returns a call for each way in which the client handles a response.
func everyCall(ctx context.Context, c *client.Client) map[string]func() error {
	var o client.WriteOptions
	return map[string]func() error{
		"put":     func() error { return errOf(c.Put(ctx, "k", nil, o)) },
		"delete":  func() error { return c.Bucket("b").DeleteKey(ctx, []byte("k")) },
		"get":     func() error { return errOf(c.Bucket("b").GetValue(ctx, []byte("k"))) },
		"list":    func() error { return errOf(c.List(ctx, kv.Range{}, client.ListOptions{})) },
		"txn":     func() error { return errOf(c.TxnJSON(ctx, []byte(`{"then":[{"incr":{}}]}`), "", kv.ReadOptions{})) },
		"remove":  func() error { return c.RemoveMember(ctx, "n1", client.MemberOptions{}) },
		"auth":    func() error { return c.EnableAuth(ctx, "token") },
		"ready":   func() error { return c.Ready(ctx) },
		"load":    func() error { return errOf(c.Load(ctx, strings.NewReader("x\n"))) },
		"restore": func() error { return errOf(c.Restore(ctx, strings.NewReader("x"))) },
		"backup": func() error {
			body, err := c.Backup(ctx, kv.BackupQuery{})
			if err != nil {
				return err
			}
			return body.Close()
		},
		"scan":  func() error { return closed(c.Scan(ctx, kv.Range{}, client.ScanOptions{})) },
		"watch": func() error { return closed(c.Watch(ctx, kv.Range{}, client.WatchOptions{From: 1})) },
	}
}

func TestOnlyNodesDecide(t *testing.T) {
	for name, h := range map[string]http.HandlerFunc{
		"login page":    foreign(200, "<html>", "Content-Type", "text/html"),
		"empty object":  foreign(200, "{}", "Content-Type", "application/json"),
		"no content":    foreign(204, ""),
		"other problem": foreign(404, `{"code":"not-found"}`, "Content-Type", "application/problem+json"),
		"unknown route": problem(404, map[string]any{"code": "not-found", "instance": "/sett/v1/kv/k"}),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for call, do := range everyCall(t.Context(), inMemory(t, time.Second, drained(h))) {
					if err := do(); err == nil || errors.Is(err, kv.ErrNotFound) {
						t.Errorf("%s: %v", call, err)
					}
				}
				if err := errOf(inMemory(t, time.Second, h, found("v")).Bucket("b").GetValue(t.Context(), nil)); err != nil {
					t.Errorf("with a node at the next endpoint: %v", err)
				}
			})
		})
	}
}

func TestProxyThatRejectsBegunLoadLeavesOutcomeUnknown(t *testing.T) {
	n := newNode(t, foreign(413, "too large"))
	if e := kv.AsError(errOf(dial(t, time.Minute, n.URL).Load(t.Context(), strings.NewReader("x\n")))); e.Outcome != kv.OutcomeUnknown {
		t.Errorf("%#v", e)
	}
}

// The transport may still read the body of a rejected attempt.
func TestNextEndpointGetsWholeUpload(t *testing.T) {
	var rejected io.Reader
	var got []byte
	network := roundTripper(func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		switch {
		case r.Body == nil:
			respondWith(200, "ok\n")(w, r)
		case rejected == nil:
			rejected = r.Body
			refusal(kv.CodeOverloaded, 429)(w, r)
		default:
			_, _ = rejected.Read(make([]byte, len("first\n")))
			got, _ = io.ReadAll(r.Body)
			respondWith(200, "{}")(w, r)
		}
		return w.Result(), nil
	})
	c, err := client.New(client.Config{Endpoints: []string{"a", "b"}, HTTPClient: &http.Client{Transport: network}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Load(t.Context(), strings.NewReader("first\nsecond\n")); err != nil || string(got) != "first\nsecond\n" {
		t.Errorf("%q, %v", got, err)
	}
}

// withinHour runs test with the clock of synctest. Its context ends after an hour, without a deadline.
func withinHour(t *testing.T, name string, test func(context.Context, *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			defer time.AfterFunc(time.Hour, cancel).Stop()
			test(ctx, t)
		})
	})
}

func TestCallsPassUselessEndpoint(t *testing.T) {
	healthy := drained(respondWith(200, `{"sha256":"`+strings.Repeat("0", 64)+`"}`, "Sett-Revision", "5"))
	for name, first := range map[string]http.HandlerFunc{"frozen": hang, "no leader": drained(refusal(kv.CodeNoLeader, 503)), "login page": drained(foreign(200, ""))} {
		for _, timeout := range []time.Duration{2 * time.Second, client.DefaultTimeout} {
			withinHour(t, fmt.Sprint(name, " ", timeout), func(ctx context.Context, t *testing.T) {
				for _, call := range []string{"put", "list", "load", "restore", "backup", "scan", "watch"} {
					if err := everyCall(ctx, inMemory(t, timeout, first, healthy))[call](); err != nil {
						t.Errorf("%s: %v", call, err)
					}
				}
				if _, err := inMemory(t, timeout, first, healthy).Transfer(ctx, ""); err != nil {
					t.Errorf("transfer: %v", err)
				}
			})
		}
	}
}

func TestTransferEndsWhenNodeFreezes(t *testing.T) {
	const timeout = 10 * time.Second
	load := func(ctx context.Context, c *client.Client) error {
		return errOf(c.Load(ctx, strings.NewReader(strings.Repeat("x\n", 1<<16))))
	}
	backup := func(ctx context.Context, c *client.Client) error {
		body, err := c.Backup(ctx, kv.BackupQuery{})
		if err != nil {
			return err
		}
		defer body.Close()
		return errOf(io.ReadAll(body))
	}
	for name, tt := range map[string]struct {
		do    func(context.Context, *client.Client) error
		first func(then http.HandlerFunc) http.HandlerFunc
		want  error
	}{
		"during an upload": {load, func(then http.HandlerFunc) http.HandlerFunc { return then }, kv.ErrOutcomeUnknown},
		"after an upload":  {load, drained, kv.ErrOutcomeUnknown},
		"during a backup":  {backup, func(then http.HandlerFunc) http.HandlerFunc { return begins("half", then) }, kv.ErrNotReady},
	} {
		alive := respondWith(200, "ok\n")
		for probes, limit := range map[string]time.Duration{"pending": 2 * timeout, "responded": 6 * time.Minute} {
			withinHour(t, name+", probes "+probes, func(ctx context.Context, t *testing.T) {
				probe := map[string]http.HandlerFunc{"pending": hang, "responded": alive}[probes]
				began := time.Now()
				err := tt.do(ctx, inMemory(t, timeout, inTurn(tt.first(hang), probe)))
				if took := time.Since(began); !errors.Is(err, tt.want) || took > limit {
					t.Errorf("after %v: %v", took, err)
				}
			})
		}
		withinHour(t, name+", only slow", func(ctx context.Context, t *testing.T) {
			slow := func(w http.ResponseWriter, r *http.Request) {
				<-time.After(10 * timeout)
				drained(func(w http.ResponseWriter, _ *http.Request) {
					w.Header().Set("Sett-Node", "n1")
					_, _ = io.WriteString(w, "{}")
				})(w, r)
			}
			if err := tt.do(ctx, inMemory(t, timeout, inTurn(tt.first(slow), alive))); err != nil {
				t.Error(err)
			}
		})
	}
}

const (
	firstItem = `{"key":"a","value":"1","create_revision":1,"mod_revision":1,"version":1}` + "\n"
	emptyRest = `{"end":true,"count":0,"revision":5}` + "\n"
)

func TestExportLeavesFrozenNode(t *testing.T) {
	withinHour(t, "in the middle", func(ctx context.Context, t *testing.T) {
		began := time.Now()
		c := inMemory(t, 5*time.Second, inTurn(begins(firstItem, hang), hang), respondWith(200, emptyRest))
		res, err := c.Export(ctx, io.Discard, "", kv.ReadOptions{})
		if took := time.Since(began); err != nil || res.Count != 1 || took > 10*time.Second {
			t.Errorf("after %v: %+v, %v", took, res, err)
		}
	})
}

func TestStreamsStayInTheirCluster(t *testing.T) {
	const event = `{"type":"put","revision":6,"key":"k","value":"v","create_revision":1,"mod_revision":6,"version":1,"last":true}` + "\n"
	for name, tt := range map[string]struct {
		start, rest string
		do          func(context.Context, *client.Client) error
	}{
		"export": {firstItem, emptyRest, func(ctx context.Context, c *client.Client) error {
			return errOf(c.Export(ctx, io.Discard, "", kv.ReadOptions{}))
		}},
		"watch": {"", event, func(ctx context.Context, c *client.Client) error {
			w, err := c.Watch(ctx, kv.Range{}, client.WatchOptions{})
			if err != nil {
				return err
			}
			defer w.Close()
			return errOf(w.Next(ctx))
		}},
	} {
		withinHour(t, name, func(ctx context.Context, t *testing.T) {
			start := begins(tt.start, breakOff, "Sett-Cluster", "ours")
			of := func(cluster string) http.HandlerFunc { return respondWith(200, tt.rest, "Sett-Cluster", cluster) }
			if err := tt.do(ctx, inMemory(t, time.Second, inTurn(start, of("theirs")))); !errors.Is(err, kv.ErrCompacted) {
				t.Errorf("replaced cluster: %v", err)
			}
			if err := tt.do(ctx, inMemory(t, time.Second, inTurn(start, of("ours")), of("theirs"))); err != nil {
				t.Errorf("one endpoint of another cluster: %v", err)
			}
			if err := tt.do(ctx, inMemory(t, time.Second, inTurn(start, of("")))); err != nil {
				t.Errorf("node that names no cluster: %v", err)
			}
		})
	}
}

func TestKeysSurviveProxyThatCleansPaths(t *testing.T) {
	n := newNode(t, created)
	c := dial(t, time.Minute, n.URL)
	for _, key := range []string{"a/b", "/config/db", "a//b", "a/./b", "a/../b", "../status", ".", "..", "a/", "/", "a%2Fb", `a\b`, "a;b", ""} {
		if _, err := c.Put(t.Context(), key, nil, client.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		sent := n.seen()[len(n.seen())-1]
		got, inQuery := sent.query["key"]
		if !inQuery {
			once, _ := url.PathUnescape(sent.path)
			twice, _ := url.PathUnescape(once)
			got = strings.TrimPrefix(path.Clean(twice), "/v1/kv/")
		}
		if got != key {
			t.Errorf("%q arrives as %q", key, got)
		}
	}
	before := len(n.seen())
	for _, name := range []string{"../kv/k", "../policies/p", "x/", "", "/x", "a//b", "a/./b", "a/.", "a/..", "x://", "x://../y"} {
		for _, err := range []error{c.Unpin(t.Context(), name, client.OnceOptions{}), c.DeleteToken(t.Context(), name)} {
			if !errors.Is(err, kv.ErrInvalidArgument) || len(n.seen()) != before {
				t.Errorf("name %q: %v", name, err)
			}
		}
	}
	for i, name := range []string{"a/b", "spiffe://shop/a", ".."} {
		if err := c.DeleteToken(t.Context(), name); len(n.seen()) != before+i+1 {
			t.Errorf("name %q was not sent: %v", name, err)
		}
	}
}

// After kv.OnceWindow the cluster has deleted the first result, and would apply a second copy.
func TestNoHiddenReplayAfterOnceWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := func(w http.ResponseWriter, r *http.Request) {
			<-time.After(kv.OnceWindow)
			breakOff(w, r)
		}
		c := inMemory(t, time.Hour, inTurn(refusal(kv.CodeNoLeader, 503), late, respondWith(200, "2")))
		if res, err := c.Incr(t.Context(), "k", 1, client.WriteOptions{}); !errors.Is(err, kv.ErrOutcomeUnknown) {
			t.Errorf("%+v, %v", res, err)
		}
	})
}
