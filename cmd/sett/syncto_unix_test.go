//go:build unix

package main

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

func (r *syncRig) differs(want tree) error {
	got, err := readTree(r.to)
	if err == nil && !maps.Equal(got, want) {
		err = fmt.Errorf("the files are %.2000s, want %.2000s", fmt.Sprintf("%q", got), fmt.Sprintf("%q", want))
	}
	return err
}

func (r *syncRig) hasFiles(want tree) {
	r.t.Helper()
	check.Must(r.t, r.differs(want))
}

func (r *syncRig) awaitFiles(want tree) {
	r.t.Helper()
	awaitWithinAMinute(r.t.(*testing.T), "the files", func(context.Context) error { return r.differs(want) })
}

// watch starts a process that keeps the target equal to p/.
func (r *syncRig) watch(flags string, more ...string) *procs.Process {
	cmd := program(r.t.(*testing.T), r.args(pullLine+" --watch "+flags, more...)...)
	cmd.Env, cmd.Dir = append(cmd.Env, r.env...), filepath.Dir(r.to)
	return procs.Spawn(r.t, cmd)
}

// beside returns the path of a file in the target's parent, where the command of watch runs.
func (r *syncRig) beside(name string) string { return filepath.Join(r.to, "..", name) }

func (r *syncRig) versions() []string {
	found, err := filepath.Glob(r.beside(".conf.sett/rev-*"))
	check.Must(r.t, err)
	return found
}

// commandRuns returns the lines that commands have printed with the word "ran".
func commandRuns(p *procs.Process) string {
	return strings.Join(regexp.MustCompile(`(?m)^ran .*`).FindAllString(p.Output(), -1), ",")
}

func TestSyncRunsTheCommandOnceForEachStep(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	p := r.watch("--exec", `echo ran $SETT_EVENT_REVISION $(find conf/ -type f | sort | xargs cat); test ! -e conf/bad`)
	awaitPrinted(t, p, `no key has the prefix "p/"`)
	var want []string
	step := func(keys tree, content string) {
		want = append(want, strings.TrimSpace(fmt.Sprint("ran ", r.set(keys), " ", content)))
		awaitPrinted(t, p, want[len(want)-1]+"\n")
	}
	step(tree{"a": "1", "b/c": "2", "d": "3"}, "123")
	step(tree{"a": "-", "a/file": "4", "b/c": "-", "b": "5"}, "453")
	awaitPrinted(t, p, fmt.Sprint("nothing to do: ", r.to, " has 3 files of revision ", r.set(tree{"d": "3"})))
	step(tree{"bad": "x"}, "45x3")
	awaitPrinted(t, p, fmt.Sprintf("warning: the command failed at revision %d: exit status 1", r.revision()))
	step(tree{"bad": "-"}, "453")
	step(tree{"a/file": "-", "b": "-", "d": "-"}, "")
	r.hasFiles(tree{})
	must(t, p.Stop())
	if got := commandRuns(p); got != strings.Join(want, ",") {
		t.Errorf("the command has printed %q, want %q", got, want)
	}
	if left := r.versions(); len(left) != 2 {
		t.Errorf("the versions are %q, want the present and the previous one", left)
	}
}

func TestSyncWaitsForTheCommandAndThenTakesTheNewestRevision(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.set(tree{"a": "0"})
	p := r.watch("--exec", `echo began; until test -e go; do sleep 0.01; done; echo ran $(cat conf/a)`)
	awaitPrinted(t, p, "began")
	for i := range 20 {
		r.set(tree{"a": fmt.Sprint(i + 1)})
	}
	must(t, os.WriteFile(r.beside("go"), nil, 0o600))
	awaitPrinted(t, p, "ran 20")
	if got := commandRuns(p); !strings.HasPrefix(got, "ran 0,") {
		t.Errorf("the directory has changed while the command ran: %s", got)
	}
}

func TestSyncRepeatsOnlyACommandThatHasNotSucceeded(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.set(tree{"a": "1"})
	r.run(pullLine, exitOther, "the command failed.*exit status 7", "--exec", "exit 7")
	r.hasFiles(tree{"a": "1"})
	if err := r.watch("--exec", "kill -9 $PPID").Wait(); err == nil {
		t.Fatal("the command has not killed the sync")
	}
	r.run(pullLine, exitDone, "^nothing to do.*\nran\n$", "--exec", "echo ran")
	r.run(pullLine, exitDone, "^nothing to do.*\n$", "--exec", "echo ran")
	r.set(tree{"a": "2"})
	r.run(pullLine, exitDone, "has 1 file") // by hand, while the service is stopped
	r.run(pullLine, exitDone, "^nothing to do.*\nran\n$", "--exec", "echo ran")
}

