package main

import (
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/kv"
)

func TestRotationRenewsOnlyWithTTL(t *testing.T) {
	t.Parallel()
	_, addr := serveNode(t, t.TempDir())
	run := matching(t, "SETT_ENDPOINTS="+addr, "SETT_TIMEOUT=1m")
	run("settings set undo-window 2d", exitDone, "") // it waits for the feature level
	run("policy put a --allow a/=read", exitDone, "")
	run("policy put b --allow b/=read", exitDone, "")
	cl, err := client.New(client.Config{Endpoints: []string{addr}, Timeout: time.Minute})
	must(t, err)
	defer cl.Close()
	for _, old := range []kv.Token{
		{Name: "plain", Policy: "a"},
		{Name: "two", Policy: "a", MorePolicies: "b"},
		{Name: "user", User: true, Password: string(etcdUser("user").Password)},
	} {
		old.Hash, old.ExpiresAt = kv.RandomHash(), time.Now().Add(-time.Hour)
		must(t, cl.ChangeAccess(t.Context(), kv.AccessChange{SetToken: &old}))
		rotate := func(flags, says string) time.Time {
			run("token rotate "+old.Name+flags, exitDone, says)
			state, err := cl.AccessState(t.Context())
			must(t, err)
			got, _ := tokenNamed(state.Tokens, old.Name)
			end := got.ExpiresAt
			got.Hash, got.ExpiresAt = old.Hash, old.ExpiresAt
			got.Since = 0
			if got != old {
				t.Errorf("the rotation has changed %+v to %+v", old, got)
			}
			return end
		}
		run("token rotate "+old.Name, exitOther, "has expired; give --ttl")
		renewed, kept := rotate(" --ttl 720h", `expires at \d`), rotate("", `keeps the expiry \d`)
		never := rotate(" --ttl forever", "never expires")
		if time.Until(renewed).Round(time.Hour) != 720*time.Hour || !kept.Equal(renewed) || !never.IsZero() {
			t.Errorf("%s: renewed until %v, kept %v, and for ever is %v", old.Name, renewed, kept, never)
		}
	}
	run("token rotate plain --ttl=", exitUsage, "empty")
	run("token rotate plain --ttl 0", exitUsage, "more than 0")
}

func wantModes(t *testing.T, modes map[string]os.FileMode) {
	t.Helper()
	for name, want := range modes {
		info, err := os.Stat(name)
		must(t, err)
		if got := info.Mode().Perm(); got != want && runtime.GOOS != "windows" {
			t.Errorf("%s has the mode %v, want %v", name, got, want)
		}
	}
}

func TestCertKeepsItsHostsAndSaysWhatItMade(t *testing.T) {
	t.Chdir(t.TempDir())
	run := matching(t)
	run("cert c n1 192.0.2.1", exitDone, `made a new CA .* until \d.*\n.*server.pem.* until \d`)
	first := certs.Read("c", "server")
	run("cert c", exitDone, "kept the CA")
	renewed := certs.Read("c", "server")
	if renewed.Equal(first) {
		t.Error("the certificate is the old one")
	}
	for _, host := range []string{"n1", "192.0.2.1", "localhost", "127.0.0.1", "::1"} {
		must(t, renewed.VerifyHostname(host))
	}
	wantModes(t, map[string]os.FileMode{
		"c/ca.pem": 0o644, "c/server.pem": 0o644, "c/ca-key.pem": 0o600, "c/server-key.pem": 0o600,
	})
	run("cert c n2", exitUsage, "lose the hosts n1, 192.0.2.1;")
	run("cert c n1 192.0.2.1 n2", exitDone, "is for n1, n2")
	run("cert c n2 --force", exitDone, "is for n2, localhost")
	run("cert renew", exitUsage, "no command renew")
	run("cert ./renew", exitDone, "made a new CA")
	run("cert renew", exitDone, "kept the CA")
	machine, err := os.Hostname()
	must(t, err)
	must(t, certs.Read("renew", "server").VerifyHostname(machine))
}

func TestBackupKeyOpensBackupsAndIsNeverReplaced(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	public := o.run("secret backup-key DIR/k", exitDone, `^(age1\w+)\nsett: wrote`)[1]
	wantModes(t, map[string]os.FileMode{o.dir + "/k": 0o600, o.dir + "/k.pub": 0o644})
	o.do("put a 1", "backup DIR/b --key-file DIR/k.pub")
	o.spares("k", "secret backup-key DIR/k", exitDone, public+"\nsett: kept")
	o.run("snapshot verify DIR/b", exitOther, "encrypted")
	o.do("snapshot verify DIR/b --key-file DIR/k")

	o.spares("b", "secret backup-key DIR/b", exitOther, "")
	o.spares("k.pub", "secret backup-key DIR/k.pub", exitOther, "only public keys")
	must(t, os.Remove(o.dir+"/k"))
	o.spares("k.pub", "secret backup-key DIR/k", exitOther, "without its private key")
	o.do("secret backup-key DIR/other")
	must(t, os.Rename(o.dir+"/other", o.dir+"/k"))
	o.spares("k.pub", "secret backup-key DIR/k", exitOther, "does not belong")
	o.run("secret backup-key -", exitUsage, "local file")
}
