package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

func TestCallersAreLimited(t *testing.T) {
	n := sharedFixture(t).store.node
	synctest.Test(t, func(t *testing.T) {
		f := fixtureOf(t, n, func(c *Config) { c.Limits = gate.Limits{Requests: 5} })
		f.store.caller = "a"
		for range httpapi.Burst * 5 {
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

	})
}

func TestAddressesOfOneClient(t *testing.T) {
	f := sharedFixture(t, func(c *Config) { c.Limits = gate.Limits{Requests: 1} })
	codes := map[int]int{}
	for i := range 3 * httpapi.Burst {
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
		f := sharedFixture(t, func(c *Config) { c.Audit, c.HashAuditKeys = slog.New(slog.NewJSONHandler(&out, nil)), hash })
		f.do(t, http.MethodPut, "/v1/kv/my%2Fkey", "v")
		f.do(t, http.MethodPut, "/v1/kv?key=my/key", "v")
		f.do(t, http.MethodDelete, "/v1/kv?prefix=my/key&timeout=5s", "")
		f.store.fail = kv.NotApplied(kv.CodeForbidden, "no")
		f.do(t, http.MethodGet, "/v1/kv?start=my/key&end=my/key0", "")
		f.do(t, http.MethodGet, "/v1/watch?key=my/key", "")
		text := out.String()
		// printf my/key | sha256sum
		hashes := strings.Count(text, "sha256-7c7c2ec989acc9c7320197f8c025145f5476e5f2e73671e419e9eba397712dba")
		if plain := strings.Count(text, "my/key"); hash && (plain != 0 || hashes != 5) || !hash && (plain != 6 || hashes != 0) || !strings.Contains(text, "timeout=5s") {
			t.Errorf("with hashes %v: %d hashes and %d keys in\n%s", hash, hashes, plain, text)
		}
	}
}

// No log has a token, not even one that a client has put into the query by mistake.
func TestLogsHaveNoTokens(t *testing.T) {
	var out strings.Builder
	log := slog.New(slog.NewJSONHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	f := sharedFixture(t, func(c *Config) { c.Audit, c.Logger, c.SlowRequest = log, log, 1 })
	for _, fail := range []error{nil, kv.NotApplied(kv.CodeForbidden, "no"), kv.NotApplied(kv.CodeUnauthenticated, "no"), kv.Unknown(errSecret, "lost")} {
		f.store.fail = fail
		for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodDelete} {
			for _, query := range []string{"", "?token=sett_secret"} {
				w := f.do(t, method, "/v1/kv/k"+query, "", "Authorization: Bearer sett_secret")
				if strings.Contains(w.Body.String()+fmt.Sprint(w.Header()), "sett_secret") {
					t.Errorf("%s: the response has the token: %s", method, w.Body)
				}
			}
		}
	}
	if text := out.String(); !strings.Contains(text, `"msg":"audit"`) || !strings.Contains(text, `"msg":"slow request"`) || strings.Contains(text, "sett_secret") {
		t.Errorf("the logs are\n%s", text)
	}
}

// A rejection of somebody without a token is recorded, but can't fill the disk.
func TestAuditOfUnauthenticatedClients(t *testing.T) {
	n := sharedFixture(t).store.node
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		f := fixtureOf(t, n, func(c *Config) {
			c.Audit = slog.New(slog.NewJSONHandler(&out, nil))
			c.Login = func(context.Context, string) (Session, error) {
				return nil, kv.NotApplied(kv.CodeUnauthenticated, "no")
			}
		})
		long := strings.Repeat("k", 100_000)
		if w := f.do(t, http.MethodGet, "/v1/kv/"+long+"?timeout="+long, ""); w.Code != http.StatusUnauthorized {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		if out.Len() == 0 || out.Len() > 2000 {
			t.Errorf("the line has %d bytes", out.Len())
		}
		const ration = httpapi.Burst * 100
		for range ration - 1 + 4 {
			f.do(t, http.MethodGet, "/v1/kv/k", "")
		}
		<-time.After(time.Second)
		f.do(t, http.MethodGet, "/v1/kv/k", "")
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		if last := lines[len(lines)-1]; len(lines) != ration+1 || !strings.Contains(last, `"omitted":4`) {
			t.Errorf("a flood of rejections:\n%s", out.String())
		}
	})
}