func TestSyncRefusesKeysByName(t *testing.T) {
	t.Parallel()
	r, good := newSyncRig(t), tree{"a": "1", "dir/b": "2"}
	r.set(good)
	r.run(pullLine, exitDone, "")
	for _, name := range []string{
		"../out", "../../../out", "dir/../../out", "dir/../c", "..", ".", "./c", "/abs", "dir//b", "dir/", "", "nul\x00",
		"\xff", "a/below", "a/far/below", "dir", strings.Repeat("n", 256),
	} {
		r.set(tree{name: "x", "new": "3"})
		r.run(pullLine, exitOther, regexp.QuoteMeta(strconv.Quote("p/"+name)))
		r.hasFiles(good)
		r.set(tree{name: "-"})
	}
	all, err := readTree(r.beside(""))
	if err != nil || slices.Contains(slices.Collect(maps.Values(all)), "x") || len(r.versions()) != 1 {
		t.Errorf("a refused step has left files: %q, %v", all, err)
	}

	r.set(tree{"../out": "x"})
	p := r.watch("")
	awaitPrinted(t, p, `the key "p/../out" is refused`)
	r.hasFiles(good)
	r.set(tree{"../out": "-"})
	r.awaitFiles(tree{"a": "1", "dir/b": "2", "new": "3"})
}

func TestSyncTakesOnlyANewOrEmptyDirectory(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.set(tree{"a": "1"})
	writeTree(t, r.beside(""), tree{"full/.hidden": "mine", "file": "mine"})
	check.Must(t, os.Mkdir(r.to, 0o755), os.Symlink("conf", r.beside("link")), os.Symlink("none", r.beside("broken")))
	before := check.Files(t, r.beside("full"))
	for _, name := range []string{"full", "file", "link", "broken"} {
		r.run("sync --prefix p/ --to "+r.beside(name), exitOther, name+`(" exists|: no)`)
	}
	if !maps.Equal(before, check.Files(t, r.beside("full"))) {
		t.Error("the refused directory has changed")
	}
	r.run(pullLine+"/", exitDone, "has 1 file of revision")
	r.hasFiles(tree{"a": "1"})
	r.run("sync --prefix typo/ --to TO", exitNotFound, "--allow-empty")
	r.hasFiles(tree{"a": "1"})
	r.run("sync --prefix typo/ --to TO --allow-empty", exitDone, "has 0 files")
	r.hasFiles(tree{})
	r.to = r.beside("new/parents/conf")
	r.run(pullLine, exitDone, "")
	r.hasFiles(tree{"a": "1"})
}

func TestSyncNeverDeletesAFileThatItHasNotWritten(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.set(tree{"dir/a": "1"})
	r.run(pullLine, exitDone, "")
	first, err := filepath.EvalSymlinks(r.to)
	must(t, err)
	writeTree(t, r.to, tree{"dir/mine": "mine"})
	r.set(tree{"dir/a": "2", "dir/mine": "theirs"})
	r.run(pullLine, exitOther, `has not written ".*/conf/dir/mine"`)
	p := r.watch("")
	awaitPrinted(t, p, "has not written")
	r.hasFiles(tree{"dir/a": "1", "dir/mine": "mine"})
	must(t, os.Rename(r.to+"/dir/mine", r.beside("mine")))
	r.awaitFiles(tree{"dir/a": "2", "dir/mine": "theirs"}) // without a new revision

	// A program that has entered the previous version writes there.
	writeTree(t, r.beside("outside"), tree{"a": "mine"})
	check.Must(t, os.Rename(first+"/dir", first+"/moved"), os.Symlink(r.beside("outside"), first+"/dir"))
	r.set(tree{"dir/a": "3", "dir/mine": "-"})
	r.awaitFiles(tree{"dir/a": "3"})
	for _, path := range []string{first + "/moved/a", first + "/dir/a"} {
		_, err := os.Stat(path)
		must(t, err)
	}
}

func TestSyncRepairsItsFiles(t *testing.T) {
	t.Parallel()
	r, want := newSyncRig(t), tree{"a": "1", "dir/b": "2"}
	r.set(want)
	r.run(pullLine, exitDone, "")
	for _, damage := range []func() error{
		func() error { return os.WriteFile(r.to+"/a", []byte("x"), 0o600) },
		func() error { return os.Chmod(r.to+"/a", 0o644) },
		func() error { return os.RemoveAll(r.to + "/dir") },
		func() error { return os.Remove(r.to) },
		func() error { return os.RemoveAll(r.beside(".conf.sett")) },
	} {
		must(t, damage())
		r.run(pullLine+" -o json", exitDone, `^{"files":2,"changed":true,"revision":\d+}`)
		r.hasFiles(want)
	}
}

