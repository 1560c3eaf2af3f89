//go:build linux && !race

package clients

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

func TestClientsAgainstASecureNode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	other := filepath.Join(t.TempDir(), "certs")
	output(t, procs.Command(c.bin, "cert", other))
	for _, l := range languages {
		t.Run(l.name+"/calls", func(t *testing.T) {
			cmd := c.program(l, l.workspace(t), "calls")
			cmd.Env = append(cmd.Env, "PROXY="+c.faultyProxy(t), "OTHER_CA="+filepath.Join(other, "ca.pem"),
				"DEAD=http://"+procs.Addrs(t, 1)[0])
			output(t, cmd)
		})
		t.Run(l.name+"/manual", func(t *testing.T) { c.runManual(t, l) })
	}
}

// faultyProxy returns the URL of a proxy to the first node. The first segment of a path selects its fault.
func (c *cluster) faultyProxy(t *testing.T) string {
	target, err := url.Parse(c.Nodes[0].URL)
	must(t, err)
	trust, err := blackbox.Trust(c.ca)
	must(t, err)
	node := &httputil.ReverseProxy{
		Transport: &http.Transport{TLSClientConfig: trust},
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(target) },
	}
	var seen sync.Map
	faults := map[string]http.HandlerFunc{
		"lossy": func(w http.ResponseWriter, r *http.Request) { // loses the first response to each key's write
			if _, again := seen.LoadOrStore(r.URL.Query().Get("key"), true); again {
				node.ServeHTTP(w, r)
				return
			}
			node.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		},
		"gateway": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) },
		"hung":    func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"login":   func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<p>Please log in") },
		"missing": http.NotFound,
		"standby": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusConflict)
			fmt.Fprint(w, `{"type":"urn:sett:problem:standby","code":"standby","outcome":"not-applied"}`)
		},
	}
	mux := http.NewServeMux()
	for name, fault := range faults {
		mux.Handle("/"+name+"/", http.StripPrefix("/"+name, fault))
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// runManual runs each example of a language after the first one, which makes the client. It waits until the example
// has printed the texts of its comments. An example that watches or works never ends.
func (c *cluster) runManual(t *testing.T, l language) {
	page, err := os.ReadFile("../../docs/use/clients.md")
	must(t, err)
	blocks := regexp.MustCompile("(?ms)^```"+l.name+"\n(.*?)^```").FindAllStringSubmatch(string(page), -1)
	if len(blocks) < 2 {
		t.Fatalf("the page has %d examples", len(blocks))
	}
	dir := l.workspace(t)
	for _, block := range blocks[1:] {
		code := strings.ReplaceAll(blocks[0][1]+block[1], `"app/`, `"app/manual-`+l.name+"/")
		must(t, os.WriteFile(filepath.Join(dir, "example"+l.extension), []byte(code), 0o600))
		p := procs.Spawn(t, c.program(l, dir, "example"))
		want := ""
		for _, comment := range regexp.MustCompile(`(?m) (?:#|//) (.*\n)`).FindAllStringSubmatch(block[1], -1) {
			want += comment[1]
		}
		await(t, "the output of "+block[1], func(context.Context) error {
			ended := !p.Running()
			if got := p.Output(); want == "" || got != want {
				if ended {
					t.Fatalf("%s has printed %q, want %q", block[1], got, want)
				}
				return fmt.Errorf("it is %q, want %q", got, want)
			}
			return nil
		})
		if strings.Contains(block[1], ".work(") {
			c.awaitKeys(t, "app/manual-"+l.name+"/results/", 1)
		} else if !strings.Contains(block[1], ".watch(") {
			must(t, p.Wait())
		}
		p.Kill()
	}
}

// awaitKeys waits until a prefix has n keys.
func (c *cluster) awaitKeys(t *testing.T, prefix string, n uint64) {
	t.Helper()
	await(t, fmt.Sprint(n, " keys below ", prefix), func(ctx context.Context) error {
		got, _, err := c.Count(ctx, kv.PrefixRange(prefix), kv.ReadOptions{})
		if err == nil && got != n {
			err = fmt.Errorf("there are %d", got)
		}
		return err
	})
}