// While there is no leader, requests with unknown tokens wait. They leave slots for those with valid ones.
func TestUnknownTokensLeaveSlotsWithoutLeader(t *testing.T) {
	const places = 40
	waits, leader := make(chan struct{}, places), make(chan struct{})
	var f *fixture
	f = newFixture(t, func(c *Config) {
		c.MaxInflightBytes = places * httpapi.WaitingBytes
		c.Login = func(ctx context.Context, token string) (Session, error) {
			if token == "valid" {
				return f.store.session, nil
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

func TestOneTokenCannotKeepOthersOut(t *testing.T) {
	f := newFixture(t)
	for _, a := range []*budget.Account{f.budget.Requests, f.srv.Requests()} {
		for _, n := range []int64{a.Capacity(), 3 * a.Capacity()} {
			hog := budget.Grant{Account: a, Token: "hog"}
			if err := hog.Grow(n); err != nil {
				t.Fatal(err)
			}
			small := budget.Grant{Account: a, Token: "hog"}
			if allowance := a.Capacity() / 8; small.Fits(allowance) {
				small.Add(allowance)
			}
			for caller, rejected := range map[string]bool{"hog": true, "": true, "other": false} {
				f.store.caller = caller
				w := f.do(t, http.MethodPut, "/v1/kv/k?timeout=50ms", "v")
				if (w.Code == http.StatusTooManyRequests) != rejected {
					t.Errorf("token %q beside %d of %d: %d", caller, n, a.Capacity(), w.Code)
				}
			}
			hog.Release()
			small.Release()
		}
	}
	a := f.budget.Requests
	for i := range 100 {
		_ = (&budget.Grant{Account: a, Token: strconv.Itoa(i)}).Grow(a.Capacity() / 16)
	}
	if a.Used() != a.Capacity()*5/4 {
		t.Errorf("many tokens hold %d of %d", a.Used(), a.Capacity())
	}
}

// revokedSession is a session whose token has ended after the login.
type revokedSession struct{ *store }

func (revokedSession) Err() error { return kv.NotApplied(kv.CodeUnauthenticated, "no") }

func revoked(c *Config) {
	c.Operations = revokedSession{c.Store.(*store)}
}

func TestBodyEndsWithItsToken(t *testing.T) {
	f := sharedFixture(t, revoked)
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
	for i := 0; lines.Len() < httpapi.Burst*rate+rate/2; i++ {
		fmt.Fprintf(&lines, "{\"key\":\"%d\",\"value\":%q}\n", i, strings.Repeat("v", 10_000))
	}
	n := newFixture(t).store.node
	for _, tt := range [][3]string{{http.MethodPost, lines.String(), "Content-Type: "}, {http.MethodGet, "", "Accept: "}} {
		f, start := fixtureOf(t, n, func(c *Config) { c.Limits.Bytes = rate }), time.Now()
		if w := f.do(t, tt[0], "/v1/kv", tt[1], tt[2]+ndjson); w.Code != http.StatusOK {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		if took := time.Since(start); took < time.Second/3 {
			t.Errorf("%s: half a second's bytes beyond the burst took %v", tt[0], took)
		}
		for range 2 { // the first would overdraw a bucket that the stream had emptied
			if w := f.do(t, http.MethodGet, "/v1/kv?limit=50", ""); w.Code != http.StatusOK {
				t.Errorf("%s: a request after the stream: %d %s", tt[0], w.Code, w.Body)
			}
		}
	}
}

func TestLongResponseEndsWithItsToken(t *testing.T) {
	f := newFixture(t)
	f.do(t, http.MethodPut, "/v1/kv/k", strings.Repeat("v", 8*httpapi.ProgressBytes))
	f = fixtureOf(t, f.store.node, revoked)
	for _, target := range []string{"/v1/kv/k", "/v1/kv"} {
		t.Run(target, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("the response was not aborted")
				}
			}()
			r := httptest.NewRequest(http.MethodGet, target, nil)
			r.Header.Set("Accept", ndjson)
			f.srv.Handler().ServeHTTP(httptest.NewRecorder(), r)
		})
	}
}

// A client that closes only its sending side ends the request's context, and can still read.
func TestHalfCloseDoesNotLiftTheLimitOfBytes(t *testing.T) {
	f := newFixture(t)
	f.do(t, http.MethodPut, "/v1/kv/k", strings.Repeat("v", 20*httpapi.ProgressBytes))
	f = fixtureOf(t, f.store.node, func(c *Config) { c.Limits.Bytes = httpapi.ProgressBytes })
	ctx, halfClose := context.WithCancel(t.Context())
	w := hookedRecorder{httptest.NewRecorder(), halfClose}
	defer func() {
		if aborted := recover() != nil; !aborted || w.Body.Len() > 10*httpapi.ProgressBytes {
			t.Errorf("%d bytes were sent; aborted: %v", w.Body.Len(), aborted)
		}
	}()
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/kv", nil)
	r.Header.Set("Accept", ndjson)
	f.srv.Handler().ServeHTTP(w, r)
}
