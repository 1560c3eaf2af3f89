//go:build linux && !race

package examples

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"testing"
)

// stores reports whether a worker's transaction stores the result.
func stores(txn, result string) bool {
	return strings.Contains(txn, `"`+base64.StdEncoding.EncodeToString([]byte(result))+`"`)
}

func (r *recipes) works(t *testing.T, language string) {
	r.commit(t, remove("results/"))
	rival := r.lossyProxy(t, func(path, body string) {
		if path == "/v1/txn" && stores(body, "SLOW") { // another worker finishes this job first
			r.post(t, path, body)
		}
	})
	a, b := r.start(t, rival, "worker."+language), r.start(t, rival, "worker."+language)
	for _, text := range []string{"\"a\" $b\x00\n", "slow", "@c", "", strings.Repeat("long", 50_000)} {
		r.post(t, "/v1/queues/words/add", text)
	}
	both := output(func() string { return a.stdout() + b.stdout() })
	both.await(t, "finished", 4)
	both.await(t, "lost", 1)
	var got []string
	for _, it := range slices.Concat(r.items(t, "results/"), r.items(t, "words/_jobs/"), r.items(t, "words/_held/")) {
		got = append(got, fmt.Sprintf("%d %s", it.Version, it.Value))
	}
	slices.Sort(got)
	want := []string{"1 ", "1 \"A\" $B\x00\n", "1 @C", "1 " + strings.Repeat("LONG", 50_000), "1 SLOW"}
	if !slices.Equal(got, want) {
		t.Errorf("the versions and values of results and jobs are %.20q, want %.20q", got, want)
	}
}

// losesJobs takes the claim of one job from a worker, and puts another job again, just before it finishes each.
func (r *recipes) losesJobs(t *testing.T, language string) {
	r.commit(t, remove("results/"))
	defer r.commit(t, remove("words/"))
	var once sync.Once
	p := r.start(t, r.lossyProxy(t, func(_, body string) {
		switch {
		case stores(body, "LATE"):
			once.Do(func() { r.commit(t, remove("words/_held/")) })
		case stores(body, "OLD"):
			r.commit(t, put("words/_jobs/b", "new"))
		}
	}), "worker."+language)
	r.commit(t, put("words/_jobs/a", "late"), put("words/_jobs/b", "old"))
	want := ""
	for i, line := range []string{"lost\n", "finished\n", "lost\n", "finished\n"} {
		if i == 3 {
			r.commit(t, remove("words/_held/")) // as its expiry does
		}
		p.stdout.await(t, "\n", i+1)
		want += line
		if !strings.HasPrefix(p.stdout(), want) {
			t.Fatalf("the worker printed %q, want %q", p.stdout(), want)
		}
	}
	if got := r.items(t, "results/b"); len(got) != 1 || string(got[0].Value) != "NEW" || got[0].Version != 1 {
		t.Errorf("the result of the job that was put again is %+v", got)
	}
}

// failsJobs gives a worker a job that is not UTF-8, on which its work fails. A proxy records the delays and drops them.
func (r *recipes) failsJobs(t *testing.T, language string) {
	const bad, good = "bad \xff&id=+%\n", "good \xfe\n"
	r.commit(t, remove("results/"))
	defer r.commit(t, remove("words/"))
	var mu sync.Mutex
	var delays []string
	proxy := r.proxy(t, func(w http.ResponseWriter, in *http.Request, node *httputil.ReverseProxy) {
		if query := in.URL.Query(); query.Has("delay") {
			mu.Lock()
			delays = append(delays, query.Get("delay"))
			mu.Unlock()
			query.Del("delay")
			in.URL.RawQuery = query.Encode()
		}
		node.ServeHTTP(w, in)
	})
	r.commit(t, put("words/_jobs/"+bad, "\xff\x00"), put("words/_jobs/"+good, "text"))
	p := r.start(t, proxy, "worker."+language)
	for n := range 11 { // each attempt has its own patience
		p.stdout.await(t, "\n", n+1)
	}
	if got, want := p.stdout(), strings.Repeat("failed\n", 9)+"gave up\nfinished\n"; got != want {
		t.Errorf("the worker printed %q, want %q", got, want)
	}
	mu.Lock()
	defer mu.Unlock()
	if got := strings.Join(slices.Compact(delays), " "); got != "2s 4s 8s 16s 32s 64s 128s 256s 512s" {
		t.Errorf("the delays are %s", got)
	}
	status, err := r.Queue("words").Status(t.Context(), 0)
	must(t, err)
	cause := map[string]string{"sh": "iconv", "py": "utf-8", "mjs": "utf-8"}[language]
	if dead := status.DeadJobs; len(dead) != 1 || dead[0].ID != bad || !strings.Contains(dead[0].Reason, cause) {
		t.Errorf("the dead jobs are %+v, want %q with a reason that names %s", dead, bad, cause)
	}
	if got := r.items(t, "results/"); len(got) != 1 || got[0].Key != "results/"+good {
		t.Errorf("the results are %+v", got)
	}
}
