package httpapi

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

func TestCallersAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, func(c *Config) { c.Limits = Limits{Requests: 5} })
		f.store.caller = "a"
		for range burst * 5 {
			if w := f.do(t, http.MethodGet, "/v1/status", ""); w.Code != http.StatusOK {
				t.Fatalf("%d %s", w.Code, w.Body)
			}
		}
		w := f.do(t, http.MethodGet, "/v1/status", "")
		wantProblem(t, w, http.StatusTooManyRequests, kv.CodeOverloaded)
		if w.Header().Get("Retry-After") != "1" {
			t.Errorf("Retry-After %q", w.Header().Get("Retry-After"))
		}
		wantProblem(t, f.do(t, http.MethodGet, "/openapi.yaml", ""), http.StatusTooManyRequests, kv.CodeOverloaded)
		if w := f.do(t, http.MethodGet, "/readyz", ""); w.Code == http.StatusTooManyRequests {
			t.Error("a probe is limited")
		}

		var b bucket
		now := time.Now()
		if b.wait(now, 100) != 0 {
			t.Error("a new caller must wait")
		}
		b.left -= 1000 // a big answer
		if wait := b.wait(now, 100); wait < 8*time.Second || wait > 9*time.Second {
			t.Errorf("a caller that is 800 bytes over 100 a second waits %v", wait)
		}
		if b.wait(now.Add(9*time.Second), 100) != 0 {
			t.Error("the caller waits too long")
		}

		c := callers{limits: Limits{Watches: 2}}
		end, err := c.watch([]string{"x"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.watch([]string{"x", "token a"}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.watch([]string{"token a", "x"}); err == nil || c.all["token a"].watches != 1 {
			t.Errorf("a third watch: %v", err)
		}
		end()
		if _, err := c.watch([]string{"x"}); err != nil {
			t.Error(err)
		}
	})
}

// A new caller is not forgotten before it is counted.
func TestManyCallers(t *testing.T) {
	c := callers{limits: Limits{Watches: 1}}
	for i := range maxCallers - 1 {
		end, err := c.watch([]string{strconv.Itoa(i)})
		if err != nil {
			t.Fatal(err)
		}
		end()
	}
	if _, err := c.watch([]string{"a new address", "token new"}); err != nil || len(c.all) != 2 {
		t.Errorf("%v, %d callers", err, len(c.all))
	}
}

func TestConnectionsOfOneAddress(t *testing.T) {
	server, client := testTLS()
	reloaded := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return server, nil }}
	for _, cfg := range []*tls.Config{nil, reloaded} {
		addr := newFixture(t, func(c *Config) { c.Limits, c.TLS, c.HeaderTimeout = Limits{Connections: 2}, cfg, time.Minute }).listen(t)
		gets := func(status string) bool {
			c := dial(t, addr)
			defer c.Close()
			if cfg != nil {
				c = tls.Client(c, client)
			}
			_, _ = io.WriteString(c, "GET /livez HTTP/1.1\r\nHost: n1\r\nConnection: close\r\n\r\n")
			b, _ := io.ReadAll(c)
			if s, ok := c.(*tls.Conn); ok && status == "429" && s.ConnectionState().NegotiatedProtocol == "h2" {
				t.Error("a refusal in HTTP/1 follows a promise of HTTP/2")
			}
			return strings.HasPrefix(string(b), "HTTP/1.1 "+status)
		}
		first := dial(t, addr)
		dial(t, addr)
		eventually(t, "a third connection is refused", func() bool { return gets("429") })
		_ = first.Close()
		eventually(t, "a closed connection doesn't count", func() bool { return gets("200") })
	}
}

func TestAddressesOfOneClient(t *testing.T) {
	for from, want := range map[string]string{
		"192.0.2.7:80": "192.0.2.7", "[::ffff:192.0.2.7]:80": "192.0.2.7", "[2001:db8:1:2:3:4:5:6]:80": "2001:db8:1:2::/64", "[2001:db8:1:2::1]:81": "2001:db8:1:2::/64",
		"[2001:db8:1:3::1]:80": "2001:db8:1:3::/64", "[fe80::1%eth0]:80": "fe80::/64", "[::1]:80": "::/64", "name:80": "name",
	} {
		if got := addressOf(from); got != want {
			t.Errorf("%s counts as %s, want %s", from, got, want)
		}
	}
	f := newFixture(t, func(c *Config) { c.Limits = Limits{Requests: 1} })
	codes := map[int]int{}
	for i := range 3 * burst {
		r := httptest.NewRequest(http.MethodGet, "/v1/status", nil)
		r.RemoteAddr = fmt.Sprintf("[2001:db8::%x]:80", i+1)
		w := httptest.NewRecorder()
		f.srv.Handler().ServeHTTP(w, r)
		codes[w.Code]++
	}
	if codes[http.StatusTooManyRequests] == 0 {
		t.Errorf("a client with many addresses is not limited: %v", codes)
	}
}

