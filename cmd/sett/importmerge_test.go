package main

import (
	"strings"
	"testing"

	"github.com/settkv/sett/test/long"
)

func TestImportMergesTheIncrementOfARestoredBackup(t *testing.T) {
	t.Parallel()
	lost, home := newOperator(t, t.TempDir()), newOperator(t, t.TempDir())
	home.dir = lost.dir
	lost.do("put changed old", "put deleted old", "put both old", "put gone old", "backup DIR/full")
	home.run("restore DIR/full", exitDone, "restored 4 keys")
	lost.do("put changed new", "del deleted", "put both new", "put gone new", "put added new",
		"backup --since DIR/full DIR/last")
	home.do("put both own", "del gone")
	const conflicts = `(?s)conflict  both\nconflict  gone\n.*`
	home.run("import DIR/last", exitPrecondition, conflicts+"added 1, changed 1 and deleted 1 keys; 2 keys in conflict")
	home.run("import DIR/last", exitPrecondition, conflicts+"added 0, changed 0 and deleted 0 keys; 2 keys")
	home.run("ls", exitDone, "^added\nboth\nchanged\n$")
	home.run("get both", exitDone, "^own")
	home.run("get changed", exitDone, "^new")
}

func TestImportOfATargetDeletesNoKey(t *testing.T) {
	long.Test(t)
	t.Parallel()
	from, to := newSavingOperator(t, t.TempDir()), newOperator(t, t.TempDir())
	from.do("put shared theirs", "del shared", "put other theirs")
	to.dir = from.copyOfTarget(4)
	to.do("put shared own")
	to.run("import DIR", exitDone, "added 1, changed 0 and deleted 0")
}

func TestRestoreSaysWhatItsSourceLacks(t *testing.T) {
	long.Test(t)
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("put a/1 v", "put b/1 v", "export --prefix a/ DIR/export", "export --format badger --prefix a/ DIR/badger")
	const key = `{"key":"a/1","value":"v"}` + "\n"
	for name, content := range map[string]string{
		"stream": key + `{"end":true,"count":1}`, "deletes": `{"delete":"a/1"}`,
		"leased": key + `{"key":"b/1","value":"v","create_revision":2,"mod_revision":2,"lease":"0000000000000007"}`,
		"long":   `{"key":"` + strings.Repeat("k", 5000) + `","value":"v"}`,
	} {
		writeBackupFile(t, o.dir, name, []byte(content))
	}
	o.run("restore DIR/export", exitOther, `only the keys with the prefix "a/"`)
	o.run("restore DIR/deletes", exitOther, "it has no keys")
	o.run("restore --dry-run DIR/badger", exitDone, "has only a prefix")
	o.run("restore --dry-run DIR/stream", exitDone, "may have only some keys")
	o.run("restore --dry-run DIR/leased", exitDone, "1 keys of the input count as absent")
	o.run("node restore --data-dir DIR/node DIR/long", exitOther, "4096")
	o.run("node restore --data-dir DIR/node DIR/export --prefix /a --force", exitNotFound, "no key with the prefix")
}
