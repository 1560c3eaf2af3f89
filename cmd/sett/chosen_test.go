package main

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/cmd/sett/contexts"
)

func TestInitSelectsOnlyTheFirstContext(t *testing.T) {
	t.Parallel()
	o := workstation{t, t.TempDir()}
	_, prod := serveNode(t, t.TempDir())
	_, drill := serveNode(t, t.TempDir())
	o.want(exitDone, "the current context is prod", "init --context prod "+prod)
	o.want(exitDone, "unless they have --context drill", "init --context drill "+drill)
	o.want(exitDone, "", "put k v")
	o.want(exitDone, "v", "get k --context prod")
	o.want(exitNotFound, "", "get k --context drill")
}

func TestCommandsNameTheirClusterBesideDev(t *testing.T) {
	t.Parallel()
	o, prod, dev := workstation{t, t.TempDir()}, newFake(t), newFake(t)
	end, err := contexts.MarkDev(filepath.Join(o.home, ".config", "sett", "contexts.json"), []string{dev.URL})
	must(t, err)
	o.want(exitDone, "", "context set prod --use --endpoints "+prod.URL)
	o.want(exitUsage, "--context prod", "put k v")
	if got := prod.authorization(); got != "(no request)" {
		t.Errorf("the refused put has reached the context")
	}
	o.want(exitDone, "", "put k v --context prod")
	o.want(exitDone, "", "put k v", "SETT_CONTEXT=prod")
	o.want(exitDone, "", "put k v --endpoints "+dev.URL)
	o.want(exitDone, "", "put k v", "SETT_ENDPOINTS="+prod.URL)
	o.want(exitDone, "", "context set dev --use --endpoints "+dev.URL)
	o.want(exitDone, "", "put k v")
	o.want(exitDone, "", "context use prod")
	end()
	must(t, os.WriteFile(filepath.Join(o.home, ".config", "sett", "running-dev-killed"), nil, 0o600))
	o.want(exitDone, "", "put k v")
}

func TestEmptyVariableDoesNotMeanTheContext(t *testing.T) {
	t.Parallel()
	o, prod := workstation{t, t.TempDir()}, newFake(t)
	o.want(exitUsage, "is empty", "get k --timeout 1ns", "SETT_ENDPOINTS=") // nor the node on this machine
	o.want(exitDone, "", "context set prod --use --endpoints "+prod.URL)
	for _, variable := range []string{"SETT_CONTEXT=", "SETT_ENDPOINTS=", "SETT_ENDPOINTS=,"} {
		o.want(exitUsage, "is empty", "put k v", variable)
	}
	if got := prod.authorization(); got != "(no request)" {
		t.Errorf("a refused put has reached the context")
	}
	o.want(exitDone, "", "put k v --context prod", "SETT_ENDPOINTS=")
	o.want(exitDone, "", "put k v", "SETT_CONTEXT=", "SETT_ENDPOINTS="+prod.URL)
}

func TestAContextIsNotSelectedInVain(t *testing.T) {
	t.Parallel()
	o := workstation{t, t.TempDir()}
	o.want(exitDone, "", "context set a --endpoints a:1")
	o.want(exitUsage, "SETT_CONTEXT", "context use a", "SETT_CONTEXT=b")
	o.want(exitUsage, "SETT_ENDPOINTS", "context set a --use", "SETT_ENDPOINTS=b:1")
	o.want(exitNotFound, "", "context current")
	o.want(exitDone, "", "context use a", "SETT_CONTEXT=a", "SETT_ENDPOINTS=a:1")
}

func TestDeletingAContextDeletesOnlyItsOwnToken(t *testing.T) {
	t.Parallel()
	o := workstation{t, t.TempDir()}
	dir := filepath.Join(o.home, ".config", "sett")
	own, shared := filepath.Join(dir, "own", "token"), filepath.Join(dir, "shared", "token")
	files := map[string]string{"own": own, "shared": shared, "copy": shared, "users": filepath.Join(dir, "token")}
	for name, file := range files {
		must(t, os.MkdirAll(filepath.Dir(file), 0o700))
		must(t, os.WriteFile(file, []byte("t"), 0o600))
		o.want(exitDone, "", "context set "+name+" --endpoints a:1 --token-file "+file)
	}
	for _, name := range []string{"own", "shared", "users"} {
		o.want(exitDone, "", "context delete "+name)
		if _, err := os.Stat(files[name]); (err != nil) != (name == "own") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAPasswordInAnEndpointIsSentButNotShown(t *testing.T) {
	t.Parallel()
	o, f := workstation{t, t.TempDir()}, newFake(t)
	endpoint := "me:hidden@" + f.Listener.Addr().String()
	o.want(exitDone, "", "context set c --use --endpoints "+endpoint)
	for _, line := range []string{
		"status -o json", "context list -o json", "context list", "health", "status http://" + endpoint,
		"get k --endpoints ftp://" + endpoint, "get k --endpoints http://me:hidden,hidden@127.0.0.1:1",
		"get k --endpoints http://127.0.0.1:1/hidden@127.0.0.1:1",
	} {
		if r := o.run(line); r.out+r.stderr == "" || strings.Contains(r.out+r.stderr, "hidden") {
			t.Errorf("%s: %+v", line, r)
		}
	}
	o.want(exitDone, "", "get k")
	if got := f.authorization(); got != "Basic "+base64.StdEncoding.EncodeToString([]byte("me:hidden")) {
		t.Errorf("the proxy got %q", got)
	}
}
