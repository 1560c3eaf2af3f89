package faulttest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

// markup runs a script, or at least makes an element, wherever it is taken for HTML. It has no slash, so it is one part of a key.
const markup = `"'><xss><img src=x onerror=alert(1)>&amp;`

// consoleTest is a page with the console of the node home.
type consoleTest struct {
	*page
	c    *cluster
	home *node
}

// The parts run in order on one page, and each begins where the last one has ended.
func TestConsole(t *testing.T) {
	long.Test(t)
	t.Parallel()
	program(t, "chromium", "chromium-browser")
	if ranInOwnNetwork(t) {
		return
	}
	c := newCluster(t, "--backup-target", t.TempDir(), "--backup-interval", "1m", "--max-value-bytes", "4MiB")
	x := &consoleTest{page: newPage(t), c: c, home: c.Nodes[0]}
	for _, part := range []struct {
		name string
		run  func()
	}{
		{"sign in", x.signsIn}, {"empty", x.showsEmptyStates}, {"values", x.showsValues}, {"edit", x.editsKeys}, {"history", x.restoresHistory},
		{"odd keys", x.handlesOddKeys}, {"conflicts", x.keepsTheExpiryOfAConflict}, {"ended lease", x.createsAKeyWhoseLeaseHasEnded},
		{"file", x.savesTheChosenFile}, {"compaction", x.editsAfterCompaction}, {"double click", x.takesADoubleClickAsOne}, {"back", x.leavesDialogs},
		{"broken JSON", x.asksBeforeBreakingJSON},
		{"odd values", x.keepsOddValues}, {"keyboard", x.worksByKeyboard}, {"big directory", x.pagesBigDirectories},
		{"locks", x.managesLocks}, {"usage", x.setsQuotas}, {"top", x.showsTop}, {"kubernetes", x.showsObjectsOfKubernetes}, {"undo", x.undoesADeletedFolder},
		{"queues", x.showsQueues}, {"access", x.managesAccess}, {"few permissions", x.servesFewPermissions},
		{"proxy", x.worksBehindProxy}, {"cluster", x.showsCluster}, {"failures", x.survivesFailures},
		{"standby", x.offersNoEditOnAStandby},
	} {
		start := time.Now()
		part.run()
		t.Logf("%s: %v", part.name, time.Since(start).Round(time.Millisecond))
	}
}

// api sends a request as the administrator, beside the page. It retries while the cluster has no leader, and returns the body.
func (x *consoleTest) api(method, path, body string, headers ...string) string {
	x.t.Helper()
	var a blackbox.Response
	if path != "kv" { // a bulk load takes no key
		headers = append(headers, "Idempotency-Key", client.NewToken())
	}
	x.c.await(time.Minute, method+" "+path, func(ctx context.Context) (err error) {
		a, err = blackbox.Send(blackbox.WithToken(ctx, x.c.admin), method, x.home.URL+"/v1/"+path, body, headers...)
		if a.Status >= 500 {
			return errors.New(a.String())
		}
		return err
	})
	if !a.OK() && method != "GET" {
		x.t.Fatalf("%s %s: %v", method, path, a)
	}
	return string(a.Body)
}

func keyPath(key string) string { return "kv?key=" + url.QueryEscape(key) }

func (x *consoleTest) put(key, value, contentType string) {
	x.t.Helper()
	x.api("PUT", keyPath(key), value, "Content-Type", contentType)
}

// load puts n keys, whose names are a format with their number.
func (x *consoleTest) load(format string, n, valueBytes int) {
	x.t.Helper()
	var lines bytes.Buffer
	for i := range n {
		fmt.Fprintf(&lines, `{"key":%q,"value":%q}`+"\n", fmt.Sprintf(format, i), strings.Repeat("v", valueBytes))
	}
	x.api("POST", "kv", lines.String(), "Content-Type", "application/x-ndjson")
}

// stored checks the value of a key, and that its JSON form has some parts.
func (x *consoleTest) stored(key, value string, parts ...string) {
	x.t.Helper()
	if got := x.api("GET", keyPath(key), ""); got != value {
		x.t.Fatalf("%.100q has the value %.200q, want %.200q", key, got, value)
	}
	x.responds(keyPath(key), parts...)
}

