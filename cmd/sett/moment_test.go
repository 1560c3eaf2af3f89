package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestRestoreFromATarget(t *testing.T) {
	t.Parallel()
	target := t.TempDir()
	o := newSavingOperator(t, target)
	run, await := o.run, o.await
	await("snapshot list TARGET", "any moment")
	for _, put := range []string{"a/1 old", "a/2 old --ttl 1h", "b old"} {
		run("put "+put, exitDone, "")
	}
	restore := "restore TARGET --at " + await("snapshot verify TARGET", `sett: (\S+) is revision 4`)[1]
	for _, line := range []string{"put a/1 new", "del a/2", "put a/3 new", "del b"} {
		run(line, exitDone, "")
	}
	await("snapshot verify TARGET", "up to revision 8")

	run(restore+" --dry-run", exitDone, "^change +a/1\nadd +a/2\ndelete +a/3\nadd +b\n")
	run(restore+" --dry-run --missing-only --list -o json", exitDone, `(?s)^{\s*"action": ?"add",\s*"key": ?"a/2".*"added": ?2`)
	run(restore+" --missing-only --prefix a/", exitDone, "added 1, changed 0 and deleted 0 keys")
	run("ls -o json", exitDone, `^.*"a/1".*"new".*\n.*"a/2".*"old".*"expires_at".*\n.*"a/3".*\n$`)
	run("restore TARGET --at 1h", exitOther, "do not reach back that far")
	run("restore TARGET --at 2999-01-01", exitUsage, "in the future")
	run("restore TARGET --from-cluster other", exitOther, "no cluster's id begins")
	run(restore+" --prefix a/ --prefix b --dry-run", exitUsage, "given twice")
	run("restore "+t.TempDir()+" --at now", exitUsage, "need one TARGET")

	run(restore, exitDone, "restored 3 keys")
	await("snapshot list TARGET", "after a gap")
	run(restore+" --dry-run", exitDone, "would add 0, change 0 and delete 0 keys")

	writeBackupFile(t, target, "sett-staging-20200101T000000Z.backup", backupOf(t, "staging", 0, 5, true))
	run("restore TARGET --at 1h", exitOther, "choose one of the target's clusters")

	check.Must(t, os.Rename(target, filepath.Join(t.TempDir(), "away")))
	run("put b unsaved", exitDone, "")
	await("status", "n1 has saved no changes")
}

// The files of testdata/target must restore in every later version.
func TestGoldenTarget(t *testing.T) {
	t.Parallel()
	const target, admin = "testdata/target", "sett_Do6R3B29mHiJ9iMz9nbXsJXlKa2oQVoEMlBRA5C6Aj8"
	dir := filepath.Join(t.TempDir(), "data")
	r := runNoted(t, "", nil, "node", "restore", "--data-dir", dir, "--id", "n1", target, "--at", "2026-12-29T12:56:04.148Z")
	if r.code != exitDone || !strings.Contains(r.stderr, "2 tokens, 2 policies and 1 quotas") {
		t.Fatalf("%+v", r)
	}
	_, addr := serveNode(t, filepath.Dir(dir), "--id", "n1")
	env := []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}
	for line, want := range map[string]string{"get k": "second", "get early": "full", "quota list": "/registry/pods/shop/", "settings get history-retention": "3h"} {
		if r := runNoted(t, "", env, append(strings.Fields(line), "--token", admin)...); !strings.Contains(r.out, want) {
			t.Errorf("%s: %+v, want %s", line, r, want)
		}
	}
	if r := runNoted(t, "", env, "get", "k"); r.code == exitDone {
		t.Errorf("without a token: %+v", r)
	}
}
