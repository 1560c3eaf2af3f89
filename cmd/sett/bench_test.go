package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

func TestBenchWithEachAPILeavesOtherKeysAlone(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	etcd := procs.Addrs(t, 1)[0]
	mustRun(t, "", nil, "cert "+dir)
	_, addr := serveNode(t, dir, "--etcd-addr", etcd, "--tls-cert", filepath.Join(dir, "server.pem"), "--tls-key", filepath.Join(dir, "server-key.pem"))
	env := []string{"SETT_ENDPOINTS=https://" + addr, "SETT_CACERT=" + filepath.Join(dir, "ca.pem"), "SETT_TIMEOUT=1m"}
	token := strings.TrimSpace(runNoted(t, "", env, "auth", "enable").out)
	if r := sett(t, "", env, "bench"); r.code != exitOther || r.out != "" || strings.Contains(r.stderr, "left") {
		t.Errorf("without a token: %+v", r)
	}
	env = append(env, "SETT_TOKEN="+token)
	const prefix = "a%2F?/"
	mustRun(t, "", env, "put "+prefix+"000000001 mine")

	for _, api := range []string{"http", "http-bare", "go", "etcd --endpoints https://" + etcd, "etcd-shared --user u --endpoints https://" + etcd} {
		line := "bench --mix put=1,get=1 --clients 3 --keys 60 --duration 50ms --rate 1000 --consistency stale -o json --prefix " + prefix + " --api " + api
		var out struct {
			Ops, Errors int
			P50         float64 `json:"p50_ms"`
			Operations  map[string]struct{ Ops int }
		}
		text := mustRun(t, "", env, line)
		if err := json.Unmarshal([]byte(text), &out); err != nil || out.Ops != 50 || out.Errors != 0 || out.P50 <= 0 || out.Operations["put"].Ops+out.Operations["get"].Ops != 50 {
			t.Errorf("%s: %s (%v)", api, text, err)
		}
		if got := mustRun(t, "", env, "get --prefix a"); got != prefix+"000000001\nmine\n" {
			t.Errorf("%s: the keys afterwards are %q", api, got)
		}
	}
}

func TestBenchReportsFailuresAndCleansUp(t *testing.T) {
	t.Parallel()
	_, addr := serveNode(t, t.TempDir())
	env := []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}
	mustRun(t, "", env, "put mine 1")
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	for _, c := range []struct {
		name, method, duration, want, keys string
		interrupt                          bool
	}{
		{name: "failed puts", method: http.MethodPut, duration: "10ms", want: `10 of 10 requests failed; the first: PUT: status 403`},
		{name: "interrupt", method: http.MethodPut, duration: "1h", want: "interrupted", interrupt: true},
		{name: "failed cleanup", method: http.MethodDelete, duration: "10ms", want: `keys with the prefix "sett-bench/`, keys: "sett-bench/"},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		var measuring atomic.Bool
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				measuring.Store(true)
			}
			if r.Method == c.method && !c.interrupt && measuring.Load() {
				http.Error(w, "no", http.StatusForbidden)
				return
			}
			if r.Method == c.method && c.interrupt {
				cancel()
			}
			node.ServeHTTP(w, r)
		}))
		var out, stderr bytes.Buffer
		code := (&app{out: &out, err: &stderr, environ: env}).run(ctx, strings.Fields("bench --mix put --keys 30 --rate 1000 --duration "+c.duration+" --endpoints "+proxy.URL))
		proxy.Close()
		cancel()
		if code != exitOther || !strings.Contains(stderr.String(), c.want) || !strings.Contains(out.String(), "P99.9") {
			t.Errorf("%s: exit code %d\n%s%s", c.name, code, &out, &stderr)
		}
		if got := mustRun(t, "", env, "ls -o raw"); !strings.HasPrefix(got, "mine\n"+c.keys) || c.keys == "" && got != "mine\n" {
			t.Errorf("%s: the keys afterwards are %q", c.name, got)
		}
	}
}

