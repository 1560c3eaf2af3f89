package httpapi_test

import (
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

const browserAccept = "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"

func withConsole(c *Config) { c.Console = true }

func TestConsoleNeedsNoToken(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, withConsole, locked)
	for path, want := range map[string]string{"/console/": "text/html; charset=utf-8", "/console/icon.svg": "image/svg+xml"} {
		w := f.do(t, "GET", path, "")
		if w.Code != 200 || w.Header().Get("Content-Type") != want || w.Header().Get("Sett-Revision") != "" {
			t.Errorf("%s: %d %v", path, w.Code, w.Header())
		}
		if policy := w.Header().Get("Content-Security-Policy"); !strings.Contains(policy, "require-trusted-types-for 'script'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s has the policy %q", path, policy)
		}
	}
	for _, path := range []string{"/console/none.js", "/console/../console.go", "/console/.", "/console//", "/console/%2e%2e/console.go"} {
		wantProblem(t, f.do(t, "GET", path, ""), 404, kv.CodeNotFound)
	}
	wantProblem(t, f.do(t, "PUT", "/console/", "x"), 405, kv.CodeMethodNotAllowed)
}

func TestRootLeadsOnlyBrowsersToTheConsole(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, withConsole)
	for _, path := range []string{"/", "/console"} {
		if w := f.do(t, "GET", path, "", browserAccept); w.Code != 302 || w.Header().Get("Location") != "console/" {
			t.Errorf("%s: %d %v", path, w.Code, w.Header())
		}
	}
	for _, accept := range []string{"*/*", "application/json", "text/html, image/gif, image/jpeg, */*; q=0.2"} {
		wantProblem(t, f.do(t, "GET", "/", "", "Accept: "+accept), 404, kv.CodeNotFound)
	}
	wantProblem(t, f.do(t, "POST", "/", "", browserAccept), 404, kv.CodeNotFound)
}

func TestConsoleCanBeOff(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	for _, path := range []string{"/", "/console", "/console/"} {
		wantProblem(t, f.do(t, "GET", path, "", browserAccept), 404, kv.CodeNotFound)
	}
}

func TestConsoleObeysAllowedHosts(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, withConsole, func(c *Config) { c.AllowedHosts = []string{"sett.test"} })
	wantProblem(t, f.do(t, "GET", "/console/", ""), 403, kv.CodeForbidden)
}

// Chromium fails the modules that it is about to request when the node closes the connection. Each request of an unauthenticated
// client adds to the connection's share of memory, so this also fails if the console gets too many files.
func TestConsoleLoadsOnOneHTTP2Connection(t *testing.T) {
	t.Parallel()
	files, err := os.ReadDir("console/static")
	if err != nil {
		t.Fatal(err)
	}
	addr, c := sharedFixture(t, withConsole, locked).listen(t), http2Client(t)
	dials := countDials(c.Transport.(*http.Transport), new(net.Dialer).DialContext)
	for i, file := range files {
		if got := fetch(t, c, "GET http://"+addr+"/console/"+file.Name(), "", browserAccept); got != http.StatusOK || dials.Load() != 1 {
			t.Fatalf("file %d of %d, %s: status %d on connection %d", i+1, len(files), file.Name(), got, dials.Load())
		}
	}
}
