package main

import (
	"testing"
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
	home.run("import DIR/last", exitDone, conflicts+"added 1, changed 1 and deleted 1 keys; 2 keys in conflict")
	home.run("import DIR/last", exitPrecondition, conflicts+"added 0, changed 0 and deleted 0 keys; 2 keys")
	home.run("ls", exitDone, "^added\nboth\nchanged\n$")
	home.run("get both", exitDone, "^own")
	home.run("get changed", exitDone, "^new")
}
