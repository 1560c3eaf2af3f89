//go:build linux && !race

package examples

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// recipes runs the programs that 0.3.0 has in examples/recipes.
type recipes struct {
	*cluster
	dir          string
	interpreters map[string]string // by the extension of a file
}

// needProgram returns the path of a program, or skips the test.
func needProgram(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	long.Need(t, name, err, exec.ErrNotFound)
	return path
}

// proxy returns the URL of a server that calls handle with a proxy to the first node.
func (r *recipes) proxy(t *testing.T, handle func(http.ResponseWriter, *http.Request, *httputil.ReverseProxy)) string {
	target, err := url.Parse(r.urls[0])
	must(t, err)
	node := httputil.NewSingleHostReverseProxy(target)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) { handle(w, in, node) }))
	t.Cleanup(server.Close)
	return server.URL
}

func TestRecipes(t *testing.T) {
	needProgram(t, "curl")
	needProgram(t, "jq")
	// A launcher such as pyenv's needs more of the environment than a recipe gets.
	python, err := procs.Run(t.Context(), needProgram(t, "python3"), "-c", "import sys; print(sys.executable)")
	must(t, err)
	interpreters := map[string]string{"sh": needProgram(t, "bash"), "py": python, "mjs": needProgram(t, "node")}
	r := &recipes{startCluster(t), "recipes", interpreters}
	for language := range interpreters {
		t.Run("limit."+language, func(t *testing.T) { r.limits(t, language) })
		t.Run("lock."+language, func(t *testing.T) { r.locks(t, language) })
		t.Run("worker."+language, func(t *testing.T) { r.works(t, language) })
		t.Run("loser."+language, func(t *testing.T) { r.losesJobs(t, language) })
		t.Run("failure."+language, func(t *testing.T) { r.failsJobs(t, language) })
	}
	t.Run("elect", r.elects)
	t.Run("config", r.follows) // last, because it kills the nodes
}

// start runs a recipe until the test ends, at the latest.
func (r *recipes) start(t *testing.T, endpoints, name string, args ...string) *process {
	return r.startWith(t, []string{"SETT_ENDPOINTS=" + endpoints}, name, args...)
}

// startWith is start with variables for the environment.
func (r *recipes) startWith(t *testing.T, environ []string, name string, args ...string) *process {
	_, language, _ := strings.Cut(name, ".")
	settings := []string{"-C", r.dir, "NAME=" + language, "TMPDIR=" + t.TempDir()}
	return r.run(t, "/usr/bin/env", slices.Concat(settings, environ, []string{r.interpreters[language], name}, args)...)
}

// lossyProxy returns the URL of a proxy that loses the first response to each request, after a node has applied it.
// It calls before, if not nil, ahead of that first attempt.
func (r *recipes) lossyProxy(t *testing.T, before func(path, body string)) string {
	var seen sync.Map
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		body, _ := io.ReadAll(in.Body) // the node rejects a part of it
		key := in.Header.Get("Idempotency-Key")
		_, retried := seen.LoadOrStore(key, true)
		node := r.urls[0]
		if retried {
			node = r.urls[1]
		} else if before != nil {
			before(in.URL.Path, string(body))
		}
		a, err := blackbox.Send(in.Context(), in.Method, node+in.RequestURI, string(body), "Idempotency-Key", key)
		switch {
		case retried && err == nil:
			w.WriteHeader(a.Status)
			w.Write(a.Body)
		case len(body) > 0: // so that each language meets both kinds of failure
			w.WriteHeader(http.StatusBadGateway)
		default:
			panic(http.ErrAbortHandler)
		}
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

func put(key, value string) kv.Op { return kv.Op{Kind: kv.OpPut, Key: key, Value: []byte(value)} }

func remove(prefix string) kv.Op { return kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange(prefix)} }

// commit may be called by any goroutine.
func (r *recipes) commit(t *testing.T, ops ...kv.Op) kv.Revision {
	t.Helper()
	res, err := r.Txn(t.Context(), kv.Txn{Then: ops})
	if err != nil {
		t.Error(err)
	}
	return res.Revision
}

// post may be called by any goroutine.
func (r *recipes) post(t *testing.T, path, body string) {
	t.Helper()
	if a, err := blackbox.Send(t.Context(), http.MethodPost, r.urls[0]+path, body); err != nil || !a.OK() {
		t.Error(a, err)
	}
}

func (r *recipes) items(t *testing.T, prefix string) []kv.Item {
	t.Helper()
	list := kv.Txn{Then: []kv.Op{{Kind: kv.OpRange, Range: kv.PrefixRange(prefix)}}}
	res, err := r.View(t.Context(), list, kv.ReadOptions{})
	must(t, err)
	return res.Ops[0].Items
}

// wantFailure waits until the process has printed the message, and checks that it fails.
func (p *process) wantFailure(t *testing.T, message string) {
	t.Helper()
	p.stderr.await(t, message, 1)
	if p.Wait() == nil {
		t.Errorf("the exit code is 0 after %q", message)
	}
}

// runTogether runs n copies of a recipe, which must succeed, and returns their output.
func (r *recipes) runTogether(t *testing.T, n int, name string, args ...string) (out string) {
	t.Helper()
	proxy := r.lossyProxy(t, nil)
	var copies []*process
	for range n {
		copies = append(copies, r.start(t, proxy, name, args...))
	}
	for _, p := range copies {
		if err := p.Wait(); err != nil {
			t.Fatalf("%v: %s", err, p.stderr())
		}
		out += p.stdout()
	}
	return out
}