func TestAudit(t *testing.T) {
	var out strings.Builder
	f := newFixture(t, func(c *Config) { c.Audit = slog.New(slog.NewJSONHandler(&out, nil)) })
	f.store.caller = "a"
	f.do(t, http.MethodPut, "/v1/kv/k", "a value")
	f.do(t, http.MethodGet, "/v1/kv/k", "")
	f.do(t, http.MethodGet, "/v1/snapshot", "")
	f.store.fail = kv.NotApplied(kv.CodeForbidden, "no")
	f.do(t, http.MethodGet, "/v1/kv/k", "")
	f.do(t, http.MethodPut, "/v1/kv/k", "a value")
	f.store.fail = kv.Unknown(nil, "lost")
	f.do(t, http.MethodDelete, "/v1/kv/k", "")
	var got []string
	for line := range strings.Lines(out.String()) {
		var r struct {
			Token, Method, Target, Outcome, Address string
			Revision                                uint64
		}
		if err := json.Unmarshal([]byte(line), &r); err != nil || r.Token != "a" || r.Target != "/v1/kv/k" && r.Target != "/v1/snapshot" || r.Address == "" {
			t.Errorf("%s: %v", line, err)
		}
		got = append(got, r.Method+" "+r.Outcome)
		if r.Outcome == "done" && r.Revision == 0 {
			t.Errorf("no revision: %s", line)
		}
	}
	if want := "PUT done, GET done, GET refused, PUT refused, DELETE unknown"; strings.Join(got, ", ") != want {
		t.Errorf("%q, want %s", got, want)
	}
	if strings.Contains(out.String(), "a value") {
		t.Error("the log shows a value")
	}
}

func TestAuditHashesKeys(t *testing.T) {
	for _, hash := range []bool{false, true} {
		var out strings.Builder
		f := newFixture(t, func(c *Config) { c.Audit, c.HashAuditKeys = slog.New(slog.NewJSONHandler(&out, nil)), hash })
		f.do(t, http.MethodPut, "/v1/kv/my%2Fkey", "v")
		f.do(t, http.MethodPut, "/v1/kv?key=my/key", "v")
		f.do(t, http.MethodDelete, "/v1/kv?prefix=my/key&timeout=5s", "")
		f.store.fail = kv.NotApplied(kv.CodeForbidden, "no")
		f.do(t, http.MethodGet, "/v1/kv?start=my/key&end=my/key0", "")
		f.do(t, http.MethodGet, "/v1/watch?key=my/key", "")
		text := out.String()
		// printf my/key | sha256sum
		hashes := strings.Count(text, "sha256-7c7c2ec989acc9c7320197f8c025145f5476e5f2e73671e419e9eba397712dba")
		if plain := strings.Count(text, "my%2Fkey"); hash && (plain != 0 || hashes != 5) || !hash && (plain != 6 || hashes != 0) || !strings.Contains(text, "timeout=5s") {
			t.Errorf("with hashes %v: %d hashes and %d keys in\n%s", hash, hashes, plain, text)
		}
	}
}

// No log has a token, not even one that a client has put into the query by mistake.
func TestLogsHaveNoTokens(t *testing.T) {
	var out strings.Builder
	log := slog.New(slog.NewJSONHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	f := newFixture(t, func(c *Config) { c.Audit, c.Logger, c.SlowRequest = log, log, 1 })
	for _, fail := range []error{nil, kv.NotApplied(kv.CodeForbidden, "no"), kv.NotApplied(kv.CodeUnauthenticated, "no"), kv.Unknown(errSecret, "lost")} {
		f.store.fail = fail
		for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodDelete} {
			for _, query := range []string{"", "?token=sett_secret"} {
				w := f.do(t, method, "/v1/kv/k"+query, "", "Authorization: Bearer sett_secret")
				if strings.Contains(w.Body.String()+fmt.Sprint(w.Header()), "sett_secret") {
					t.Errorf("%s: the answer has the token: %s", method, w.Body)
				}
			}
		}
	}
	if text := out.String(); !strings.Contains(text, `"msg":"audit"`) || !strings.Contains(text, `"msg":"slow request"`) || strings.Contains(text, "sett_secret") {
		t.Errorf("the logs are\n%s", text)
	}
}

