package gate_test

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/testnode"
)

const (
	ok   = kv.Code("")
	here = "192.0.2.1:1234" // the address of httptest's requests
)

// startNode starts a node with the tokens "admin", which may do everything, and "app", which may use the keys under app/.
func startNode(t *testing.T) *node.Node {
	n := testnode.Start(t, func(c *config.Config, _ *node.Options) {
		c.MaxKeyBytes, c.MaxValueBytes, c.MaxRequestBytes = 64, 2<<20, 1<<20
	})
	all := []kv.Permission{kv.PermissionRead, kv.PermissionWrite, kv.PermissionDelete, kv.PermissionWatch}
	for _, p := range []kv.Policy{
		{Name: "app", Rules: []kv.Rule{{Prefix: "app/", Rights: all}}}, {Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}},
	} {
		c := kv.AccessChange{SetPolicy: &p, SetToken: &kv.Token{Name: p.Name, Policy: p.Name, Hash: kv.HashToken(p.Name)}, Enable: p.Name == "admin"}
		if _, err := n.Replica().Own().ChangeAccess(t.Context(), c, kv.Idempotency{}, &request.Trace{}); err != nil {
			t.Fatal(err)
		}
	}
	return n
}

// rig is one gate with two front ends, serveLine and HTTP.
type rig struct {
	*gate.Gate
	t    *testing.T
	http *httpapi.Server
}

func newRig(t *testing.T, n *node.Node, cfg gate.Config) rig {
	cfg.Store = n.Replica()
	cfg.Login = n.Replica().Session
	g := gate.New(cfg)
	return rig{g, t, httpapi.New(httpapi.Config{ID: "n1", Gate: g})}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func dial(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func codeOf(err error) kv.Code {
	if err == nil {
		return ok
	}
	return kv.AsError(err).Code
}

// want sends a line and checks the code of the result.
func (r rig) want(code kv.Code, token, line string) (reply string) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), 20*time.Second)
	defer cancel()
	reply, err := serveLine(ctx, r.Gate, here, token, line)
	if codeOf(err) != code {
		r.t.Errorf("%.40q with the token %q: %v, want the code %q", line, token, err, code)
	}
	return reply
}

// wantHTTP sends a HEAD request with the token app and checks its status.
func (r rig) wantHTTP(status int, target string) {
	r.t.Helper()
	req, w := httptest.NewRequest(http.MethodHead, target, nil), httptest.NewRecorder()
	req.Header.Set("Authorization", "Bearer app")
	if r.http.Handler().ServeHTTP(w, req); w.Code != status {
		r.t.Errorf("HEAD %s: %d %s, want %d", target, w.Code, w.Body, status)
	}
}

// park sends a line that blocks, and waits until the account has counted it. end cancels the line and waits for it.
func (r rig) park(a *budget.Account, token, line string) (end func()) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	before := a.Used()
	var wg sync.WaitGroup
	wg.Go(func() {
		defer cancel()
		_, _ = serveLine(ctx, r.Gate, here, token, line)
	})
	end = func() {
		cancel()
		wg.Wait()
	}
	r.t.Cleanup(end)
	for a.Used() == before {
		if !wait.For(ctx, time.Millisecond) {
			r.t.Fatalf("%q was not counted", line)
		}
	}
	return end
}

func TestSecondFrontEndGetsTheRules(t *testing.T) {
	t.Parallel()
	r := newRig(t, startNode(t), gate.Config{})
	r.want(ok, "app", "put app/k v 1h1us text/plain")
	if got := r.want(ok, "app", "get app/k"); got != "v" {
		t.Errorf("the value is %q", got)
	}
	long := strings.Repeat("k", 65)
	for _, line := range []string{"put " + long + " v", "get " + long, "put k " + strings.Repeat("v", 1<<20+1), "put k " + strings.Repeat("v", 2<<20+1)} {
		r.want(kv.CodeTooLarge, "admin", line)
	}
	for _, line := range []string{
		"put  v", "get", "put k v 1ms", "put k v 999999h", "put k v 1h a\nb", "set max_key_bytes 1", "set max_key_bytes 99999999",
		"remove a\tb", "purge k \x00reserved", "purge k " + long + long,
	} {
		r.want(kv.CodeInvalidArgument, "admin", line)
	}
	r.want(ok, "admin", "set max_key_bytes 65")
	r.want(ok, "admin", "put "+long+" v")
}