// responds checks that the JSON of a resource has some parts, and lacks those that begin with "!".
func (x *consoleTest) responds(path string, parts ...string) {
	x.t.Helper()
	got := x.api("GET", path, "", "Accept", "application/json")
	for _, part := range parts {
		if text, lacks := strings.CutPrefix(part, "!"); strings.Contains(got, text) == lacks {
			x.t.Fatalf("%.100s is %.500s, want %s", path, got, part)
		}
	}
}

func (x *consoleTest) signIn(token string) {
	x.t.Helper()
	x.fill("Token", token)
	x.press("Enter")
}

func (x *consoleTest) signsIn() {
	x.open(x.home.URL + "/")
	x.await("location.pathname === '/console/' && document.activeElement === control('Token')")
	x.inspect("sign-in")
	x.signIn("sett_wrong")
	x.see(".notice", "does not accept this token")
	x.signIn(x.c.admin)
	x.see(".user", "admin")
	x.open(x.home.URL + "/console")
	x.see(".user", "admin")
	x.await("!document.cookie && !location.href.includes('sett_') && !JSON.stringify(localStorage).includes('sett_')")

	background := "getComputedStyle(document.body).backgroundColor"
	x.await("window.light = " + background)
	x.click("Switch between light and dark")
	x.await("window.light !== " + background)
	x.click("Switch between light and dark")
	x.await("window.light === " + background)
}

func (x *consoleTest) showsEmptyStates() {
	x.click("Usage")
	x.see(".state", "There are no keys here")
	x.click("Leases and locks")
	x.see(".state", "No lock is held", "sett lease grant")
	x.inspect("empty-leases")
	x.click("Keys")
	x.see(".state", "There are no keys yet", "New key")
	x.inspect("empty-keys")
}

func (x *consoleTest) grant(ttl string) string {
	x.t.Helper()
	var lease struct{ ID string }
	x.c.must(json.Unmarshal([]byte(x.api("POST", "leases", `{"ttl":"`+ttl+`"}`)), &lease))
	return lease.ID
}

func (x *consoleTest) managesLocks() {
	holder, waiter, other := x.grant("10m"), x.grant("15m"), x.grant("1h")
	x.api("POST", "locks/deploy%2Fshop?lease="+holder, "")
	x.api("PUT", keyPath("deploy/shop/"+strings.TrimLeft(waiter, "0"))+"&lease="+waiter, "") // a waiter is such a key
	x.api("POST", "elections/scheduler?lease="+other, "10.0.0.7")
	x.api("PUT", keyPath("services/api/1")+"&lease="+other, "10.0.0.7:80")
	x.click("Leases and locks")
	const holders, waiters = "td[data-label=Holders]", "td[data-label=Waiters]"
	x.see(holders, holder, other, "admin")
	x.see(waiters, waiter)
	x.inspect("leases")

	x.api("POST", "locks/"+url.PathEscape(markup+"\xff")+"?lease="+other, "")
	x.click("Release deploy/shop")
	x.submit("Release")
	x.see(holders, waiter)
	x.see("td[data-label=Name]", markup+`\xff`)
	x.click(other)
	x.see("dialog", "3 keys", markup)
	x.inspect("lease")

	// An edit keeps the lease of a key.
	x.click("services/api/1", "Edit")
	x.fill("Value", "10.0.0.8:80")
	x.submit("Save")
	x.stored("services/api/1", "10.0.0.8:80", other)
	x.click(other)
	x.submit("Close")
	x.click("Revoke " + other)
	x.submit("Revoke")
	x.miss("main", other)
	x.responds(keyPath("services/api/1"), "not-found")
}

// losesRace saves the open dialog, and puts body at path after the page's last read and before its own PUT.
func (x *consoleTest) losesRace(path, body string) {
	x.t.Helper()
	x.await(`(original => {
		window.sendPut = null;
		window.fetch = async (url, options) => {
			if (options?.method === "PUT") {
				window.fetch = original;
				await new Promise(resolve => window.sendPut = resolve);
			}
			return original(url, options);
		};
		return true;
	})(window.fetch)`)
	x.click("Save")
	x.await("Boolean(window.sendPut)")
	x.api("PUT", path, body)
	x.await("(window.sendPut(), true)")
	x.see("dialog .notice", "Somebody has changed this")
	x.submit("Cancel")
}