// A refusal of somebody without a token is recorded, but can't fill the disk.
func TestAuditOfStrangers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		f := newFixture(t, func(c *Config) {
			c.Audit = slog.New(slog.NewJSONHandler(&out, nil))
			c.Login = func(context.Context, string) (Session, error) {
				return (*fakeStore)(nil), kv.NotApplied(kv.CodeUnauthenticated, "no")
			}
		})
		long := strings.Repeat("k", 100_000)
		if w := f.do(t, http.MethodGet, "/v1/kv/"+long+"?timeout="+long, ""); w.Code != http.StatusUnauthorized {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		if out.Len() == 0 || out.Len() > 2000 {
			t.Errorf("the line has %d bytes", out.Len())
		}
		f.srv.rationed.lines.left = 1
		for range 5 {
			f.do(t, http.MethodGet, "/v1/kv/k", "")
		}
		f.srv.rationed.lines.left = 1
		f.do(t, http.MethodGet, "/v1/kv/k", "")
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		if last := lines[len(lines)-1]; len(lines) != 3 || !strings.Contains(last, `"omitted":4`) {
			t.Errorf("a flood of refusals:\n%s", out.String())
		}
	})
}

// While there is no leader, requests with unknown tokens wait. They leave room for those with valid ones.
func TestStrangersLeaveRoomWithoutLeader(t *testing.T) {
	const places = 40
	waits, leader := make(chan struct{}, places), make(chan struct{})
	var f *fixture
	f = newFixture(t, func(c *Config) {
		c.MaxInflightBytes = places * waitingBytes
		c.Login = func(ctx context.Context, token string) (Session, error) {
			if token == "valid" {
				return f.store, nil
			}
			if ctx.Err() == nil {
				waits <- struct{}{}
				<-leader
			}
			return nil, kv.NotApplied(kv.CodeUnauthenticated, "no")
		}
	})
	var all sync.WaitGroup
	for range places {
		all.Go(func() {
			if w := f.do(t, http.MethodGet, "/v1/kv/k", "", "Authorization: Bearer guess"); w.Code == http.StatusTooManyRequests {
				waits <- struct{}{}
			}
		})
	}
	for range places {
		<-waits
	}
	if w := f.do(t, http.MethodGet, "/v1/status", "", "Authorization: Bearer valid"); w.Code != http.StatusOK {
		t.Errorf("status: %d %s", w.Code, w.Body)
	}
	if w := f.do(t, http.MethodPut, "/v1/kv/k", "v", "Authorization: Bearer valid"); w.Code != http.StatusCreated {
		t.Errorf("a valid token: %d %s", w.Code, w.Body)
	}
	close(leader)
	all.Wait()
}

func TestAllowedHosts(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.AllowedHosts = []string{"node1", "::1"} })
	for target, want := range map[string]int{
		"http://node1:8080/v1/status": 200, "http://NODE1/v1/status": 200, "http://[::1]:8080/v1/status": 200, "http://[::1]/v1/status": 200,
		"http://evil.example/v1/status": 403, "http://evil.example/livez": 200,
	} {
		if w := f.do(t, http.MethodGet, target, ""); w.Code != want {
			t.Errorf("%s: %d, want %d", target, w.Code, want)
		}
	}
}

func TestOneTokenCannotKeepOthersOut(t *testing.T) {
	f := newFixture(t)
	for _, a := range []*budget.Account{f.srv.cfg.Budget.Requests, f.srv.requests} {
		for _, n := range []int64{a.Capacity(), 3 * a.Capacity()} {
			hog := budget.Grant{Account: a, Token: "hog"}
			if err := hog.Grow(n); err != nil {
				t.Fatal(err)
			}
			small := budget.Grant{Account: a, Token: "hog"}
			if allowance := a.Capacity() / 8; small.Fits(allowance) {
				small.Add(allowance)
			}
			for caller, refused := range map[string]bool{"hog": true, "": true, "other": false} {
				f.store.caller = caller
				if w := f.do(t, http.MethodPut, "/v1/kv/k", "v"); (w.Code == http.StatusTooManyRequests) != refused {
					t.Errorf("token %q beside %d of %d: %d", caller, n, a.Capacity(), w.Code)
				}
			}
			hog.Release()
			small.Release()
		}
	}
	a := f.srv.cfg.Budget.Requests
	for i := range 100 {
		_ = (&budget.Grant{Account: a, Token: strconv.Itoa(i)}).Grow(a.Capacity() / 16)
	}
	if a.Used() != a.Capacity()*5/4 {
		t.Errorf("many tokens hold %d of %d", a.Used(), a.Capacity())
	}
}

