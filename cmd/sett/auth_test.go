package main

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
)

// Tokens are handed out, used, replaced and revoked by the command line, and the cluster secret makes a new administrator.
func TestAuth(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	if out, err := program(t, "secret", "new", "--file", secret).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	_, addr := serveNode(t, dir, "--cluster-secret-file", secret)
	run := func(token string, args ...string) (string, error) {
		c := program(t, append(args, "--endpoints", "http://"+addr, "--timeout", "1m")...)
		c.Env = append(c.Env, "SETT_TOKEN="+token)
		out, err := c.CombinedOutput()
		return strings.TrimSpace(string(out)), err
	}
	must := func(token string, args ...string) string {
		t.Helper()
		out, err := run(token, args...)
		if err != nil {
			t.Fatalf("%v: %v %s", args, err, out)
		}
		return out
	}
	refused := func(token, why string, args ...string) {
		t.Helper()
		if out, err := run(token, args...); err == nil || !strings.Contains(out, why) {
			t.Errorf("%v: %v %s, want %q", args, err, out, why)
		}
	}
	for deadline := time.Now().Add(30 * time.Second); ; {
		if _, err := run("", "health"); err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the node is not ready")
		}
	}
	must("", "put", "app/k", "v")
	admin := must("", "auth", "enable")
	refused("", "needs a valid token", "get", "app/k")
	refused("sett_wrong", "needs a valid token", "get", "app/k")
	refused("", "needs a valid token", "auth", "enable")
	must("", "health")
	must(admin, "policy", "put", "app", "--allow", "app/=read,watch", "--allow", "app/secret/=")
	if got := must(admin, "policy", "get", "app", "--output", "json"); !strings.Contains(got, `"prefix":"app/secret/"`) {
		t.Errorf("policy get: %s", got)
	}
	token := must(admin, "token", "create", "reader", "--policy", "app")
	if got := must(token, "get", "app/k"); got != "v" {
		t.Errorf("get: %s", got)
	}
	refused(token, "has no permission to write", "put", "app/k", "w")
	refused(token, "has no permission to read", "ls", "app/")
	refused(token, "lacks the permission auth", "token", "list")
	refused(admin, "already", "token", "create", "reader", "--policy", "app")
	next := must(admin, "token", "rotate", "reader")
	refused(token, "needs a valid token", "get", "app/k")

	watch := program(t, "watch", "app/k", "--endpoints", "http://"+addr)
	watch.Env = append(watch.Env, "SETT_TOKEN="+next)
	out, err := watch.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := watch.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	written := make(chan struct{})
	t.Cleanup(func() { <-written })
	go func() { // until the watch has begun
		defer close(written)
		for range 100 {
			if _, err := run(admin, "put", "app/k", "w"); err != nil {
				return
			}
			select {
			case <-t.Context().Done():
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	}()
	if !lines.Scan() {
		t.Error("the watch has shown nothing")
	}
	must(admin, "token", "revoke", "reader")
	ended := make(chan error, 1)
	go func() {
		for lines.Scan() {
		}
		ended <- watch.Wait()
	}()
	select {
	case err := <-ended:
		if err == nil {
			t.Error("the watch has ended without an error")
		}
	case <-time.After(20 * time.Second):
		t.Error("the watch of a revoked token goes on")
		_ = watch.Process.Kill()
	}

	refused(admin, "there is no token typo", "token", "revoke", "typo")
	refused(admin, "there is no policy", "policy", "delete", "typo")
	refused(admin, "no token without an expiry would have the permission auth", "token", "revoke", "admin")
	again := must("", "auth", "recover", "--cluster-secret-file", secret)
	refused(admin, "needs a valid token", "token", "list")
	if list := must(again, "token", "list", "--output", "raw"); !strings.HasPrefix(list, "admin") || strings.Contains(list, "reader") {
		t.Errorf("tokens: %s", list)
	}
}

// If the response is lost, the cluster may know the token, so it must not be lost too.
func TestTokenIsPrintedAfterLostResponse(t *testing.T) {
	t.Parallel()
	lost := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			w.Header().Set("Sett-Node", "n1")
			_, _ = io.WriteString(w, `{"tokens":[{"name":"admin","policy":"admin"}]}`)
			return
		}
		panic(http.ErrAbortHandler)
	}))
	defer lost.Close()
	refuses := newFake(t)
	for _, line := range []string{"auth enable", "token create a --policy p", "token rotate admin"} {
		if r := untilTimeout(t, 6, lost.URL, line); r.code != 6 || !strings.HasPrefix(r.out, "sett_") {
			t.Errorf("%s without a response: %+v", line, r)
		}
		if r := sett(t, "", nil, append(strings.Fields(line), "--timeout", "1m", "--endpoints", refuses.URL)...); r.code == 0 || r.out != "" {
			t.Errorf("%s, refused: %+v", line, r)
		}
	}
}