func (x *consoleTest) setsQuotas() {
	x.load("sessions/eu/%04d", 420, 600)
	x.load("sessions/us/%04d", 310, 600)
	x.load("jobs/queued/%04d", 240, 900)
	x.load("users/%04d", 380, 300)
	x.click("Usage", "Set the quota of sessions/")
	x.fill("Most keys", markup)
	x.click("Save")
	x.see("dialog .notice", markup)
	x.fill("Most keys", "9007199254740993")
	x.fill("Most bytes", "512KiB")
	x.submit("Save")
	x.responds("quotas", `{"prefix":"sessions/","keys":9007199254740993,"bytes":524288}`)
	x.see(".quota", "9,007,199,254,740,993 keys", "85% of 512 KiB")
	x.click("Set the quota of sessions/")
	x.fill("Most keys", "")
	x.submit("Save")
	x.miss(".quota", "keys")
	x.responds("quotas", `{"prefix":"sessions/","bytes":524288}`)
	x.click("Set a quota")
	x.fill("Directory", "sessions/")
	x.click("Save")
	x.see("dialog .notice", "has a quota already")
	x.submit("Cancel")
	x.await("(([a, b]) => a.offsetWidth * a.offsetHeight > 1.9 * b.offsetWidth * b.offsetHeight)(['sessions/', 'jobs/'].map(n => all('.treemap a').find(e => e.title.startsWith(n))))")
	x.inspect("usage")
	x.click("Set the quota of sessions/")
	x.losesRace("quotas", `{"prefix":"sessions/","bytes":600000}`)
	x.responds("quotas", `{"prefix":"sessions/","bytes":600000}`)

	x.put("sessions/"+markup+"/k", strings.Repeat("v", 50_000), "")
	x.click("sessions/")
	x.see(".treemap", "eu/", "us/", markup)
	x.click("Set a quota")
	x.fill("Directory", "sessions/"+markup+"/empty/")
	x.fill("Most keys", "1")
	x.submit("Save")
	x.click(markup + "/")
	x.see(".trail", markup)
	x.see("table", "empty/", "0% of 1 key")
	x.inspect("usage-markup")
}

