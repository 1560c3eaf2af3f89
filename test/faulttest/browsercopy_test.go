package faulttest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

// copyPage keeps a copy with one EventSource, and reports each complete state with the number of resets so far.
const copyPage = `<!doctype html><script>
const events = new EventSource(new URLSearchParams(location.search).get("node") + "/v1/watch?prefix=a/&initial=1");
const copy = new Map();
let reports = Promise.resolve(), resets = 0;
const report = body => reports = reports.then(() => fetch("/report", {method: "POST", body}));
for (const type of ["reset", "put", "delete", "expire", "synced"]) events.addEventListener(type, ({data}) => {
	const line = JSON.parse(data);
	if (type === "reset") copy.clear(), resets++;
	else if (type === "put") copy.set(line.key, line.value + "@" + line.mod_revision);
	else copy.delete(line.key);
	if (type === "synced" || line.last) report([resets, ...[...copy].sort()].join(" "));
});
events.onerror = () => events.readyState === EventSource.CLOSED && report("closed");
</script>`

// cutter can break a response.
type cutter struct {
	http.ResponseWriter
	before *atomic.Pointer[string] // the next response with this text ends before it
}

func (c cutter) Write(p []byte) (int, error) {
	text, cut := string(p), false
	if before := c.before.Load(); before != nil {
		text, _, cut = strings.Cut(text, *before)
	}
	n, err := io.WriteString(c.ResponseWriter, text)
	_ = http.NewResponseController(c.ResponseWriter).Flush() // the next write fails too
	if cut {
		c.before.Store(nil)
		return n, io.ErrClosedPipe
	}
	return n, err
}

// cuttingProxy returns the URL of a cutter before n. While n is down, it closes connections without a response.
func cuttingProxy(t *testing.T, n *node, before *atomic.Pointer[string]) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.HTTPAddr})
	proxy.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	proxy.ModifyResponse = func(r *http.Response) error { // Chromium's own delay is 3 s
		r.Header.Del("Content-Length")
		r.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(strings.NewReader("retry: 100\n"), r.Body), r.Body}
		return nil
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// In a foreign context, the proxy ends a broken response in order. Chromium then reads all that was sent.
		proxy.ServeHTTP(cutter{w, before}, r.WithContext(t.Context()))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestBrowserKeepsATrueCopy(t *testing.T) {
	long.Test(t)
	t.Parallel()
	bin, b := program(t, "chromium", "chromium-browser"), newBrowser(t, copyPage)
	c := newPlainCluster(t, "--cors-origins", b.server.URL)
	watched := c.leader()
	other, file := c.others(watched)[0], filepath.Join(t.TempDir(), "backup")
	sett := func(args ...string) {
		t.Helper()
		c.must(c.sett(append(args, "--endpoints", other.URL, "--timeout", "50s")...))
	}
	// The next report must be the content of the store, so the page never shows a state that did not exist.
	equal := func(resets int) {
		t.Helper()
		var page struct {
			Items []struct {
				Key, Value  string
				ModRevision uint64 `json:"mod_revision"`
			}
		}
		c.await(time.Minute, "a listing", func(ctx context.Context) error {
			a, err := blackbox.Send(ctx, http.MethodGet, other.URL+"/v1/kv?prefix=a/", "")
			if err != nil || !a.OK() {
				return errors.Join(err, errors.New(a.String()))
			}
			return json.Unmarshal(a.Body, &page)
		})
		want := fmt.Sprint(resets)
		for _, it := range page.Items {
			want += fmt.Sprintf(" %s,%s@%d", it.Key, it.Value, it.ModRevision)
		}
		b.await(want)
	}
	for _, key := range []string{"a/1", "a/2", "a/3x", "a/4x", "b"} {
		sett("put", key, "old")
	}
	sett("backup", file)
	var cutBefore atomic.Pointer[string]
	b.open(bin, cuttingProxy(t, watched, &cutBefore))
	equal(1)

	t.Log("the connection breaks within a revision")
	cutBefore.Store(new("a/4x"))
	sett("del", "--prefix", "a/", "--match", "*x")
	equal(1)

	t.Log("the leader dies, and returns behind the others")
	watched.Kill()
	sett("put", "a/5", "new")
	c.must(watched.Start())
	equal(1)

	t.Log("the history is compacted during an outage, and the connection then breaks within the keys")
	watched.Kill()
	sett("del", "a/1")
	sett("put", "a/2", "new")
	sett("compact", "now")
	cutBefore.Store(new("a/5"))
	c.must(watched.Start())
	equal(3)

	t.Log("a backup is restored")
	sett("restore", "--yes", file)
	equal(4)
	sett("del", "a/2")
	equal(4)
}