// The token of the cluster secret never leaves this machine in plain text.
func TestRecoveryNeedsLoopbackOrTLS(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	if r := sett(t, "", nil, "secret", "new", "--file", secret); r.code != 0 {
		t.Fatalf("%+v", r)
	}
	f := newFake(t)
	notLoopback := strings.Replace(f.URL, "127.0.0.1", "0.0.0.0", 1)
	recovery := []string{"auth", "recover", "--cluster-secret-file", secret, "--timeout", "1m", "--endpoints"}
	if r := sett(t, "", nil, append(recovery, f.URL+","+notLoopback)...); r.code != 2 || f.last != nil {
		t.Errorf("over the network: %+v, sent %v", r, f.last != nil)
	}
	if sett(t, "", nil, append(recovery, f.URL)...); f.last == nil {
		t.Error("nothing was sent over loopback")
	}
}

func TestEnableAuthWithOwnToken(t *testing.T) {
	t.Parallel()
	_, addr := serveNode(t, t.TempDir())
	expect := func(token, line string, code int) result {
		t.Helper()
		r := runNoted(t, "", []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m", "SETT_TOKEN=" + token}, strings.Fields(line)...)
		if r.code != code {
			t.Fatalf("%s with the token %q: %+v, want exit code %d", line, token, r, code)
		}
		return r
	}
	const enable = "auth enable --use-token"
	own := strings.Repeat("a", minOwnTokenBytes)
	expect("", enable, exitUsage)
	expect(own[1:], enable, exitUsage)
	expect("", "put k v", exitDone)
	expect(own, enable, exitDone)
	expect(own, enable, exitDone)
	expect("", "get k", exitOther)
	expect(own+"b", enable, exitOther)
	expect(own, "policy put app --allow k=read", exitDone)
	expect(strings.TrimSpace(expect(own, "token create app --policy app", exitDone).out), enable, exitOther)
	expect(strings.TrimSpace(expect(own, "token create second --policy admin", exitDone).out), enable, exitDone)
}

func TestNewAdministratorWidensNoPolicy(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	must(t, program(t, "secret", "new", "--file", secret).Run())
	_, addr := serveNode(t, dir, "--cluster-secret-file", secret)
	run := func(token string, want int, args ...string) string {
		t.Helper()
		cmd := program(t, append(args, "--endpoints", "http://"+addr, "--timeout", "1m")...)
		cmd.Env = append(cmd.Env, "SETT_TOKEN="+token)
		out, err := cmd.Output()
		if (err == nil) != (want == exitDone) {
			t.Fatalf("%v: %v %s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run("", exitDone, "policy", "put", "admin", "--allow", "admin/=read,write")
	panel := run("", exitDone, "token", "create", "panel", "--policy", "admin")
	for _, args := range [][]string{{"auth", "enable"}, {"auth", "recover", "--cluster-secret-file", secret}} {
		run(run("", exitDone, args...), exitDone, "put", "hr/x", "secret")
		run(panel, exitDone, "put", "admin/x", "1")
		run(panel, exitOther, "get", "hr/x")
	}
}