func TestSecondFrontEndGetsThePermissions(t *testing.T) {
	t.Parallel()
	r := newRig(t, startNode(t), gate.Config{})
	for _, line := range []string{"put k v", "get k", "list k", "watch k", "purge k", "set max_key_bytes 64", "remove n1", "tokens"} {
		r.want(kv.CodeUnauthenticated, "", line)
		r.want(kv.CodeUnauthenticated, "guess", line)
		r.want(kv.CodeForbidden, "app", line)
	}
	r.want(kv.CodeUnauthenticated, "", "status")
	if app, admin := r.want(ok, "app", "status"), r.want(ok, "admin", "status"); app != "" || admin == "" {
		t.Errorf("app sees the digest %q, and admin %q", app, admin)
	}
}

func TestSessionBoundsTimeAndPages(t *testing.T) {
	t.Parallel()
	r := newRig(t, startNode(t), gate.Config{MaxInflightBytes: 256 << 10})
	for _, key := range []string{"a", "b", "c"} {
		r.want(ok, "app", "put app/"+key+" "+strings.Repeat("v", 100<<10))
	}
	call := r.Begin(t.Context(), gate.Request{Token: "app"})
	defer call.End()
	s, err := call.Admit()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.View(t.Context(), kv.Txn{Then: []kv.Op{{Kind: kv.OpDelete, Key: "app/a"}}}, kv.ReadOptions{}); codeOf(err) != kv.CodeInvalidArgument {
		t.Errorf("a view with a delete: %v", err)
	}
	sc, err := s.Scan(t.Context(), kv.Scan{Range: kv.PrefixRange("app/")}, kv.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer sc.Close()
	for sc.Next() {
	}
	if held := r.Budget.ResponseBytes(); sc.Err() != nil || held < 300<<10 {
		t.Errorf("a page of 300 KiB holds %d bytes: %v", held, sc.Err())
	}
	call.Timeout = time.Millisecond
	if _, err := s.Get(t.Context(), "app/a", kv.ReadOptions{MinRevision: 999}); codeOf(err) != kv.CodeTimeout {
		t.Errorf("a read of a future revision without a deadline: %v", err)
	}
}

func TestSecondFrontEndGetsOutcomes(t *testing.T) {
	t.Parallel()
	r := newRig(t, startNode(t), gate.Config{})
	for line, want := range map[string]kv.Outcome{"put k v 1ms": kv.OutcomeNotApplied, "put k v": kv.OutcomeNotApplied, "get k": kv.OutcomeNone} {
		if _, err := serveLine(t.Context(), r.Gate, here, "app", line); err == nil || kv.AsError(err).Outcome != want {
			t.Errorf("%s: %#v, want the outcome %q", line, err, want)
		}
	}
	// A retry of a paged delete gets the first result, and deletes nothing.
	for range 2 {
		r.want(ok, "app", "put app/k v")
		if n := r.want(ok, "app", "purge app/ once"); n != "1" {
			t.Errorf("%s keys were deleted", n)
		}
	}
	r.want(ok, "app", "get app/k")
}

func TestFrontEndsShareTheLimits(t *testing.T) {
	t.Parallel()
	n, big := startNode(t), strings.Repeat("v", 512<<10)
	unlimited := newRig(t, n, gate.Config{})
	unlimited.want(ok, "app", "put app/big "+big)
	unlimited.want(ok, "app", "put app/k v")

	t.Run("requests", func(t *testing.T) {
		r, start, passed := newRig(t, n, gate.Config{Limits: gate.Limits{Requests: 1}}), time.Now(), 0
		for i := range 10 { // from many addresses, so that only the token's limit applies
			req, w := httptest.NewRequest(http.MethodGet, "/v1/status", nil), httptest.NewRecorder()
			req.Header.Set("Authorization", "Bearer app")
			req.RemoteAddr = fmt.Sprintf("192.0.2.%d:1", 10+i)
			if r.http.Handler().ServeHTTP(w, req); w.Code == http.StatusOK {
				passed++
			}
			if _, err := serveLine(t.Context(), r.Gate, fmt.Sprintf("192.0.2.%d:1", 20+i), "app", "status"); err == nil {
				passed++
			}
		}
		if most := 2 + int(time.Since(start).Seconds()); passed < 2 || passed > most {
			t.Errorf("%d requests passed, want 2 to %d", passed, most)
		}
	})
	t.Run("bytes", func(t *testing.T) {
		for _, line := range []string{"get app/big", "put app/big " + big} {
			r := newRig(t, n, gate.Config{Limits: gate.Limits{Bytes: 1000}})
			r.want(ok, "app", line)
			r.want(kv.CodeOverloaded, "admin", "status") // from the same address
			r.wantHTTP(http.StatusTooManyRequests, "/v1/status")
		}
	})
	t.Run("streams", func(t *testing.T) {
		r, start := newRig(t, n, gate.Config{Limits: gate.Limits{Bytes: 200 << 10}}), time.Now()
		if r.want(ok, "app", "list app/"); time.Since(start) < time.Second/3 {
			t.Errorf("half a second's bytes beyond the burst took %v", time.Since(start))
		}
	})
	t.Run("watches", func(t *testing.T) {
		for _, cfg := range []gate.Config{{MaxWatches: 1}, {Limits: gate.Limits{Watches: 1}}} {
			r := newRig(t, n, cfg)
			end := r.park(r.Watches, "app", "watch app/")
			r.want(ok, "app", "get app/k")
			r.want(kv.CodeOverloaded, "app", "watch app/")
			r.wantHTTP(http.StatusTooManyRequests, "/v1/watch?prefix=app/")
			end()
			r.wantHTTP(http.StatusOK, "/v1/watch?prefix=app/")
		}
	})
	t.Run("connections", func(t *testing.T) {
		for _, cfg := range []gate.Config{{Conns: listener.Config{MaxConns: 1}}, {Limits: gate.Limits{Connections: 1}}} {
			r, lines, web := newRig(t, n, cfg), listen(t), listen(t)
			go r.http.Serve(web)
			defer r.http.Close()
			dial(t, lines)
			held, err := (&listener.Listener{Listener: lines, Pool: r.Conns, Stopping: func() bool { return true }}).Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer held.Close()
			c := dial(t, web)
			fmt.Fprint(c, "GET /v1/status HTTP/1.1\r\nHost: localhost\r\n\r\n")
			if status, err := bufio.NewReader(c).ReadString('\n'); !strings.Contains(status, " 429 ") {
				t.Errorf("HTTP beside a connection of the other front end: %q, %v; want 429", status, err)
			}
		}
	})
	t.Run("calls in flight", func(t *testing.T) {
		r := newRig(t, n, gate.Config{MaxInflightBytes: 14 << 10})
		end := r.park(r.Calls, "app", "get app/k 999999")
		r.wantHTTP(http.StatusTooManyRequests, "/v1/kv/app/k?timeout=50ms")
		r.want(ok, "app", "status") // the reserve for administrators
		var waiting sync.WaitGroup
		waiting.Go(func() { r.want(ok, "app", "get app/k") })
		waiting.Go(func() { r.wantHTTP(http.StatusOK, "/v1/kv/app/k?timeout=1m") })
		for r.Calls.Waiting() < 2 && !t.Failed() {
			runtime.Gosched()
		}
		end()
		waiting.Wait()
	})
	t.Run("memory", func(t *testing.T) {
		r := newRig(t, n, gate.Config{MaxInflightBytes: 256 << 10})
		requests, streams, response := budget.Grant{Account: r.Budget.Requests}, budget.Grant{Account: r.Budget.Streams, Token: "app"}, r.Budget.Hold("")
		requests.Add(256 << 10)
		streams.Add(128 << 10)
		if err := response.Await(t.Context(), budget.Value{Bytes: 1 << 20, Shared: [32]byte{1}}); err != nil {
			t.Fatal(err)
		}
		var waiting sync.WaitGroup
		waiting.Go(func() { r.want(ok, "app", "put app/big "+big) })
		waiting.Go(func() { r.want(ok, "app", "get app/big") })
		waiting.Go(func() { r.want(ok, "app", "list app/k") })
		for r.Budget.Requests.Waiting()+r.Budget.Waiting()+r.Budget.Streams.Waiting() < 3 && !t.Failed() {
			runtime.Gosched()
		}
		requests.Release()
		streams.Release()
		response.Release()
		waiting.Wait()
		if held := r.Budget.Requests.Used() + r.Budget.ResponseBytes() + r.Calls.Used(); held != 0 {
			t.Errorf("calls that have ended hold %d", held)
		}
	})
	t.Run("drain", func(t *testing.T) {
		r := newRig(t, n, gate.Config{})
		r.http.Drain()
		r.want(kv.CodeNotReady, "app", "watch app/")
		r.want(kv.CodeNotReady, "app", "list app/")
	})
}

func TestSecondFrontEndGetsTheLogs(t *testing.T) {
	t.Parallel()
	var audit, slow strings.Builder
	n := startNode(t)
	r := newRig(t, n, gate.Config{Audit: slog.New(slog.NewTextHandler(&audit, nil)), Logger: slog.New(slog.NewTextHandler(&slow, nil)), SlowRequest: 1})
	for _, tt := range []struct {
		code        kv.Code
		token, line string
		records     []string // each lists the fields of one record
	}{
		{ok, "app", "put app/k secret", []string{`address=192.0.2.1|route=put|outcome=done|token=app|revision=2|ops="[put app/k]"`}},
		{ok, "app", "get app/k", nil},
		{kv.CodeNotFound, "app", "get app/none", nil},
		{kv.CodeForbidden, "app", "get other", []string{"target=other|outcome=refused|code=forbidden|token=app"}},
		{kv.CodeForbidden, "app", "put other secret", []string{`outcome=refused|ops="[put other]"`}},
		{kv.CodeUnauthenticated, "secret", "get k", []string{"outcome=refused|code=unauthenticated"}},
		{kv.CodeInvalidArgument, "app", "put app/k secret 1ms", []string{"outcome=not-applied"}},
		{ok, "app", "purge app/", []string{"outcome=done|revision=3|part=1|app/ app0", "outcome=done|revision=3"}},
		{ok, "admin", "tokens", []string{"route=tokens|outcome=done|token=admin"}},
		{kv.CodeNotFound, "admin", "remove n9", []string{"target=n9|outcome=not-applied"}},
	} {
		audit.Reset()
		r.want(tt.code, tt.token, tt.line)
		records := strings.Split(audit.String(), "\n")
		if len(records)-1 != len(tt.records) || strings.Contains(audit.String(), "secret") {
			t.Fatalf("%s: want %d records without values and tokens, got\n%s", tt.line, len(tt.records), &audit)
		}
		for i, fields := range tt.records {
			for field := range strings.SplitSeq(fields, "|") {
				if !strings.Contains(records[i], field) {
					t.Errorf("%s: the record lacks %s: %s", tt.line, field, records[i])
				}
			}
		}
	}
	if !strings.Contains(slow.String(), `msg="slow request"`) || !strings.Contains(slow.String(), "path=put") {
		t.Errorf("the slow log is\n%s", &slow)
	}

	audit.Reset()
	r = newRig(t, n, gate.Config{Audit: slog.New(slog.NewTextHandler(&audit, nil)), HashAuditKeys: true})
	r.want(ok, "app", "put app/secret v")
	r.want(kv.CodeForbidden, "app", "get secret")
	if text := audit.String(); strings.Contains(text, "secret") || strings.Count(text, "sha256-") != 2 {
		t.Errorf("with hashed keys, the audit log is\n%s", text)
	}
}
