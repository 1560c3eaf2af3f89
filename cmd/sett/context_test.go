package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// authorization returns the header of the last request, or "(no request)", and forgets that request.
func (f *fake) authorization() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	last := f.last
	if f.last = nil; last == nil {
		return "(no request)"
	}
	return strings.TrimPrefix(last.Header.Get("Authorization"), "Bearer ")
}

// mustRun runs a command line that has to succeed, and returns its output.
func mustRun(t *testing.T, in string, env []string, line string) string {
	t.Helper()
	r := sett(t, in, env, strings.Fields(line)...)
	if r.code != exitDone {
		t.Errorf("%s: %+v", line, r)
	}
	return r.out
}

func TestTokensReachOnlyTheirOwnCluster(t *testing.T) {
	t.Parallel()
	prod, other := newFake(t), newFake(t)
	home := "XDG_CONFIG_HOME=" + t.TempDir()
	mustRun(t, "secret\r\n", []string{home}, "context set prod --token-file - --endpoints "+prod.URL)
	mustRun(t, "", []string{home}, "context set bare --endpoints "+prod.URL)
	mustRun(t, "", []string{home}, "context use prod")
	const none = "(no request)"
	for _, c := range []struct{ env, flags, atProd, atOther string }{
		{"", "", "secret", none},
		{"SETT_TOKEN=env", "", "env", none},
		{"SETT_TOKEN=env", "--context prod", "secret", none},
		{"SETT_TOKEN=env", "--context bare", "env", none},
		{"SETT_CONTEXT=bare", "", "", none},
		{"", "--context prod --token flag", "flag", none},
		{"", "--context prod --endpoints " + prod.URL + "/", "secret", none},
		{"", "--endpoints " + prod.URL, "secret", none},
		{"SETT_ENDPOINTS=" + prod.URL, "", "secret", none},
		{"", "--endpoints " + other.URL, none, ""},
		{"SETT_ENDPOINTS=" + other.URL, "", none, ""},
		{"SETT_CONTEXT=prod", "--endpoints " + other.URL, none, ""},
		{"SETT_TOKEN=env SETT_ENDPOINTS=" + other.URL, "--context bare", "", none},
		{"", "--context prod --endpoints " + other.URL + "," + prod.URL, none, none},
		{"SETT_CONTEXT=prod SETT_ENDPOINTS=" + other.URL, "", none, none},
		{"", "--context prud", none, none},
	} {
		r := sett(t, "", append(strings.Fields(c.env), home), strings.Fields("get k "+c.flags)...)
		atProd, atOther := prod.authorization(), other.authorization()
		if refused := c.atProd == none && c.atOther == none; atProd != c.atProd || atOther != c.atOther || refused != (r.code == exitUsage) {
			t.Errorf("%+v: prod got %q and the other cluster %q; %+v", c, atProd, atOther, r)
		}
	}
}

func TestContextsAreStoredPrivatelyAndCompletely(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	env, path := []string{"XDG_CONFIG_HOME=" + dir}, filepath.Join(dir, "sett", "contexts.json")
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() { mustRun(t, "", env, fmt.Sprintf("context set c%d --endpoints n%[1]d:1 --token secret", i)) })
	}
	wg.Wait()
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	mustRun(t, "", env, "context set c1 --token=")
	mustRun(t, "", env, "context use c2")
	mustRun(t, "", env, "context delete c2")
	for _, line := range []string{"context set c0 --cacert " + path, "context set new", "context set c0 --endpoints ftp://x", "context use c2", "context current"} {
		if r := sett(t, "", env, strings.Fields(line)...); r.code == exitDone {
			t.Errorf("%s: %+v", line, r)
		}
	}
	if got, want := mustRun(t, "", env, "context list -o raw"), "c0\tno\tn0:1\tyes\t\t\nc1\tno\tn1:1\tno\t\t\nc3\tno\tn3:1\tyes\t\t\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := completions(t, env, "get", "--context", "c"); got != "c0 c1 c3" {
		t.Errorf("completed to %q", got)
	}

	const broken = `{"contexts":{"c0":{"endpoint":"n0:1"}}}`
	if err := os.WriteFile(path, []byte(broken), 0o600); err != nil {
		t.Fatal(err)
	}
	r := sett(t, "", env, "context", "set", "c9", "--endpoints", "n9:1")
	if kept, _ := os.ReadFile(path); !strings.Contains(r.stderr, path) || string(kept) != broken {
		t.Errorf("%+v; the file has %s", r, kept)
	}
	mustRun(t, "", env, "get k --endpoints "+newFake(t).URL)
}

func TestTokensAndEndpointsAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	env, file := []string{"SETT_ENDPOINTS= " + f.URL + ", " + f.URL + "\r", "SETT_TIMEOUT=\r"}, filepath.Join(t.TempDir(), "token")
	for _, text := range []string{"tk", `"tk"`, "'Bearer tk'", "bearer  tk\n", "\uFEFFtk\r\n", "\xff\xfet\x00k\x00\r\x00\n\x00"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, source := range []string{file, "-"} {
			if mustRun(t, text, env, "get k --token-file "+source); f.authorization() != "tk" {
				t.Errorf("%q from %s was misread", text, source)
			}
		}
	}
	if r := sett(t, "tk", env, "put", "k", "--token-file", "-"); r.code == exitDone || f.authorization() != "(no request)" {
		t.Errorf("standard input was both the token and the value: %+v", r)
	}
}