func TestSyncedFilesArePrivateByDefault(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.set(tree{"dir/a": "1"})
	for _, c := range []struct {
		flag      string
		file, dir fs.FileMode
	}{{"", 0o600, 0o700}, {" --mode 644", 0o644, 0o755}, {" --mode 0660", 0o660, 0o750}, {"", 0o600, 0o700}} {
		r.run(pullLine+c.flag, exitDone, "")
		for path, want := range map[string]fs.FileMode{
			"/dir/a": c.file, "/dir": c.dir, "/.": c.dir, "/..": c.dir, "/../..": c.dir,
		} {
			if info, err := os.Stat(r.to + path); err != nil || info.Mode().Perm() != want {
				t.Errorf("with %q, %s is %v (%v), want %v", c.flag, path, info, err, want)
			}
		}
	}
}

func TestSyncOpensNoPreparedDirectoryToMoreUsers(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.set(tree{"a": "1"})
	check.Must(t, os.Mkdir(r.to, 0o700), os.Chmod(r.to, 0o750))
	r.run(pullLine+" --mode 0644", exitOther, "more users")
	r.hasFiles(tree{})
	r.run(pullLine+" --mode 0640", exitDone, "has 1 file")
}

func TestSyncTakesNoDirectoryFromItsOwner(t *testing.T) {
	t.Parallel()
	const nobody = 65534
	r := newSyncRig(t)
	r.set(tree{"a": "1"})
	check.Must(t, os.Mkdir(r.to, 0o700), os.Chmod(r.to, 0o750))
	long.Need(t, "root", os.Chown(r.to, nobody, -1), fs.ErrPermission, syscall.EINVAL)
	r.run(pullLine, exitOther, "belongs to the user 65534")
	check.Must(t, os.Chown(r.to, os.Geteuid(), nobody))
	r.run(pullLine+" --mode 0640", exitOther, "more users")
	parent := r.beside("")
	check.Must(t, os.Chown(parent, -1, nobody-1), os.Chmod(parent, 0o755|fs.ModeSetgid))
	r.run(pullLine+" --mode 0640", exitOther, "more users")
	check.Must(t, os.Chmod(r.to, 0o755))
	r.run(pullLine+" --mode 0644", exitDone, "has 1 file")
	check.Must(t, os.Chown(r.beside(".conf.sett"), nobody, -1))
	r.set(tree{"a": "2"})
	r.run(pullLine, exitOther, "belongs to the user 65534")
	r.hasFiles(tree{"a": "1"})
}

func TestSyncEndsIfItsVersionsAreDeleted(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.set(tree{"a": "1"})
	p := r.watch("")
	awaitPrinted(t, p, "has 1 file")
	check.Must(t, os.Remove(r.to), os.RemoveAll(r.beside(".conf.sett")))
	r.run(pullLine, exitDone, "has 1 file") // it gets a lock of its own
	r.set(tree{"a": "2"})
	awaitPrinted(t, p, "start sett sync again")
	if err := p.Wait(); err == nil {
		t.Error("the watch has ended with the exit code 0")
	}
	r.hasFiles(tree{"a": "1"})
}

func TestTwoSyncsDoNotShareADirectory(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.set(tree{"a": "1"})
	p := r.watch("")
	r.awaitFiles(tree{"a": "1"})
	must(t, os.Symlink(".", r.beside("alias")))
	r.run(pullLine, exitOther, "another sett sync writes to")
	r.run("sync --prefix q/ --watch --to "+r.beside("alias/conf"), exitOther, "another sett sync writes to")
	p.Kill()
	r.run(pullLine, exitDone, "")
}

func TestSyncOutlastsOutagesCompactionsAndRestores(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	direct, saved := *r, tree{"a": "1", "b": "1"}
	direct.run("put other 1", exitDone, "")
	direct.run("backup "+r.beside("without"), exitDone, "")
	r.set(saved)
	direct.run("backup "+r.beside("with"), exitDone, "")
	r.run(pullLine, exitDone, "")
	var up atomic.Bool
	proxy := r.through(func(*http.Request) bool { return up.Load() })
	r.env = []string{"SETT_TIMEOUT=2s"}
	r.run(pullLine, exitUnavailable, "")
	p := r.watch("--exec", "echo ran $(cat conf/*)")
	awaitPrinted(t, p, "the cluster is unavailable")
	r.hasFiles(saved)
	r.set(tree{"a": "2"})
	up.Store(true)
	awaitPrinted(t, p, "ran 21")

	up.Store(false)
	proxy.CloseClientConnections()
	r.set(tree{"b": "-"})
	r.set(tree{"c": "3", "d": "4"})
	direct.run("compact now", exitDone, "")
	r.hasFiles(tree{"a": "2", "b": "1"})
	up.Store(true)
	awaitPrinted(t, p, "ran 234")

	direct.run("restore --force "+r.beside("with"), exitDone, "")
	awaitPrinted(t, p, "ran 11")
	direct.run("restore --force "+r.beside("without"), exitDone, "")
	awaitPrinted(t, p, "no key has the prefix")
	r.hasFiles(saved)
	if got := commandRuns(p); got != "ran 21,ran 234,ran 11" {
		t.Errorf("the command has printed %q", got)
	}
}

