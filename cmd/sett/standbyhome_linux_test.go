package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// lineTo returns a proxy before o's node that hides its members, and fails while cut is set.
func lineTo(o operator, cut *atomic.Bool) *httptest.Server {
	host := strings.TrimPrefix(strings.TrimPrefix(o.env[0], "SETT_ENDPOINTS="), "http://")
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: host})
	line := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if cut.Load() {
			w.WriteHeader(http.StatusBadGateway)
		} else if r.URL.Path != "/v1/cluster" {
			proxy.ServeHTTP(w, r)
		}
	}))
	o.t.Cleanup(func() { line.Config.Close() })
	return line
}

// forceWhileCutOff lets west follow east, forces it while the line is cut, and mends the line.
func forceWhileCutOff(east, west operator) {
	var cut atomic.Bool
	line := lineTo(east, &cut)
	west.do("standby follow --from " + line.URL)
	cut.Store(true)
	line.CloseClientConnections()
	west.do("standby switch --force --yes")
	cut.Store(false)
}

func TestWayHomeRevertsNoWritesOfTheOtherSite(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir, files := t.TempDir(), t.TempDir()
	secret := "--cluster-secret-file=" + files + "/secret"
	operator{t, "", nil}.do("secret new --file " + files + "/secret")
	east := newOperator(t, dir, secret, "--backup-target", dir, "--backup-changes-interval", "250ms")
	east.await("snapshot list DIR", "backup +full")
	// The name of a full backup has whole seconds, and must show that east is the older cluster.
	<-time.After(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	var noWayBack atomic.Bool
	addr := strings.TrimPrefix(freeURLs(t, "http", 1)[0], "http://")
	wayBack := lineTo(operator{t, dir, []string{addr}}, &noWayBack).Listener.Addr().String()
	east, west := east.closed(), newSavingOperator(t, dir, "--http-addr", addr, "--http-advertise", wayBack)
	west.env[0] = "SETT_ENDPOINTS=" + addr
	says := func(o operator, line string, want int, pattern string) {
		t.Helper()
		if code, _, err := o.try(line, pattern); err != nil || code != want {
			t.Errorf("%s: exit code %d, want %d: %v", line, code, want, err)
		}
	}
	from := "SETT_FROM_TOKEN=" + strings.TrimPrefix(east.env[2], "SETT_TOKEN=")
	east.env, west.env = append(east.env, from), append(west.env, east.env[2], from)
	east.do("put k old", "policy put app --allow k=read", "token create leaked --policy app")
	east.do("token create turned --policy app")
	token := east.run("token create app --policy app", exitDone, `^\S+`)[0]
	app := operator{t, dir, append(slices.Clone(east.env[:2]), "SETT_TOKEN="+token)}
	var cut atomic.Bool
	line := lineTo(east, &cut)
	west.do("standby follow --from " + line.URL)
	id := west.run("standby status", exitDone, `Sett (\w+)`)[1]

	cut.Store(true)
	line.CloseClientConnections()
	west.do("standby switch --force --yes", "put k west", "backup "+files+"/west")
	east.do("put last 1", "token revoke leaked", "token rotate turned")
	app.do("get k")
	east.await("snapshot verify DIR --from-cluster "+id, "up to revision 3,")
	westID := west.run("members -o json", exitDone, `"id": *"(\w+)`)[1]
	west.await("snapshot verify DIR --from-cluster "+westID, `up to revision \d{10}`)
	outage := time.Now().Format(time.RFC3339Nano)
	says(west, "import DIR --dry-run", exitOther, "--from-cluster")

	cut.Store(false)
	east.await("standby status", "was forced")
	t.Run("lockout", func(t *testing.T) { operator{t, dir, app.env}.await("get k", "is fenced, and can't know") })
	for _, line := range []string{
		"get k --consistency stale", "ls --consistency stale", "history k", "changes", "export --consistency stale",
		"backup --consistency stale " + files + "/all", "backup --since 2 " + files + "/some",
		"standby unfence --yes", "standby follow --discard --from http://127.0.0.1:1",
		"standby follow --discard --from " + strings.TrimPrefix(west.env[0], "SETT_ENDPOINTS="),
	} {
		if code, _, err := east.try(line, "is fenced, and can't know.*sett auth recover"); err != nil || code == exitDone {
			t.Fatalf("%s with a copied administrator's token: exit code %d: %v", line, code, err)
		}
	}
	recovered := operator{t, dir, slices.Clone(east.env)}
	recovered.env[2] = "SETT_TOKEN=" + east.run("auth recover "+secret, exitDone, `sett_\S+`)[0]
	recovered.do("backup --since 2 " + files + "/last")
	says(recovered, "standby unfence --yes", exitOther, "takes writes, so two clusters would")
	noWayBack.Store(true)
	recovered.do("standby unfence --yes")
	noWayBack.Store(false)
	app.do("get k")
	says(east, "import --dry-run "+files+"/west", exitPrecondition, "no common revision")

	home := "standby follow --discard --from " + strings.TrimPrefix(west.env[0], "SETT_ENDPOINTS=")
	says(east, home, exitOther, `nothing was discarded.*valid at the source: "leaked", "turned"`)
	west.do("token revoke leaked", "token rotate turned")
	says(east, home, exitDone, "following")
	east.do("standby switch --yes", "backup --replaced 3 "+files+"/kept")
	says(east, "restore DIR --dry-run --at "+outage, exitOther, "other site had reached.*--from-cluster")
	own := t.TempDir()
	check.Must(t, filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		name := strings.TrimPrefix(path, dir)
		if err != nil || d.IsDir() || strings.HasPrefix(d.Name(), ".") || !strings.Contains(name, id) {
			return err
		}
		return errors.Join(os.MkdirAll(filepath.Dir(own+name), 0o700), os.Link(path, own+name))
	}))
	says(east, "restore "+own+" --dry-run --at "+outage, exitOther, "other site had taken the writes")
	says(east, "restore "+own+" --dry-run --from-cluster "+id+" --at "+outage, exitDone, "")
	says(east, "import --dry-run "+files+"/kept", exitPrecondition, "no common revision")
	if _, _, err := east.try("undo --yes --since "+outage, "does not reach back"); err != nil {
		t.Error(err)
	}
	says(east, "get k", exitDone, "^west")
}