// revokedSession is a session whose token has ended after the login.
type revokedSession struct{ *fakeStore }

func (revokedSession) Err() error { return kv.NotApplied(kv.CodeUnauthenticated, "no") }

func TestBodyEndsWithItsToken(t *testing.T) {
	f := newFixture(t, func(c *Config) {
		c.Login = func(context.Context, string) (Session, error) { return revokedSession{newFakeStore()}, nil }
	})
	for _, request := range []string{"POST /v1/txn", "POST /v1/kv", "PUT /v1/snapshot"} {
		method, path, _ := strings.Cut(request, " ")
		if w := f.do(t, method, path, strings.Repeat(" ", 1<<20), "Content-Type: "+ndjson); w.Code != http.StatusUnauthorized {
			t.Errorf("%s: %d %s", request, w.Code, w.Body)
		}
	}
}

func TestStreamsKeepToTheLimitOfBytes(t *testing.T) {
	const rate = 1 << 20
	var lines strings.Builder
	for i := 0; lines.Len() < burst*rate+rate/2; i++ {
		fmt.Fprintf(&lines, "{\"key\":\"%d\",\"value\":%q}\n", i, strings.Repeat("v", 10_000))
	}
	f := newFixture(t, func(c *Config) { c.Limits.Bytes = rate })
	for _, tt := range [][3]string{{http.MethodPost, lines.String(), "Content-Type: "}, {http.MethodGet, "", "Accept: "}} {
		clear(f.srv.callers.all)
		if w := f.do(t, tt[0], "/v1/kv", tt[1], tt[2]+ndjson); w.Code != http.StatusOK {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		for name, c := range f.srv.callers.all {
			if c.streamed.at.IsZero() || c.streamed.left < -3*ProgressBytes {
				t.Errorf("%s: %s was not slowed down: %+v", tt[0], name, c.streamed)
			}
			if c.bytes.left < rate/2 {
				t.Errorf("%s: %s has %.0f bytes left for other requests", tt[0], name, c.bytes.left)
			}
		}
	}
}

func TestLongAnswerEndsWithItsToken(t *testing.T) {
	f := newFixture(t)
	f.do(t, http.MethodPut, "/v1/kv/k", strings.Repeat("v", 8*ProgressBytes))
	f.srv.cfg.Login = func(context.Context, string) (Session, error) { return revokedSession{f.store}, nil }
	for _, target := range []string{"/v1/kv/k", "/v1/kv"} {
		t.Run(target, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("the answer was not aborted")
				}
			}()
			r := httptest.NewRequest(http.MethodGet, target, nil)
			r.Header.Set("Accept", ndjson)
			f.srv.Handler().ServeHTTP(httptest.NewRecorder(), r)
		})
	}
}

func TestRequestsDoNotStarveStreams(t *testing.T) {
	c, names := callers{limits: Limits{Bytes: 1 << 20}}, []string{"a"}
	c.used(names, 1<<30)
	if wait := time.Until(c.reserve(names)); wait > 0 {
		t.Errorf("a stream waits %v", wait)
	}
}

// A client that closes only its sending side ends the request's context, and can still read.
func TestHalfCloseDoesNotLiftTheLimitOfBytes(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Limits.Bytes = ProgressBytes })
	f.do(t, http.MethodPut, "/v1/kv/k", strings.Repeat("v", 20*ProgressBytes))
	clear(f.srv.callers.all)
	ctx, halfClose := context.WithCancel(t.Context())
	w := hookedRecorder{httptest.NewRecorder(), halfClose}
	defer func() {
		if aborted := recover() != nil; !aborted || w.Body.Len() > 10*ProgressBytes {
			t.Errorf("%d bytes were sent; aborted: %v", w.Body.Len(), aborted)
		}
	}()
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/kv", nil)
	r.Header.Set("Accept", ndjson)
	f.srv.Handler().ServeHTTP(w, r)
}

func TestAbandonedStreamsLeaveNoDebt(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Limits.Bytes = ProgressBytes })
	x := &exchange{s: f.srv, r: httptest.NewRequestWithContext(expired, http.MethodGet, "/v1/kv", nil), callers: []string{"a"}}
	for range 100 {
		x.pace(nil)
	}
	if left := f.srv.callers.all["a"].streamed.left; left < -2*ProgressBytes {
		t.Errorf("the address owes %.0f bytes that it never got", -left)
	}
}
