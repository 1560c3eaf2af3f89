package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestScriptsChangeContextsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run, secret := matching(t, "XDG_CONFIG_HOME="+dir, "SETT_TIMEOUT=1m"), filepath.Join(dir, "secret")
	run("secret new --file "+secret, exitDone, "wrote a new")
	_, addr := serveNode(t, dir, "--cluster-secret-file", secret)
	run("context set c --endpoints "+addr, exitDone, "sett context use c")
	run("context current", exitNotFound, "")
	run("auth enable --store --endpoints "+addr, exitUsage, "needs a context")
	run("context set c --use", exitDone, "current context is c")
	admin := run("auth enable", exitDone, "not stored")
	run("whoami", exitOther, "needs a valid token")
	run("auth enable --use-token --store --token "+admin, exitDone, "stored the token")
	run("token create other --policy admin", exitDone, "")
	run("auth recover --store --cluster-secret-file "+secret, exitDone, "stored the token")

	// A rotation updates only the context's own token, and no file of the user.
	admin = run("token rotate admin", exitDone, "stored the token")
	run("token rotate other", exitDone, `^\S+\n$`)
	run("whoami -o raw", exitDone, "^admin\n")
	for name, follows := range map[string]bool{"sett/token": true, "token": false} {
		file := filepath.Join(dir, name)
		must(t, os.WriteFile(file, []byte(admin), 0o600))
		run("context set c --token-file "+file, exitDone, "")
		admin = run("token rotate admin", exitDone, "stored the token|has the revoked token")
		if text, _ := os.ReadFile(file); (string(text) == admin+"\n") != follows {
			t.Errorf("%s has %q after the rotation to %s", name, text, admin)
		}
	}
}
