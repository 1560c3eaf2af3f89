package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/settkv/sett/wire"
)

// meteredProxy returns the environment for commands that reach a node through a proxy, and the bytes of all responses.
// If ignoresSizes is set, the node does not get the header that asks for sizes.
func meteredProxy(t *testing.T, node *url.URL, ignoresSizes bool) (env []string, received *atomic.Int64) {
	received = new(atomic.Int64)
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(node)
			if ignoresSizes {
				r.Out.Header.Del(wire.SizesHeader)
			}
		},
		ModifyResponse: func(r *http.Response) error {
			defer r.Body.Close()
			body, err := io.ReadAll(r.Body)
			received.Add(int64(len(body)))
			r.Body = io.NopCloser(bytes.NewReader(body))
			return err
		},
	})
	t.Cleanup(proxy.Close)
	return []string{"SETT_ENDPOINTS=" + proxy.URL, "SETT_TIMEOUT=1m"}, received
}

func TestTablesShowSizesWithoutFetchingValues(t *testing.T) {
	t.Parallel()
	_, addr := serveNode(t, t.TempDir(), "--id", "n1")
	node := &url.URL{Scheme: "http", Host: strings.TrimPrefix(addr, "http://")}
	env, received := meteredProxy(t, node, false)
	whole, _ := meteredProxy(t, node, true)
	const bigBytes = 150_000
	values := map[string]string{
		"empty": "", "short": "abc", "inline": strings.Repeat("i", 512), "piece": strings.Repeat("p", 513),
		"binary": strings.Repeat("\xff", 70_000), "big": strings.Repeat("€", bigBytes/3),
	}
	for name, value := range values {
		mustRun(t, value, env, "put -f - each/"+name)
		mustRun(t, value, env, "put -f - k")
	}
	mustRun(t, "", env, "del k")
	for line, cut := range map[string]bool{
		"ls each/ -o table": true, "del --prefix each/ --dry-run -o table": true, "history k": true,
		"ls each/ -o json": false, "history k -o json": false, "history k -o raw": false, "history k -o wide": false,
	} {
		received.Store(0)
		got, want := mustRun(t, "", env, line), mustRun(t, "", whole, line)
		if got != want || cut && !strings.Contains(got, " 150000 ") {
			t.Errorf("%s:\n got %.2000s\nwant %.2000s", line, got, want)
		}
		if n := received.Load(); cut && n > 10_000 || !cut && n < bigBytes {
			t.Errorf("%s has fetched %d bytes", line, n)
		}
	}
}
