package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// onTerminal is like run, but on a terminal at which the user types an answer. It ignores standard output.
func (o operator) onTerminal(line, answer string, want int, pattern string) {
	t := o.t
	t.Helper()
	code, screen := withTerminal(t, answer+"\n", func(terminal *os.File) int {
		return (&app{in: terminal, out: io.Discard, err: terminal, environ: o.env}).run(t.Context(), o.args(line))
	})
	if code != want || !regexp.MustCompile("(?s)"+pattern).Match(screen) {
		t.Fatalf("%s: exit code %d and %s\nwant %d and %s", line, code, screen, want, pattern)
	}
}

// withTerminal calls run with a terminal at which the user types an answer, if any. It returns run's result and output.
func withTerminal(t *testing.T, answer string, run func(*os.File) int) (int, []byte) {
	t.Helper()
	user, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	long.Need(t, "a pseudo-terminal", err, os.ErrNotExist, os.ErrPermission)
	defer user.Close()
	check.Must(t, unix.IoctlSetPointerInt(int(user.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(user.Fd()), unix.TIOCGPTN)
	check.Must(t, err)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check.Must(t, err)
	fmt.Fprint(user, answer)
	done := make(chan int, 1)
	go func() {
		defer terminal.Close()
		done <- run(terminal)
	}()
	screen, _ := io.ReadAll(user) // it ends with an error when the terminal is closed
	return <-done, screen
}

func TestRestoreAsksOnATerminal(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("put a old", "put b old", "backup DIR/own", "put a new", "del b", "put c new")
	writeBackupFile(t, o.dir, "foreign", backupOf(t, "staging", 0, 50, true))
	writeBackupFile(t, o.dir, "corrupt", []byte("text"))
	for args, want := range map[string]string{
		"own":                      "from this cluster: revision 3.*delete  c.*add 1, change 1 and delete 1",
		"own --prefix a":           "add 0, change 1 and delete 0",
		"own --missing-only":       "add 1, change 0 and delete 0",
		"foreign --keep-revisions": "another cluster, staging.*delete 2",
	} {
		o.onTerminal("restore DIR/"+args, "", exitOther, want+".*Go on.*nothing was changed")
	}
	o.onTerminal("restore DIR/corrupt", "y", exitOther, `^[^?]*corrupt: [^?]*$`)
	o.onTerminal("restore DIR/own --dry-run", "n", exitDone, "")
	o.run("ls", exitDone, "^a\nc\n$")
	o.onTerminal("restore DIR/own --missing-only --yes", "n", exitDone, "")
	o.run("ls", exitDone, "^a\nb\nc\n$")
	o.onTerminal("restore DIR/own", "y", exitDone, "stays on disk for 24h.*Go on.*sett undo")
	o.run("ls", exitDone, "^a\nb\n$")
}

func TestWrongRestoreOnATerminalCanBeUndone(t *testing.T) {
	long.Test(t)
	t.Parallel()
	staging := newSavingOperator(t, t.TempDir()).closed()
	staging.do("settings set undo-window 0", "settings set max-value-bytes 1KiB", "quota set shop/ --keys 1",
		"policy put dev --allow-all read", "token create dev --policy dev", "put k staging")
	dir := staging.copyOfTarget(2)

	o := newOperator(t, dir).closed()
	o.do("put shop/1 x", "put shop/2 x")
	o.onTerminal("restore DIR", "y", exitDone, `because it has data.*restored keys: admin\s`)
	o.run("undo --yes "+o.run("changes", exitDone, `\d{10,}`)[0], exitDone, "2 keys returned")
	o.run("restore DIR --with-setup", exitDone, "(?s)not shortened.*hinder.*max-value-bytes, shop/")
	o.run("settings get undo-window", exitDone, "24h")

	open := newOperator(t, dir)
	open.do("put heartbeat 1")
	open.onTerminal("restore DIR", "y", exitOther, "^[^?]*--with-setup[^?]*--keys-only[^?]*$")
	open.onTerminal("restore DIR --with-setup", "y", exitDone, "auth recover.*not shortened.*restored the settings")
	open.env = append(open.env, staging.env[len(staging.env)-1]) // the administrator's token
	open.run(restoreOfLost+" --with-setup", exitOther, "has taken those of a backup already")
}

func TestImportAsksOnlyBeforeItReplacesAKey(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("put a old")
	writeBackupFile(t, o.dir, "adds", []byte(`{"key":"b","value":"new"}`))
	writeBackupFile(t, o.dir, "changes", []byte(`{"key":"a","value":"new"}`))
	fromEtcd := "import --replace --from-etcd-snapshot " + etcdFile(t, "/a", 40)
	o.onTerminal("import DIR/adds", "n", exitDone, `^[^?]*$`)
	o.onTerminal("import DIR/changes", "n", exitOther, "change  a.*Go on.*nothing was changed")
	o.onTerminal(fromEtcd, "n", exitOther, "from etcd: revision 40.*delete 2.*Go on.*nothing was changed")
	o.run("get a", exitDone, "^old")
	o.onTerminal("import DIR/changes", "y", exitDone, "Go on")
	o.run("get a", exitDone, "^new")
	o.onTerminal(fromEtcd, "y", exitDone, "Go on.*sett undo")
	o.run("ls", exitDone, "^/a\n$")
}