func (x *consoleTest) showsTop() {
	ctx, stop := context.WithCancel(x.t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	x.put("jobs/"+markup, "v", "")
	load.Go(func() {
		for i := 0; wait.For(ctx, 20*time.Millisecond); i++ {
			x.api("GET", keyPath("sessions/eu/000"+strconv.Itoa(i%3)), "")
			if i%5 == 0 {
				x.api("GET", "kv?prefix=users/", "")
				x.api("GET", keyPath("jobs/"+markup), "")
			}
		}
	})
	x.click("Top")
	x.see("main", "sessions/eu/", "sessions/eu/0002", "users/", markup, "All nodes together")
	x.inspect("top")
	x.click("By bytes", "1 level")
	x.await("all('[aria-label=Prefixes] td a').map(e => e.textContent).join(' ') === 'users/ sessions/ jobs/'")
}

func (x *consoleTest) managesAccess() {
	x.click("Access", "New policy")
	x.fill("Name", markup)
	x.click("Save")
	x.see("dialog .notice", "A prefix is empty")
	x.fill("Prefix", "shop/")
	x.click("Save")
	x.see("dialog .notice", markup)
	x.fill("Name", "shop")
	x.click("write", "watch", "Add a prefix")
	x.write("shop/secrets/")
	x.click("read")
	x.inspect("policy")
	x.submit("Save")
	x.responds("auth/policies/shop", `{"prefix":"shop/","rights":["read","write","watch"]},{"prefix":"shop/secrets/","rights":[]}`)

	x.see(".rules", "shop/secrets/")
	x.click("New token")
	x.fill("Name", "admin")
	x.press("Tab", "s")
	x.click("Create")
	x.see("dialog .notice", "exists already")
	x.fill("Name", "shop-1")
	x.click("Create")
	first := x.read(".secret code")
	x.inspect("token")
	x.submit("Done")
	x.responds("auth/tokens/shop-1", `"policy":"shop"`, "expires_at")
	x.see("table", "shop-1")
	x.inspect("access")
	accepted := func(token string) bool {
		_, err := x.c.output(token, "get", "shop/name")
		return err == nil
	}
	if !accepted(first) {
		x.t.Fatal("the new token is rejected")
	}
	x.click("Rotate shop-1", "Rotate")
	second := x.read(".secret code")
	x.submit("Done")
	if accepted(first) || !accepted(second) {
		x.t.Fatal("the rotation has not replaced the token")
	}

	x.click("Edit shop", "Add a prefix")
	x.write(markup + `\xff`)
	x.submit("Save")
	x.see(".rules", markup+`\xff`)
	x.inspect("access-markup")
	x.click("Edit shop")
	x.api("PUT", "auth/policies/shop", `{"prefixes":[]}`)
	x.click("Save")
	x.see("dialog .notice", "Somebody has changed this policy")
	x.submit("Cancel")
	x.miss(".rules", "shop/secrets/")
	x.click("Edit shop")
	x.losesRace("auth/policies/shop", `{"prefixes":[{"prefix":"raced/","rights":[]}]}`)
	x.see(".rules", "raced/")

	x.click("Revoke shop-1")
	x.submit("Revoke")
	x.miss("table", "shop-1")
	x.click("Delete shop")
	x.submit("Delete")
	x.responds("auth/policies", `!"shop"`)
}

// The token may not read a part of its prefix, so the node lists neither that prefix nor the root for it.
func (x *consoleTest) servesFewPermissions() {
	x.put("shop/secrets/key", "hidden", "")
	x.put("shop/secrets/public/key", "shown", "")
	x.load("shop/orders/%03d", 300, 1)
	x.c.must(x.c.sett("policy", "put", "reader", "--allow", "shop/=read", "--allow", "shop/secrets/=", "--allow", "shop/secrets/public/=read", "--allow", "users/=read"))
	token, err := x.c.output(x.c.admin, "token", "create", "reader", "--policy", "reader")
	x.c.must(err)
	x.click("Sign out")
	x.await("!JSON.stringify(sessionStorage).includes('sett_')")
	x.signIn(token)
	x.see("main", "Only administrators manage access", "shop/secrets/")
	x.inspect("forbidden-access")
	x.click("Cluster")
	x.see("main", "the permission “debug”")
	x.await("all('td button').length > 0 && all('td button').every(e => e.ariaDisabled)")
	x.click("Top")
	x.see("main", "the permission “debug”", "Your token may not see this")
	x.click("Usage", "users/")
	x.see("main", "380 keys")

	x.click("Keys", "shop/", "secrets/", "public/", "key")
	x.see(".value", "shown")
	x.await("all('.row .name').map(e => e.textContent).join(' ') === 'shop/ config logo.png name orders/ secrets/ public/ key signature users/'")
	x.click("Edit")
	x.see(".toast", "lacks the permission “write”")
	x.put("shop/secrets/public/key", "seen without a watch", "")
	x.see(".value", "seen without a watch")
	x.visit("#/keys?key=shop/secrets/key")
	x.see(".pane", "Your token may not see this")
	x.inspect("forbidden-key")

	x.visit("#/leases?lease=1")
	x.see("dialog", "There is no such lease")
	x.api("DELETE", "auth/tokens/reader", "")
	x.visit("#/leases?lease=2") // saves the wait for the next poll
	x.see(".notice", "may have expired or been revoked")
	x.await("!document.querySelector('dialog')")
}

// The proxy serves the node under a path, and speaks HTTP/1.1, for which Chromium opens at most six connections.
func (x *consoleTest) worksBehindProxy() {
	target, err := url.Parse(x.home.URL)
	x.c.must(err)
	trust, err := blackbox.Trust(os.Getenv("SETT_CACERT"))
	x.c.must(err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport, proxy.FlushInterval = &http.Transport{TLSClientConfig: trust}, -1
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	server := httptest.NewServer(http.StripPrefix("/some/path", proxy))
	defer server.Close()
	defer server.CloseClientConnections()

	x.open(server.URL + "/some/path/")
	x.signIn(x.c.admin)
	x.see(".user", "admin")
	for i := range 8 { // each prefix needs another watch
		key := fmt.Sprintf("users/%04d", i)
		x.visit("#/keys?prefix=" + key + "&key=" + key)
		x.see(".title", key)
		x.see(".list footer", "Live")
	}
	x.click("Edit")
	x.fill("Value", "through the proxy")
	x.submit("Save")
	x.stored("users/0007", "through the proxy")
	x.open(x.home.URL + "/")
	x.signIn(x.c.admin)
}

func (x *consoleTest) showsCluster() {
	// The load avoids the node of the page, so the charts show it only if they count all nodes.
	ctx, cancel := context.WithCancel(x.c.context())
	var load sync.WaitGroup
	defer load.Wait()
	defer cancel()
	load.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			blackbox.Fetch(ctx, []string{"PUT", "GET", "GET", "GET"}[i%4], x.c.Nodes[2].URL+"/v1/kv/jobs/heartbeat") // the charts tell whether it worked
		}
	})
	x.see(".tiles", "3 of 3 nodes ready", "All changes, and a full one every 1 min", " ago")
	x.see("table", "n1", "n2", "n3", "Leader", "Follower", " free")
	x.await("all('.legend dd').length === 7 && all('.legend dd').slice(0, 2).every(e => parseFloat(e.textContent) > 1) && all('.legend dd').slice(3).every(e => /\\d m?s/.test(e.textContent))")
	if os.Getenv("SETT_CONSOLE_SCREENSHOTS") != "" {
		x.await("document.querySelector('path.line').getAttribute('d').split('L').length > 15")
	}
	x.inspect("cluster")
}