func TestFencedSiteThatCannotReachTheWriterDistrustsItsTokens(t *testing.T) {
	long.Test(t)
	t.Parallel()
	east := newOperator(t, "").closed()
	addr := strings.TrimPrefix(freeURLs(t, "http", 1)[0], "http://")
	west := newOperator(t, "", "--http-addr", addr, "--http-advertise", "127.0.0.1:1")
	west.env[0] = "SETT_ENDPOINTS=" + addr
	west.env = append(west.env, east.env[2], "SETT_FROM_TOKEN="+strings.TrimPrefix(east.env[2], "SETT_TOKEN="))
	east.do("put k secret")
	forceWhileCutOff(east, west)
	east.await("standby status", "fenced at revision")
	if code, _, err := east.try("get k --consistency stale", "is fenced, and can't"); err != nil || code == exitDone {
		t.Errorf("exit code %d: %v", code, err)
	}
}

func TestFollowKeepsTheWritesOfARolledBackSite(t *testing.T) {
	long.Test(t)
	t.Parallel()
	east, west := newOperator(t, ""), newOperator(t, "")
	east.do("put k copied")
	var never atomic.Bool
	forceWhileCutOff(east, west)
	east.await("standby status", "was forced")

	// This server has east's id, and another write at the same revision.
	rolledBack := newOperator(t, "")
	rolledBack.do("put k other")
	host := strings.TrimPrefix(strings.TrimPrefix(east.env[0], "SETT_ENDPOINTS="), "http://")
	routes := http.NewServeMux()
	routes.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: host}))
	data := lineTo(rolledBack, &never).Config.Handler
	routes.HandleFunc("/v1/snapshot", func(w http.ResponseWriter, r *http.Request) {
		r.Header = http.Header{}
		data.ServeHTTP(w, r)
	})
	mixed := httptest.NewServer(routes)
	defer mixed.Close()
	home := "standby follow --discard --endpoints " + mixed.URL + " --from " + lineTo(west, &never).URL
	east.run(home, exitOther, "was rolled back.*--rolled-back")
	east.do(home + " --rolled-back")
}

func TestRestoreOfAMomentAtWhichTheStandbyLagged(t *testing.T) {
	long.Test(t)
	t.Parallel()
	east, west := newOperator(t, ""), newSavingOperator(t, t.TempDir())
	east.do("put k old")
	var cut atomic.Bool
	line := lineTo(east, &cut)
	west.do("standby follow --from " + line.URL)
	west.await("snapshot verify DIR", "revision 2")
	cut.Store(true)
	line.CloseClientConnections()
	east.do("put k new", "get k")
	pause := time.Now().Format(time.RFC3339Nano)
	cut.Store(false)
	west.await("get k --consistency stale", "^new")
	west.do("standby switch --yes", "put k mistake")
	west.await("snapshot verify DIR", "up to revision 4,")
	other := newOperator(t, west.dir)
	other.do("restore DIR --yes --at " + pause)
	other.run("get k", exitDone, "^new")
	afterSwitch := time.Now().Format(time.RFC3339Nano)
	west.do("put k later")
	west.await("snapshot verify DIR", "up to revision 5,")
	if out := other.run("restore DIR --yes --at "+afterSwitch, exitDone, "(?s).*")[0]; strings.Contains(out, "standby") {
		t.Errorf("a moment after the switch is taken for a standby's: %s", out)
	}
	other.run("get k", exitDone, "^mistake")
	west.do("restore DIR --yes --at " + pause)
	west.run("get k", exitDone, "^new")
}

func TestRestoreRefusesAMomentThatNeverReachedTheStandby(t *testing.T) {
	long.Test(t)
	t.Parallel()
	east, west := newOperator(t, ""), newSavingOperator(t, t.TempDir())
	east.do("put k old")
	var cut atomic.Bool
	line := lineTo(east, &cut)
	west.do("standby follow --from " + line.URL)
	west.await("snapshot verify DIR", "revision 2")
	cut.Store(true)
	line.CloseClientConnections()
	east.do("put k new", "get k")
	moment := time.Now().Format(time.RFC3339Nano)
	other := newOperator(t, west.dir)
	// The standby does not know of its lag yet, so the command must wait for the file that shows it.
	other.run("restore DIR --yes --at "+moment, exitOther, "was behind its source.*--revision 2")
	other.do("restore DIR --yes --revision 2")
	other.run("get k", exitDone, "^old")
	cut.Store(false)
	other.await("restore DIR --dry-run --at "+moment, "is revision 3:")
}
