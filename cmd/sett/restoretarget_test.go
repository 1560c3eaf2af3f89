package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// operator runs command lines against a node of its own. DIR and TARGET in a line stand for dir.
type operator struct {
	t   *testing.T
	dir string
	env []string
}

func newOperator(t *testing.T, dir string, flags ...string) operator {
	_, addr := serveNode(t, t.TempDir(), append(flags, "--id", "n1")...)
	return operator{t, dir, []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}}
}

// newSavingOperator returns once the node has made a full backup in dir.
func newSavingOperator(t *testing.T, dir string, flags ...string) operator {
	before, _ := filepath.Glob(filepath.Join(dir, "sett-*"))
	o := newOperator(t, dir, append(flags, "--backup-target", dir, "--backup-changes-interval", "250ms")...)
	o.await("snapshot list DIR", fmt.Sprintf("(?s)(backup +full.*){%d}", len(before)+1))
	return o
}

func (o operator) args(line string) []string {
	return strings.Fields(strings.NewReplacer("DIR", o.dir, "TARGET", o.dir).Replace(line))
}

func (o operator) try(line, pattern string) (code int, found []string, err error) {
	r := runNoted(o.t, "", o.env, o.args(line)...)
	found = regexp.MustCompile(pattern).FindStringSubmatch(r.out + r.stderr)
	if found == nil {
		err = fmt.Errorf("%s: %+v, want %s", line, r, pattern)
	}
	return r.code, found, err
}

// run checks the exit code of a line, and returns the matches of a pattern in its output and its messages.
func (o operator) run(line string, want int, pattern string) []string {
	o.t.Helper()
	code, found, err := o.try(line, pattern)
	if err != nil || code != want {
		o.t.Fatalf("%s: exit code %d, want %d: %v", line, code, want, err)
	}
	return found
}

func (o operator) do(lines ...string) {
	o.t.Helper()
	for _, line := range lines {
		o.run(line, exitDone, "")
	}
}

// await repeats a line until it prints a pattern.
func (o operator) await(line, pattern string) (found []string) {
	o.t.Helper()
	ctx, cancel := context.WithTimeout(o.t.Context(), time.Minute)
	defer cancel()
	check.Must(o.t, blackbox.Await(ctx, line, func(context.Context) (err error) {
		_, found, err = o.try(line, pattern)
		return err
	}))
	return found
}

// copyOfTarget waits until the target has a revision, and returns a copy that stays there.
func (o operator) copyOfTarget(rev int) string {
	o.await("snapshot verify DIR", fmt.Sprintf("up to revision %d,", rev))
	dir := o.t.TempDir()
	check.Must(o.t, filepath.WalkDir(o.dir, func(path string, d os.DirEntry, err error) error {
		to := filepath.Join(dir, strings.TrimPrefix(path, o.dir))
		switch {
		case err != nil || strings.HasPrefix(d.Name(), "."): // the node may be writing a file
			return err
		case d.IsDir():
			return os.MkdirAll(to, 0o700)
		}
		return os.Link(path, to)
	}))
	return dir
}

func TestMomentBeyondTheTargetIsRejected(t *testing.T) {
	t.Parallel()
	o := newSavingOperator(t, t.TempDir())
	o.do("put k old")
	restore := "restore " + o.copyOfTarget(2)
	o.run(restore+" --at now --dry-run", exitDone, "would add 0, change 0")
	o.do("put k newer")
	o.await("snapshot verify DIR", "up to revision 3,")
	o.do("put k new")
	at := " --at " + o.await("snapshot verify DIR", `sett: (\S+) is revision 4`)[1]
	for _, mode := range []string{"", " --prefix k", " --missing-only", " --dry-run"} {
		o.run(restore+at+mode, exitOther, "has not reached.*had revision 4.*undo --since \\S+ --dry-run.*--revision 2")
	}
	o.do("put other 1")
	o.await("snapshot verify DIR", "up to revision 5,")
	o.do("put other 2", "compact 6")
	o.run(restore+at, exitOther, "has not reached.*history can't tell")
	o.run("get k", exitDone, "^new$")
	o.run("restore DIR --dry-run"+at, exitDone, "change 0")
	o.run(restore, exitOther, "not lost")
	o.run(restore+" --prefix k", exitOther, "later changes, which the target lacks: revisions 3 to ")
	o.do(restore+" --missing-only", restore+" --revision 2")
}