func TestBenchDeletesOnlyTheKeysThatItSent(t *testing.T) {
	t.Parallel()
	_, addr := serveNode(t, t.TempDir())
	env := []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}
	mustRun(t, "", env, "put mine 1")
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var deletes atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/txn" {
			interrupt()
		}
		if r.Method == http.MethodDelete && deletes.Add(1) > 10 {
			http.Error(w, "too many deletes", http.StatusForbidden)
			return
		}
		node.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	var out bytes.Buffer
	code := (&app{out: &out, err: &out, environ: env}).run(ctx, strings.Fields("bench --keys 1000000000 --endpoints "+proxy.URL))
	if code != exitOther || out.String() != "sett: interrupted before the measurement began\n" {
		t.Errorf("exit code %d: %s", code, &out)
	}
	if got := mustRun(t, "", env, "ls -o raw"); got != "mine\n" {
		t.Errorf("the keys afterwards are %q", got)
	}
}

func TestBenchLeavesNoKeys(t *testing.T) {
	t.Parallel()
	_, addr := serveNode(t, t.TempDir())
	env := []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}
	mustRun(t, "", env, "put mine 1")
	line := strings.Fields("bench --keys 30 --duration 10ms --timeout 1m --endpoints " + addr)
	wantNoKeys := func(when string) {
		if got := mustRun(t, "", env, "ls -o raw"); got != "mine\n" {
			t.Fatalf("the keys %s are %q", when, got)
		}
	}

	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	reader.Close()
	cmd := program(t, line...)
	cmd.Stdout = writer
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	wantNoKeys("after a closed pipe")

	admin := strings.TrimSpace(runNoted(t, "", env, "auth", "enable").out)
	env = append(env, "SETT_TOKEN="+admin)
	mustRun(t, "", env, "policy put writer --allow sett-bench/=read,write")
	token := strings.TrimSpace(runNoted(t, "", env, "token", "create", "writer", "--policy", "writer").out)
	if r := sett(t, "", []string{"SETT_TOKEN=" + token}, line...); r.code != exitOther || !strings.Contains(r.stderr, "no permission to delete") {
		t.Errorf("without the permission to delete: %+v", r)
	}
	wantNoKeys("without the permission to delete")
}

func TestBenchPrintsTheChosenRowsOfKubernetes(t *testing.T) {
	t.Parallel()
	etcd := procs.Addrs(t, 1)[0]
	_, addr := serveNode(t, t.TempDir(), "--etcd-addr", etcd)
	env := []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}
	mustRun(t, "", env, "put mine 1")
	line := "bench --workload kubernetes --scale 0.01 --rows link/busy,hot/list-compacted,hot/put --endpoints " + etcd
	want := regexp.MustCompile(`^ROW .*\nhot/put +1000 +0 .*\nhot/list-compacted .*left out: it needs --compact.*\nlink/busy +9 +0 .*ms .*\n$`)
	if text := mustRun(t, "", env, line); !want.MatchString(text) {
		t.Error(text)
	}
	var out kubeBenchOutput
	text := mustRun(t, "", env, line+" --compact --duration 1ms -o json")
	if err := json.Unmarshal([]byte(text), &out); err != nil || len(out.Rows) != 3 || out.Rows[1].LeftOut || out.Rows[1].Ops == 0 {
		t.Errorf("%s (%v)", text, err)
	}
	if got := mustRun(t, "", env, "ls -o raw"); got != "mine\n" {
		t.Errorf("the keys afterwards are %q", got)
	}
}

func TestBenchRejectsBadFlags(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"--mix scan=1": "unknown operation", "--clients 0": "--clients", "--keys 0": "--keys", "--rate=-1": "--rate", "--duration 0": "--duration",
		"--value-size 1MiB --clients 2000": "--value-size", "--consistency some": "--consistency", "--api redis": "--api", "--prefix=": "empty",
		"--api etcd --consistency leader": "no --consistency leader", "--user root": "--user needs",
		"--workload redis": "--workload", "--compact": "does not apply", "--workload kubernetes --mix put": "does not apply",
		"--workload kubernetes --rows lists": "unknown load", "--workload kubernetes --rows list/": "unknown row",
		"--workload kubernetes --scale 0": "--scale", "--workload kubernetes --scale NaN": "--scale", "--workload kubernetes --keys 5": "need --rows big",
	} {
		if r := sett(t, "", []string{"SETT_ENDPOINTS=" + newUnusedEndpoint(t)}, strings.Fields("bench "+flags)...); r.code != exitUsage || !strings.Contains(r.stderr, want) {
			t.Errorf("%s: %+v", flags, r)
		}
	}
}

// newUnusedEndpoint returns the URL of a server that fails the test if it gets a request.
func newUnusedEndpoint(t *testing.T) string {
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unexpected %s %s", r.Method, r.URL) }))
	t.Cleanup(s.Close)
	return s.URL
}
