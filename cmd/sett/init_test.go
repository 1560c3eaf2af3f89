package main

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// workstation runs commands with a home directory of its own.
type workstation struct {
	t    *testing.T
	home string
}

func (o workstation) run(line string, environ ...string) result {
	return runNoted(o.t, "", append(environ, "HOME="+o.home, "SETT_TIMEOUT=1m"), strings.Fields(line)...)
}

func (o workstation) want(code int, phrase, line string, environ ...string) result {
	o.t.Helper()
	r := o.run(line, environ...)
	if r.code != code || !strings.Contains(r.out+r.stderr, phrase) {
		o.t.Fatalf("%s: want the exit code %d and %q: %+v", line, code, phrase, r)
	}
	return r
}

// init runs sett init with a secret, and returns its result and the stored token.
func (o workstation) init(addr string, secret byte) (out initOutput, token string) {
	o.t.Helper()
	r := o.want(exitDone, "", "init -o json "+addr, secretVariable(secret))
	check.Must(o.t, json.Unmarshal([]byte(r.out), &out))
	text, err := os.ReadFile(out.TokenFile)
	check.Must(o.t, err)
	return out, string(text)
}

func secretVariable(b byte) string {
	return "SETT_CLUSTER_SECRET=" + base64.StdEncoding.EncodeToString(secretOf(b)[0])
}

func TestInitWaitsForAllNodesAndFormsOnce(t *testing.T) {
	long.Test(t)
	t.Parallel()
	o, addrs := workstation{t, t.TempDir()}, procs.Addrs(t, 3)
	start := func(id string, i int) *node.Node {
		return startNewNode(t, id, func(c *config.Config) {
			c.HTTPAddr, c.Join = addrs[i], addrs
			c.Nonvoter = i == 2
		})
	}
	awaitPhrase(t, "run sett init "+addrs[0], checksOf(start("a", 0)))
	start("replica", 2)
	awaitPhrase(t, "start "+addrs[1]+", or", func() string { return o.run("init --timeout 1s " + addrs[0]).stderr })
	o.want(exitOther, "nonvoter", "init "+addrs[2])
	start("b", 1)
	var results [2]result
	var wg sync.WaitGroup
	for i := range results {
		wg.Go(func() { results[i] = o.run("init --nodes 2 " + addrs[i]) })
	}
	wg.Wait()
	if a, b := results[0], results[1]; a.code+b.code != exitDone || strings.Count(a.out+b.out, "formed") != 1 {
		t.Fatalf("%+v", results)
	}
	o.want(exitDone, "", "put k v")
	o.want(exitDone, "context is default,", "init "+addrs[2])
	o.want(exitDone, "v", "get k --endpoints "+addrs[2])
}

func TestInitKeepsTheOperatorLoggedIn(t *testing.T) {
	long.Test(t)
	t.Parallel()
	o, addr := workstation{t, t.TempDir()}, procs.Addrs(t, 1)[0]
	dir := t.TempDir()
	var n *node.Node
	restart := func(dir string, secret byte) {
		if n != nil {
			check.Must(t, n.Shutdown(t.Context()))
		}
		n = startNewNode(t, "n1", func(c *config.Config) {
			c.Secure, c.HTTPAddr = true, addr
			c.DataDir, c.ClusterSecrets = dir, secretOf(secret)
		})
	}
	restart(dir, 1)
	o.want(exitOther, "--cluster-secret-file", "init "+addr)
	o.want(exitOther, "has not proved", "init "+addr, secretVariable(2))
	first, token := o.init(addr, 1)
	colleague := workstation{t, t.TempDir()}
	if again, _ := colleague.init(addr, 1); !first.Formed || again.Formed || again.ClusterID != first.ClusterID {
		t.Fatalf("first %+v, then %+v", first, again)
	}
	o.want(exitDone, "", "put k v")

	restart(dir, 2)
	if out, kept := o.init(addr, 2); kept != token || out.Context != first.Context {
		t.Fatalf("a new secret has replaced the token or the context: %+v", out)
	}
	backup := filepath.Join(o.home, "backup")
	o.want(exitDone, "", "snapshot save "+backup)

	restart(t.TempDir(), 2)
	if out, _ := o.init(addr, 2); !out.Formed || out.Context != first.Context {
		t.Fatalf("after the loss of the disk: %+v", out)
	}
	o.want(exitDone, "", "restore --yes "+backup)
	o.want(exitDone, "v", "get k")

	other := startNewNode(t, "n1", func(c *config.Config) { c.Secure, c.ClusterSecrets = true, secretOf(2) }).HTTPAddr()
	o.want(exitOther, "another cluster", "init --context default "+other, secretVariable(2))
	o.want(exitDone, "", "context set default --endpoints https://"+addr+",https://"+other) // an outdated address
	if out, _ := o.init(other, 2); out.Context != "default-2" {
		t.Errorf("another cluster got %+v", out)
	}
	o.want(exitDone, "default\n", "context current")
	o.want(exitDone, "v", "get k --context default --endpoints https://"+addr)
}

func TestInitSendsNoTokenWithoutAProof(t *testing.T) {
	t.Parallel()
	o := workstation{t, t.TempDir()}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil || r.Header.Get("Authorization") != "" {
			t.Errorf("the server got %s with %v", r.URL, r.Header)
		}
		w.Header().Set("Sett-Node", "n1")
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, "{}")
	})
	plain, encrypted := httptest.NewServer(handler), httptest.NewUnstartedServer(handler)
	encrypted.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	encrypted.StartTLS()
	t.Cleanup(plain.Close)
	t.Cleanup(encrypted.Close)
	o.want(exitDone, "", "context set default --token stored --endpoints "+plain.URL)
	o.want(exitDone, "", "context use default")
	environ := []string{secretVariable(1), "SETT_TOKEN=mine"}
	o.want(exitOther, "has not proved", "init "+encrypted.URL, environ...)
	o.want(exitOther, "does not use TLS", "init "+plain.Listener.Addr().String(), environ...)
	o.run("init "+plain.URL, environ...) // the handler checks its requests
}
