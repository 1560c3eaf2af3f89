package faulttest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// browserPage reads a key in both forms, and then watches at one node. It reports all that it sees, in order. Its first
// EventSource takes the only watch that the node allows, until the second one has been rejected. The page changes the key
// of the first one as soon as that is open, so the change would overtake an id that came only with the periodic progress.
const browserPage = `<!doctype html><script type="module">
const node = new URLSearchParams(location.search).get("node");
let reports = Promise.resolve();
const report = body => reports = reports.then(() => fetch("/report", {method: "POST", body}));

for (const Accept of ["*/*", "application/json", "*/*"]) {
	const response = await fetch(node + "/v1/kv/form?timeout=50s", {headers: {Accept}});
	report("form " + (await response.text()).slice(0, 13));
}

const first = new EventSource(node + "/v1/watch?key=other");
first.onopen = () => fetch(node + "/v1/kv/other?timeout=50s", {method: "PUT", body: "v"});
const begun = await new Promise(got => ["progress", "put"].forEach(type => first.addEventListener(type, got)));
report("begins with " + begun.type + (begun.lastEventId ? " and an id" : ""));

const events = new EventSource(node + "/v1/watch?prefix=a/&timeout=300ms");
events.addEventListener("progress", () => report("progress"));
events.addEventListener("put", e => report("put " + JSON.parse(e.data).key));
events.onerror = e => {
	const code = e.data && JSON.parse(e.data).code;
	if (code === "overloaded") first.close();
	report(code ? "error " + code : events.readyState === EventSource.CLOSED ? "closed" : "reconnects");
};
</script>`

// browser is a page in headless Chromium.
type browser struct {
	t       *testing.T
	server  *httptest.Server
	reports chan string
}

func newBrowser(t *testing.T, page string) *browser {
	b := &browser{t: t, reports: make(chan string)}
	b.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			_, _ = io.WriteString(w, page) // without it, nothing is reported
			return
		}
		text, _ := io.ReadAll(r.Body) // a part of it is no expected report
		select {
		case b.reports <- string(text):
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(b.server.Close)
	return b
}

// open starts Chromium, which can reach only 127.0.0.1. Its files are not in t.TempDir, because its processes end one by one.
func (b *browser) open(bin, node string) {
	home, err := os.MkdirTemp(work, "chromium")
	must(b.t, err)
	cmd := procs.Command(bin, append(chromiumArgs(home), b.server.URL+"/?node="+node)...)
	cmd.Env = append(cmd.Env, "HOME="+home)
	procs.Spawn(b.t, cmd)
}

// await waits for one of the reports in want. It skips those of reconnections and progress, and fails at any other.
func (b *browser) await(want ...string) {
	b.t.Helper()
	for limit := time.After(2 * time.Minute); ; {
		select {
		case got := <-b.reports:
			if slices.Contains(want, got) {
				return
			}
			if got != "progress" && got != "reconnects" && !strings.HasPrefix(got, "error ") {
				b.t.Fatalf("the page reports %q, want %q", got, want)
			}
		case <-limit:
			b.t.Fatalf("the page never reported %q", want)
		}
	}
}

func TestBrowserMissesNoEvent(t *testing.T) {
	long.Test(t)
	t.Parallel()
	bin, b := program(t, "chromium", "chromium-browser"), newBrowser(t, browserPage)
	c := newPlainCluster(t, "--cors-origins", b.server.URL, "--limit-watches", "1")
	put := func(n *node, key string) {
		t.Helper()
		c.must(c.sett("put", "--endpoints", n.URL, "--timeout", "50s", key, "raw"))
	}
	watched := c.leader()
	others := c.others(watched)
	put(watched, "form")
	b.open(bin, watched.URL)
	for _, form := range []string{"raw", `{"key":"form"`, "raw"} {
		b.await("form " + form)
	}
	b.await("begins with progress and an id")
	b.await("error overloaded", "progress") // it is not rejected if an election has just ended the first watch
	b.await("progress")

	// The node dies before the first change. The others elect a leader, and write while the page has no connection.
	watched.Kill()
	put(others[0], "a/1")
	c.must(watched.Start())
	b.await("put a/1")

	// The node stops in order, and returns without a quorum.
	kill(others...)
	watched.Stop()
	c.must(watched.Start())
	b.await("error no-leader", "error timeout")
	c.startAgain(others...)
	c.must(blackbox.AwaitReady(c.within(time.Minute), others[0].URL))
	for i := 2; i <= 3; i++ {
		put(others[0], fmt.Sprint("a/", i))
		b.await(fmt.Sprint("put a/", i))
	}
}
