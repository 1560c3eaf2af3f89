//go:build linux && !race

package examples

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// proxy returns the URL of a server that calls handle with a proxy to the first node.
func (r *recipes) proxy(t *testing.T, handle func(http.ResponseWriter, *http.Request, *httputil.ReverseProxy)) string {
	target, err := url.Parse(r.urls[0])
	must(t, err)
	node := httputil.NewSingleHostReverseProxy(target)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) { handle(w, in, node) }))
	t.Cleanup(server.Close)
	return server.URL
}

// startWithFakeClock starts a recipe whose pauses only advance its clock.
func (r *recipes) startWithFakeClock(t *testing.T, endpoints, name string, args ...string) *process {
	dir, err := filepath.Abs("testdata/clock")
	must(t, err)
	return r.startWith(t, []string{
		"SETT_ENDPOINTS=" + endpoints, "BASH_ENV=" + dir + "/clock.sh", "PYTHONPATH=" + dir, "PYTHONDONTWRITEBYTECODE=1",
		"NODE_OPTIONS=--import=" + (&url.URL{Scheme: "file", Path: dir + "/clock.mjs"}).String(),
	}, name, args...)
}

// slept returns the time on the fake clock of the process.
func (p *process) slept() (sum time.Duration) {
	for line := range strings.Lines(p.stderr()) {
		var seconds float64
		if _, err := fmt.Sscanf(line, "slept %g", &seconds); err == nil {
			sum += time.Duration(seconds * float64(time.Second))
		}
	}
	return sum
}

// outlastsOutage checks that call retries for minutes, but not until the cluster forgets its idempotency key.
func (r *recipes) outlastsOutage(t *testing.T, language string) {
	var worker atomic.Pointer[process]
	var requests atomic.Int64
	proxy := r.proxy(t, func(w http.ResponseWriter, in *http.Request, node *httputil.ReverseProxy) {
		switch p := worker.Load(); {
		case p != nil && p.slept() > 5*time.Minute:
			node.ServeHTTP(w, in)
		case requests.Add(1)%2 == 0:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			panic(http.ErrAbortHandler)
		}
	})
	limiter := r.startWithFakeClock(t, proxy, "limit."+language, "outage")
	limiter.wantFailure(t, "POST /v1/kv")
	if got := limiter.slept(); got < 8*time.Minute || got >= 10*time.Minute {
		t.Errorf("a write was retried for %s, want nine minutes", got)
	}
	r.post(t, "/v1/queues/words/add", "patient")
	worker.Store(r.startWithFakeClock(t, proxy, "worker."+language))
	worker.Load().stdout.await(t, "finished", 1)
}

// avoidsStandby sends the first attempt of each request to a standby, which rejects writes and reads an old value.
func (r *recipes) avoidsStandby(t *testing.T, language string) {
	var seen sync.Map
	proxy := r.proxy(t, func(w http.ResponseWriter, in *http.Request, node *httputil.ReverseProxy) {
		if _, retried := seen.LoadOrStore(in.Header.Get("Idempotency-Key"), true); retried {
			node.ServeHTTP(w, in)
			return
		}
		w.Header().Set("Sett-Standby", "following")
		if in.Method == http.MethodGet {
			fmt.Fprint(w, "1")
			return
		}
		http.Error(w, `{"code":"standby"}`, http.StatusConflict)
	})
	r.commit(t, put("balance", "21"))
	must(t, r.start(t, proxy, "lock."+language).Wait())
	if got := string(r.items(t, "balance")[0].Value); got != "42" {
		t.Errorf("the balance is %s, want 42", got)
	}
}