// The sync is stopped again and again while it works. At each stop, a kill would leave the same files.
func TestSyncKilledAtAnyMomentLeavesOneRevision(t *testing.T) {
	t.Parallel()
	const size = 120
	r := newSyncRig(t)
	r.set(manyFiles(size, "0"))
	r.run(pullLine, exitDone, "")
	whole := func() string {
		got, err := readTree(r.to)
		must(t, err)
		value := got["dir0/file0.conf"]
		if !maps.Equal(got, manyFiles(size, value)) {
			t.Fatalf("the files are not those of one revision: %q", got)
		}
		return value
	}
	for round := 1; round <= 12; round++ {
		value, before := fmt.Sprint(round), r.versions()
		r.set(manyFiles(size, value))
		p := r.watch("")
		stops := 0 // since the new version has appeared
		for done := false; !done && stops < round*round/4+1; {
			must(t, p.Signal(syscall.SIGSTOP))
			done = whole() == value
			if slices.ContainsFunc(r.versions(), func(v string) bool { return !slices.Contains(before, v) }) {
				stops++
			}
			must(t, p.Signal(syscall.SIGCONT))
			_ = r.revision() // the sync runs meanwhile
		}
		p.Kill()
		whole()
	}
	r.set(manyFiles(size, "last"))
	r.run(pullLine, exitDone, "")
	if left := r.versions(); whole() != "last" || len(left) != 2 {
		t.Errorf("the versions after the kills are %q", left)
	}
}

func TestSyncOfManyFiles(t *testing.T) {
	long.Test(t)
	t.Parallel()
	r, files := newSyncRig(t), manyFiles(10_000, strings.Repeat("x", 200))
	writeTree(t, r.from, files)
	rev := r.run(pushLine, exitDone, fmt.Sprintf(`added 10000, .* revision (%d)\n`, r.revision()+1))[1]
	r.run(pullLine, exitDone, "")
	r.hasFiles(files)
	r.run("undo --yes "+rev, exitDone, `10000 keys removed. To take this back: sett undo \d+\n`)

	writeTree(t, r.from, manyFiles(maxSourceFiles, "1"))
	r.run(pushLine, exitDone, "added 33000,")
	writeTree(t, r.from, manyFiles(maxSourceFiles, "2"))
	rev = r.run(pushLine, exitDone, `changed 33000 .* revision (\d+)`)[1]
	r.run("undo --yes "+rev, exitDone, `33000 keys reverted. To take this back: sett undo \d+\n`)
	r.set(tree{"stranger": "1"})
	r.refuses(pushLine, exitOther, "keys to delete are more than 33000")
	writeTree(t, r.from, tree{"more": "1"})
	r.refuses(pushLine, exitOther, "exceeds 33000 files")
}

func TestSyncBoundsThePrefixInMemory(t *testing.T) {
	t.Parallel()
	state, value := (&syncer{prefix: "p/"}).newState(), make([]byte, maxSyncedBytes/16-10)
	put := func(name int) error {
		return state.apply(&kv.Event{Type: kv.EventPut, Item: kv.Item{Key: fmt.Sprint("p/", name), Value: value}})
	}
	for i := range 40 {
		must(t, put(i%16))
	}
	if put(16) == nil {
		t.Error("the state has outgrown its bound")
	}
}

// BenchmarkSync times a whole command that finds one change among 10 000 files. cpu-ms includes the node.
func BenchmarkSync(b *testing.B) {
	r := newSyncRig(b)
	writeTree(b, r.from, manyFiles(10_000, strings.Repeat("x", 200)))
	r.run(pushLine, exitDone, "added 10000")
	r.run(pullLine, exitDone, "")
	cpu := func() int64 {
		var u syscall.Rusage
		check.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return u.Utime.Nano() + u.Stime.Nano()
	}
	changes := 0
	measure := func(change func(tree), line, pattern string) func(*testing.B) {
		return func(b *testing.B) {
			before := cpu()
			for b.Loop() {
				changes++
				change(tree{"dir50/file5000.conf": fmt.Sprint(changes)})
				r.run(line, exitDone, pattern)
			}
			b.ReportMetric(float64(cpu()-before)/1e6/float64(b.N), "cpu-ms/op")
		}
	}
	b.Run("from", measure(func(c tree) { writeTree(b, r.from, c) }, pushLine, "added 0, changed 1 and deleted 0"))
	b.Run("to", measure(func(c tree) { r.set(c) }, pullLine, `^\S+ has 10000 files`))
}