func (r *recipes) limits(t *testing.T, language string) {
	user := language + " &max=9+é"
	out := r.runTogether(t, 4, "limit."+language, user)
	if strings.Count(out, "allowed") != 3 || strings.Count(out, "denied") != 1 {
		t.Errorf("four calls printed %q", out)
	}
	if got := r.items(t, "rate/"+user); len(got) != 1 || string(got[0].Value) != "3" || got[0].ExpiresAt.IsZero() {
		t.Errorf("the counter is %+v", got)
	}
	r.commit(t, put("rate/text", "three"))
	r.start(t, r.urls[0], "limit."+language, "text").wantFailure(t, "not a 64-bit decimal integer")
}

func (r *recipes) locks(t *testing.T, language string) {
	r.commit(t, put("balance", "1"))
	r.runTogether(t, 2, "lock."+language)
	if claims := r.items(t, "accounting/"); len(claims) > 0 {
		t.Errorf("the lock was not released: %+v", claims)
	}
	thief := r.lossyProxy(t, func(path, _ string) {
		if path == "/v1/txn" {
			r.commit(t, remove("accounting/"))
		}
	})
	r.start(t, thief, "lock."+language).wantFailure(t, "lost the lock")
	if got := string(r.items(t, "balance")[0].Value); got != "4" {
		t.Errorf("the balance is %s after two holders and one that lost the lock, want 4", got)
	}
}

// elects lets the languages compete. Each leader loses its claim but keeps its lease, so only its fence stops it.
func (r *recipes) elects(t *testing.T) {
	var requested sync.Map
	proxy := r.lossyProxy(t, func(path, _ string) { requested.Store(path, true) })
	candidates := map[string]*process{}
	for language := range r.interpreters {
		candidates[language] = r.start(t, proxy, "elect."+language)
	}
	deposed := map[string]kv.Revision{}
	for range candidates {
		var name string
		await(t, "the work of a new leader", func(ctx context.Context) error {
			it, _, err := r.Get(ctx, "schedule", kv.ReadOptions{})
			name = string(it.Value)
			if deposed[name] != 0 {
				return fmt.Errorf("%s wrote last", name)
			}
			return err
		})
		byAge := func(a, b kv.Item) int { return int(a.CreateRevision) - int(b.CreateRevision) }
		claim := slices.MinFunc(r.items(t, "scheduler/"), byAge)
		_, renewed := requested.Load("/v1/leases/" + claim.Lease.String() + "/renew")
		if string(claim.Value) != name || !renewed {
			t.Fatalf("%s works while %s leads; renewed: %t", name, claim.Value, renewed)
		}
		deposed[name] = r.commit(t, kv.Op{Kind: kv.OpDelete, Key: claim.Key})
		candidates[name].wantFailure(t, "lost the leadership")
	}
	history, err := r.History(t.Context(), "schedule", client.HistoryOptions{})
	must(t, err)
	for _, change := range history.Changes {
		if it := change.Item; it.ModRevision > deposed[string(it.Value)] {
			t.Errorf("%s wrote at revision %d; the leaders were deposed at %v", it.Value, it.ModRevision, deposed)
		}
	}
}

// follows compares the copies of all languages with the store after kills, a compaction and a restore.
func (r *recipes) follows(t *testing.T) {
	var states []map[string]string // of the store
	followers := map[string]*process{}
	record := func() {
		state := map[string]string{}
		for _, it := range r.items(t, "config/") {
			state[it.Key] = string(it.Value)
		}
		states = append(states, state)
	}
	check := func() {
		t.Helper()
		record()
		for language, p := range followers {
			await(t, "the copy in "+language, func(context.Context) error { return p.hasFollowed(t, states) })
		}
	}
	r.commit(t, put("config/a", "1"), put("config/b", ""), put("other", "1"))
	for language := range r.interpreters {
		followers[language] = r.start(t, strings.Join(r.urls, ","), "config."+language)
	}
	check()
	download, err := r.Backup(t.Context(), kv.BackupQuery{})
	must(t, err)
	defer download.Close()
	backup, err := io.ReadAll(download)
	must(t, err)
	r.commit(t, remove("config/a"), put("config/é\n", strings.Repeat("\"€\u2028\n", 20_000)), put("config/c", "2"))
	check()

	// The followers miss a deletion, whose history is gone when they reconnect. The first node stays down.
	for _, p := range followers {
		p.pause(t)
	}
	for _, n := range r.nodes {
		n.Kill()
	}
	for _, n := range r.nodes[1:] {
		must(t, n.Start())
	}
	await(t, "the cluster", func(ctx context.Context) error { return blackbox.AwaitReady(ctx, r.urls[1:]...) })
	r.commit(t, remove("config/é"))
	_, err = r.Compact(t.Context(), r.commit(t, put("other", "2")))
	must(t, err)
	for _, p := range followers {
		must(t, p.Signal(syscall.SIGCONT))
	}
	check()

	_, err = r.Restore(t.Context(), bytes.NewReader(backup))
	must(t, err)
	check()
	r.commit(t, put("config/d", "3"))
	check()
}

// hasFollowed returns nil if the process has printed the last of the states last. It fails the test if the process has
// printed a copy that is none of them.
func (p *process) hasFollowed(t *testing.T, states []map[string]string) error {
	var last map[string]string
	lines := strings.Split(p.stdout(), "\n")
	for _, line := range lines[:len(lines)-1] {
		last = nil
		must(t, json.Unmarshal([]byte(line), &last))
		if !slices.ContainsFunc(states, func(s map[string]string) bool { return maps.Equal(s, last) }) {
			t.Fatalf("the store never had the keys %.20q", last)
		}
	}
	if !maps.Equal(last, states[len(states)-1]) {
		return fmt.Errorf("it is %.20q; %s", last, p.Tail(5))
	}
	return nil
}