func TestRestoreOfARevision(t *testing.T) {
	t.Parallel()
	o := newSavingOperator(t, t.TempDir())
	o.do("put k 2", "put k 3", "put k 4", "put k 5")
	o.dir = o.copyOfTarget(5)
	for _, rev := range []string{"3", "5", "2", "4"} {
		o.run("restore DIR --prefix k --revision "+rev, exitDone, "is revision "+rev)
		o.run("get k", exitDone, "^"+rev+"$")
	}
	o.run("snapshot verify DIR --revision 1", exitDone, "0 entries up to revision 1,")
	o.run("restore DIR --revision 6", exitOther, "ends with revision 5")
	o.run("restore DIR --revision 0", exitUsage, "want a revision")
	o.run("restore DIR --revision 3 --at now", exitUsage, "can't be combined")
	o.run("restore DIR --at 3", exitUsage, "use --revision 3")

	full := o.run("snapshot list DIR", exitDone, `sett-(\S+)-\w+\.backup`)
	o.run("restore --dry-run DIR/"+full[0], exitDone, "changes beside it reach revision 5")
	o.run("restore --revision 1 DIR/"+full[0], exitUsage, "need one TARGET")
	writeBackupFile(t, o.dir, "sett-"+full[1]+"-29990101T000000Z.backup", backupOf(t, full[1], 0, 9, true))
	o.run("restore DIR --revision 7", exitOther, "up to 5, or from 9 on")
	check.Must(t, os.Remove(filepath.Join(o.dir, full[0])))
	o.run("restore DIR --revision 3", exitOther, "do not reach back")
}

func TestRestoreChoosesAClusterOnlyIfThatIsPlain(t *testing.T) {
	long.Test(t)
	t.Parallel()
	lost := newSavingOperator(t, t.TempDir())
	lost.do("put a 1", "put a 2", "put b 1", "put c 1", "del c")
	o := newSavingOperator(t, lost.copyOfTarget(6))
	o.run("snapshot verify DIR", exitDone, "up to revision 6,")
	o.run("restore DIR --dry-run", exitDone, "would add 2,")

	for range 7 {
		o.do("incr stray")
	}
	o.await("snapshot list DIR", "to 8")
	o.do("backup --now")
	o.run("restore DIR --at now", exitOther, "choose one")
	o.run("restore DIR --with-setup --dry-run", exitDone, "would add 2, change 0 and delete 1")
	o.run("restore DIR", exitOther, `choose one.*\(revision \d+, saved from [^)]* 2 keys\)`)
	o.run("restore DIR", exitOther, `\(the running cluster, [^)]* 1 keys\)`)

	id := lost.run("snapshot list DIR", exitDone, `sett-(\S{8})`)[1]
	o.run("restore DIR --from-cluster "+id, exitDone, "restored 2 keys")
	o.do("put later 1")
	o.await("restore DIR --dry-run", "would add 0, change 0 and delete 0")
	o.run("restore DIR --with-setup", exitOther, "restored already.*--from-cluster "+id)
	o.run("restore DIR --revision 8", exitOther, "choose one")
	o.run("snapshot verify DIR", exitOther, "choose one")
	o.run("restore DIR --with-setup --at now", exitOther, "has replaced.*--keys-only")
	o.do("changes DIR --limit 1")
	o.run("changes DIR", exitOther, "incomplete.*a restore")
	newOperator(t, o.dir).run("restore DIR --with-setup", exitOther, "choose one")
}