func (x *consoleTest) survivesFailures() {
	leader, third := x.c.Nodes[1], x.c.Nodes[2]
	if x.c.leader() == leader {
		leader, third = third, leader
	}
	x.click("Make " + leader.ID + " the leader")
	x.submit("Transfer")
	x.see(".toast", leader.ID+" is the leader")
	x.await("text('.tile:nth-child(2) .value') === %s", leader.ID)

	x.visit("#/keys?key=shop/name")
	x.see(".list footer", "Live")
	leader.Kill()
	x.put("shop/name", "after the leader's death", "")
	x.see(".value", "after the leader's death")
	x.click("Edit")
	x.fill("Value", "written without it")
	x.submit("Save")
	x.stored("shop/name", "written without it")
	x.click("Cluster")
	x.see("main", "Degraded", "2 of 3 nodes ready", "Down", "No more voters may fail", "sett remove ")
	x.see("[aria-label=Findings]", "node-down", "voter-gone", "forms-new-cluster")
	x.await("![%s, 'None'].includes(text('.tile:nth-child(2) .value'))", leader.ID)
	x.inspect("degraded")

	third.Kill()
	x.see(".notice", "The cluster has no quorum")
	if text := x.read("main"); !strings.Contains(text, "Leader\nNone") || strings.Contains(text, "Make leader") {
		x.t.Fatalf("without a quorum the page says: %s", text)
	}
	x.inspect("no-quorum")
	x.visit("#/keys?key=shop/name")
	x.see(".list .state", "The cluster can't serve this now")
	x.inspect("no-quorum-keys")
	x.click("Read this node's copy")
	x.see(".value", "written without it")
	x.see(".notice", "may be old")

	x.home.Kill()
	x.see(".notice", "This node does not respond", "n2", "n3")
	x.inspect("disconnected")
	x.c.startAgain(x.c.Nodes...)
	x.put("shop/name", "all are back", "")
	x.see(".value", "all are back")
	x.await("all('.notice').length === 0")
}

// The page gets the real cluster's health, with the state of a standby added.
func (x *consoleTest) offersNoEditOnAStandby() {
	x.await(`window.fetch = (real => async (url, options) => {
		const response = await real(url, options);
		if (!String(url).includes("health=")) return response;
		const standby = '"standby":{"phase":"following","kind":"sett","source_id":"a","lag_ms":0},';
		return new Response((await response.text()).replaceAll('"uptime_s"', standby + '"uptime_s"'), response);
	})(window.fetch)`)
	x.see(".notice", "is a standby")
	x.await(`['New key', 'Edit', 'Delete'].every(t => all('button[aria-disabled]').some(b => b.textContent === t))`)
}
