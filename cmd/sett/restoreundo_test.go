package main

import (
	"strings"
	"testing"

	"github.com/settkv/sett/test/long"
)

func TestWrongRestoreIsTakenBack(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("put config old", "backup DIR/early", "put config new", "put order 1", "put mistake 1", "del mistake")
	o.run("restore DIR/early", exitDone, "at revision 7\n")
	o.do("put later 1")
	o.run("status", exitDone, "kept for the undo of a restore")
	o.run("changes", exitDone, "(?s)7 .*restore.*6 .*deleted mistake")
	o.run("settings set undo-window=2h", exitOther, "would erase")
	o.do("settings set undo-window=2h --force")
	o.run("undo 7 --yes --author somebody", exitOther, "leave the author out")
	o.run("undo 7 --yes --prefix typo", exitNotFound, "no change matches")
	o.run("undo 7 --yes --prefix config", exitPrecondition, "only a part of revision 7")
	o.run("undo 7 --yes", exitDone, "1 key returned, 1 key reverted")
	o.run("undo 6 --yes", exitDone, "1 key returned")
	o.run("ls", exitDone, "^config\nlater\nmistake\norder\n$")
	o.run("get config", exitDone, "^new$")
}

func TestReplacedDataEnds(t *testing.T) {
	long.Test(t)
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("backup DIR/empty")
	const shorten = "settings set history-retention=1s undo-window=1s --force"
	for _, end := range []string{"compact now", "compact REV", shorten} {
		o.do("put secret 1")
		rev := o.run("restore --force DIR/empty", exitDone, `at revision (\d+)`)[1]
		o.run("undo --dry-run "+rev, exitDone, "return +secret")
		o.do(strings.ReplaceAll(end, "REV", rev))
		o.await("undo --dry-run "+rev, "does not reach back")
	}
}

func TestRepeatedRestoresStayWithinTheBudget(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("backup DIR/empty", "settings set undo-window=1h undo-window-bytes=1MiB")
	var revs []string
	for range 3 {
		o.do("put catalog " + strings.Repeat("v", 600<<10))
		revs = append(revs, o.run("restore --force DIR/empty", exitDone, `at revision (\d+)`)[1])
	}
	o.await("undo --dry-run "+revs[0], "does not reach back")
	o.run("undo --yes "+revs[2], exitDone, "1 key returned")
}

func TestInterruptedUndoKeepsTheReplacedData(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("backup DIR/empty", "settings set max-request-bytes=1MiB max-value-bytes=512KiB")
	for _, key := range []string{"a", "b", "c"} {
		o.do("put shop/" + key + " " + strings.Repeat("v", 400<<10))
	}
	o.do("restore --force DIR/empty", "quota set shop/ --keys 2")
	o.run("undo 5 --yes", exitOutcomeUnknown, "2 keys were undone")
	o.run("compact now", exitPrecondition, "pins keep")
	o.run("compact 6", exitPrecondition, "pins keep")
	o.do("quota delete shop/")
	o.run("undo 5 --yes", exitDone, "1 key returned")
}

func TestRestoreOfARevisionPassesOverACorruptLaterBackup(t *testing.T) {
	long.Test(t)
	t.Parallel()
	o := newSavingOperator(t, t.TempDir())
	o.do("put k 2")
	o.dir = o.copyOfTarget(2)
	cluster := o.run("snapshot list DIR", exitDone, `sett-(\S+)-\w+\.backup`)[1]
	writeBackupFile(t, o.dir, "sett-"+cluster+"-29990101T000000Z.backup", nil)
	o.run("restore DIR --revision 2", exitDone, "restored 1 keys")
	o.run("restore DIR --revision 9", exitOther, "29990101T000000Z")
}

func TestRetentionDoesNotShortenTheUndoWindowUnasked(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("settings set history-retention=2d")
	o.run("settings set history-retention=24h", exitDone, "undo-window +24h")
	o.run("settings set history-retention=1h", exitOther, "set undo-window too")
	o.run("settings get", exitDone, "history-retention +24h")
	o.run("settings set history-retention=1h undo-window=24h", exitDone, "undo-window +24h")
}
