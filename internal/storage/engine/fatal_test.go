package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/supervisor"
	"github.com/settkv/sett/internal/storage/tree"
	"github.com/settkv/sett/test/long"
)

// TestFirstErrorIsFinal: after a failed commit the engine acknowledges nothing and reports the error once. The files
// contain all commits acknowledged before, and perhaps the failed one.
func TestFirstErrorIsFinal(t *testing.T) {
	broken := errors.New("input/output error")
	var fault atomic.Bool
	var reports atomic.Int32
	reported := make(chan error, 10)
	dir := freshDir(t)
	e := open(t, dir, func(c *Config) {
		c.commitFault = func(uint64) error {
			if fault.Load() {
				return broken
			}
			return nil
		}
		c.OnFatal = func(err error) {
			reports.Add(1)
			reported <- err
		}
	})
	commitAll(t, e, "1", put("da", "1"))
	r := read(t, e)
	fault.Store(true)
	if err := tryCommit(e, 2, []entry{put("da", "2")}); !errors.Is(err, broken) ||
		!errors.Is(err, supervisor.ErrFailed) {
		t.Fatalf("commit: %v", err)
	}
	fault.Store(false)
	if err := <-reported; !errors.Is(err, broken) {
		t.Errorf("reported %v", err)
	}
	if s := e.State(); string(s) != "1" {
		t.Errorf("state %q after the failure", s)
	}
	_, readErr := e.Read()
	for name, err := range map[string]error{
		"commit": tryCommit(e, 3, nil), "sync": e.Sync(), "read": readErr,
		"compact": e.Compact(context.Background()), "err": e.Err(), "close": e.Close(),
	} {
		if !errors.Is(err, broken) && !errors.Is(err, ErrClosed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, _, err := r.Get([]byte("da")); err == nil {
		t.Error("a reader outlives the engine")
	}
	if n := reports.Load(); n != 1 {
		t.Errorf("reported %d times", n)
	}
	// The next start recovers the files as after a crash.
	again := open(t, copyDir(t, dir))
	if v, _, err := read(t, again).Get([]byte("da")); string(v) != string(again.State()) || err != nil {
		t.Errorf("%q at %q, %v", v, again.State(), err)
	}
}

// TestFailedPartEndsTheCommit: after a part has failed, the engine writes neither more parts nor a rollback.
func TestFailedPartEndsTheCommit(t *testing.T) {
	writes := 0
	dir := freshDir(t)
	e := open(t, dir, func(c *Config) {
		small(c)
		c.commitFault = func(uint64) error {
			if writes++; writes == 2 {
				return errors.New("disk on fire")
			}
			return nil
		}
		c.OnFatal = nil
	})
	if err := tryCommit(e, 1, bigEntries(1)); !errors.Is(err, supervisor.ErrFailed) {
		t.Fatalf("commit: %v", err)
	}
	if writes != 2 {
		t.Errorf("%d transactions", writes)
	}
	again := open(t, copyDir(t, dir), small)
	checkBig(t, again, 0)
}

// A child prints fatalReported when its OnFatal is called.
const fatalReported = 777_777

// writeUntilFull commits until the log file reaches a limit on the size of files. The limit makes a write fail
// halfway, like a full disk. It then checks that all later calls fail.
func writeUntilFull(e *Engine) error {
	signal.Ignore(syscall.SIGXFSZ)
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 3_000_000, Max: math.MaxUint64}); err != nil {
		return err
	}
	failed := false
	for n := 1; n < 1000; n++ {
		err := tryCommit(e, n, crashEntries(n))
		switch {
		case err == nil && failed:
			return fmt.Errorf("commit %d acknowledged after a failure", n)
		case err == nil:
			fmt.Println(n)
		default:
			failed = true
			// The engine must stay failed after the disk has space again.
			if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: math.MaxUint64, Max: math.MaxUint64}); err != nil {
				return err
			}
		}
	}
	if !failed {
		return errors.New("no write failed")
	}
	if err := e.Sync(); !errors.Is(err, supervisor.ErrFailed) {
		return fmt.Errorf("sync after a failure: %w", err)
	}
	if err := e.Close(); !errors.Is(err, supervisor.ErrFailed) {
		return fmt.Errorf("close after a failure: %w", err)
	}
	fmt.Println(fatalReported + 1)
	select {}
}

// TestWriteErrorLosesNothing: Badger itself acknowledges commits after a failed write and loses them at the next
// start. The engine must not acknowledge them.
func TestWriteErrorLosesNothing(t *testing.T) {
	dir := freshDir(t)
	cmd, acks := child(t, "full", dir)
	last, reports := 0, 0
	for n := range acks {
		if n == fatalReported {
			reports++
			continue
		}
		if n > fatalReported {
			break
		}
		last = n
	}
	must(t, cmd.Process.Kill())
	if last == 0 {
		t.Fatal("nothing was written")
	}
	for range acks {
		reports++
	}
	if reports > 1 {
		t.Errorf("reported %d times", reports)
	}
	if bad := missing(t, dir, last); len(bad) > 0 {
		t.Errorf("acknowledged up to %d: %q", last, bad)
	}
}

// TestHungWritesAreFatal: a commit that hangs makes the engine fail, and returns.
func TestHungWritesAreFatal(t *testing.T) {
	fatal := make(chan error, 1)
	e := open(t, freshDir(t), func(c *Config) {
		c.tune = func(o badger.Options) badger.Options {
			return smallTables(o).WithNumCompactors(0).WithNumLevelZeroTables(1).WithNumLevelZeroTablesStall(2)
		}
		c.StallTimeout = 300 * time.Millisecond
		c.pollInterval = 10 * time.Millisecond
		c.OnFatal = func(err error) { fatal <- err }
	})
	var err error
	for n := 1; err == nil && n < 100_000; n++ {
		err = tryCommit(e, n, crashEntries(n))
	}
	if !errors.Is(err, supervisor.ErrFailed) {
		t.Fatalf("commit: %v", err)
	}
	if err := <-fatal; !strings.Contains(err.Error(), "no progress") {
		t.Errorf("reported %v", err)
	}
	if err := e.Close(); !errors.Is(err, supervisor.ErrFailed) {
		t.Errorf("close: %v", err)
	}
}

// limit sets a resource limit of the process and returns a function that restores the old one.
func limit(t testing.TB, resource int, n uint64) (undo func()) {
	t.Helper()
	var old syscall.Rlimit
	must(t, syscall.Getrlimit(resource, &old))
	must(t, syscall.Setrlimit(resource, &syscall.Rlimit{Cur: n, Max: old.Max}))
	undo = sync.OnceFunc(func() { _ = syscall.Setrlimit(resource, &old) })
	t.Cleanup(undo)
	return undo
}

// TestCompactionLosesNoTable: the process briefly has no file descriptor left while a compaction creates one of its
// tables. Badger itself would continue without the new table and delete the old ones.
func TestCompactionLosesNoTable(t *testing.T) {
	long.Test(t)
	var compacting atomic.Bool
	var outputs atomic.Int32
	restore := func() {}
	dir := freshDir(t)
	e := open(t, dir, func(c *Config) {
		c.StallTimeout = 5 * time.Second
		c.OnFatal = nil
		c.tune = func(o badger.Options) badger.Options {
			return hook(o.WithNumCompactors(0), func(format string) {
				if format == tree.CompactionMessage {
					compacting.Store(true)
				}
				if format == tree.TableMessage && compacting.Load() && outputs.Add(1) == 2 {
					restore = limit(t, syscall.RLIMIT_NOFILE, 3)
				}
			})
		}
	})
	want := model{}
	for i := range 400 {
		en := put(fmt.Sprintf("d%04d", i), string(noise(100<<10)))
		commitAll(t, e, "", en)
		want.apply(en)
	}
	err := e.Compact(t.Context())
	if restore(); !errors.Is(err, supervisor.ErrFailed) || !errors.Is(err, syscall.EMFILE) {
		t.Errorf("compaction with %d tables: %v", outputs.Load(), err)
	}
	again := open(t, copyDir(t, dir))
	if got := scan(t, read(t, again), ScanOptions{}); !slices.Equal(got, want.scan(ScanOptions{})) {
		t.Errorf("%d of %d keys are there", len(got), len(want))
	}
}

// alone runs the test again in a process of its own, and returns false here. A limit on the size of files holds for the whole
// process, so the test binary's own files would fail, too.
func alone(t *testing.T) bool {
	t.Helper()
	const name = "SETT_TEST_ALONE"
	if os.Getenv(name) != "" {
		return true
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), name+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	return false
}

// TestFailedFlushIsFinal: writing a memtable to disk fails, but would succeed a second later. Badger itself would try
// again and leave a part of a table behind, which the start after a clean close takes for corruption.
func TestFailedFlushIsFinal(t *testing.T) {
	if !alone(t) {
		return
	}
	signal.Ignore(syscall.SIGXFSZ)
	defer signal.Reset(syscall.SIGXFSZ)
	restore := func() {}
	var flushing atomic.Bool
	var committing sync.Mutex
	dir := freshDir(t)
	fatal := make(chan error, 1)
	e := open(t, dir, func(c *Config) {
		c.OnFatal = func(err error) { restore(); fatal <- err }
		c.tune = func(o badger.Options) badger.Options {
			return hook(o, func(format string) {
				if format == tree.FlushMessage {
					committing.Lock() // the limit would hit the write-ahead log too
					defer committing.Unlock()
					flushing.Store(true)
					restore = limit(t, syscall.RLIMIT_FSIZE, 1<<20)
				}
			})
		}
	})
	acked := 0
	commit := func() bool {
		committing.Lock()
		defer committing.Unlock()
		return !flushing.Load() && tryCommit(e, acked+1, []entry{put(fmt.Sprintf("d%04d", acked+1), string(noise(100<<10)))}) == nil
	}
	for commit() {
		acked++
	}
	if err := <-fatal; !strings.Contains(err.Error(), "memtable") || !errors.Is(e.Close(), supervisor.ErrFailed) {
		t.Errorf("reported %v", err)
	}
	again := open(t, copyDir(t, dir))
	if n, keys := number(again.State()), scan(t, read(t, again), ScanOptions{KeysOnly: true}); n < acked || len(keys) != n {
		t.Errorf("at commit %d with %d keys, %d were acknowledged", n, len(keys), acked)
	}
}

// TestNothingFollowsAnIncompleteChange: a merge writes only a part of its change to the manifest. Nothing may be appended
// to it, or the next start would take the manifest for corrupt.
func TestNothingFollowsAnIncompleteChange(t *testing.T) {
	long.Test(t)
	if !alone(t) {
		return
	}
	signal.Ignore(syscall.SIGXFSZ)
	defer signal.Reset(syscall.SIGXFSZ)
	restore := func() {}
	dir := freshDir(t)
	var e *Engine
	var compacting atomic.Bool
	commits := 0
	commit := func() {
		commits++
		must(t, tryCommit(e, commits, []entry{put(fmt.Sprintf("d%04d", commits), string(noise(100<<10)))}))
	}
	e = open(t, dir, func(c *Config) {
		c.OnFatal, c.NumLevelZeroTablesStall = nil, 100
		c.tune = func(o badger.Options) badger.Options {
			return hook(o.WithNumCompactors(0), func(format string) {
				if format == tree.CompactionMessage {
					compacting.Store(true)
				}
				if format == tree.CommitMessage && compacting.Load() {
					info, err := os.Stat(filepath.Join(dir, badger.ManifestFilename))
					must(t, err)
					restore = limit(t, syscall.RLIMIT_FSIZE, uint64(info.Size())+10)
				}
			})
		}
	})
	for range 400 {
		commit()
	}
	err := e.Compact(t.Context())
	if restore(); !errors.Is(err, supervisor.ErrFailed) {
		t.Fatalf("compact: %v", err)
	}
	if err := tryCommit(e, commits+1, []entry{put("late", "")}); !errors.Is(err, supervisor.ErrFailed) {
		t.Errorf("a commit after the merge failed: %v", err)
	}
	again := open(t, copyDir(t, dir))
	if keys := scan(t, read(t, again), ScanOptions{KeysOnly: true}); len(keys) != commits {
		t.Errorf("%d of %d keys are there", len(keys), commits)
	}
}

func TestFreeSpaceFloors(t *testing.T) {
	var free atomic.Uint64
	free.Store(1000 << 20)
	fatal := make(chan error, 1)
	dir := freshDir(t)
	change := func(c *Config) {
		c.MinFreeBytes = 400 << 20
		c.pollInterval = time.Millisecond
		c.freeBytes = func(string) (uint64, error) { return free.Load(), nil }
		c.OnFatal = func(err error) { fatal <- err }
	}
	e := open(t, dir, change)
	commitAll(t, e, "1", put("da", "1"))
	full := func(mib uint64, want bool) {
		t.Helper()
		free.Store(mib << 20)
		eventually(t, "space is measured", func() bool { return e.supervisor.FreeBytes() == mib<<20 })
		eventually(t, fmt.Sprintf("full %v at %d MiB", want, mib), func() bool { return e.Full() == want })
	}
	full(1000, false)
	full(399, true)
	full(450, true) // Full stays true until a quarter more is free
	full(501, false)
	full(450, false)
	full(134, true)
	commitAll(t, e, "2", del("da")) // deletes are still accepted
	free.Store(133 << 20)
	if err := <-fatal; !errors.Is(err, dbdir.ErrNoSpace) || !strings.Contains(err.Error(), "free some space") {
		t.Errorf("reported %v", err)
	}
	if err := tryCommit(e, 3, nil); !errors.Is(err, supervisor.ErrFailed) {
		t.Errorf("commit below the hard floor: %v", err)
	}
	if _, err := Open(testConfig(t, freshDir(t), change)); !errors.Is(err, dbdir.ErrNoSpace) {
		t.Errorf("open below the hard floor: %v", err)
	}
}

// TestCloseWithFullDisk: Close returns an error; Badger itself would try forever to write its memtables to disk.
func TestCloseWithFullDisk(t *testing.T) {
	var free atomic.Uint64
	free.Store(1 << 30)
	dir := freshDir(t)
	e := open(t, dir, func(c *Config) {
		c.freeBytes = func(string) (uint64, error) { return free.Load(), nil }
		c.pollInterval = time.Hour
	})
	commitAll(t, e, "1", put("da", "1"))
	free.Store(1 << 20)
	if err := e.Close(); err == nil || !strings.Contains(err.Error(), "1 MiB free") {
		t.Fatalf("close: %v", err)
	}
	again := open(t, copyDir(t, dir))
	if v, _, _ := read(t, again).Get([]byte("da")); string(v) != "1" {
		t.Errorf("lost: %q", v)
	}
}

// fill makes commits 1 to n, each of which writes all keys, and returns the resulting content.
func fill(t testing.TB, e *Engine, keys, n int) model {
	t.Helper()
	m := model{}
	for i := range n {
		var entries []entry
		for k := range keys {
			if (i+k)%5 == 0 {
				entries = append(entries, del(fmt.Sprintf("d%03d", k)))
			} else {
				entries = append(entries, put(fmt.Sprintf("d%03d", k), fmt.Sprintf("value %d of %d", i, k)))
			}
		}
		commitAll(t, e, fmt.Sprint(i+1), entries...)
		m.apply(entries...)
	}
	return m
}

// TestCorruptFilesStopTheStart: Open must fail if a table is missing, or corrupt in a place that Badger reads at its
// start. Otherwise keys would appear to be missing.
func TestCorruptFilesStopTheStart(t *testing.T) {
	dir := freshDir(t)
	e := open(t, dir)
	fill(t, e, 500, 30)
	must(t, e.Close())
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	must(t, err)
	if len(tables) == 0 {
		t.Fatal("no tables")
	}
	name := filepath.Base(tables[0])

	missing := copyDir(t, dir)
	must(t, os.Remove(filepath.Join(missing, name)))
	if _, err := Open(testConfig(t, missing)); !errors.Is(err, ErrCorrupt) {
		t.Errorf("open with a missing table: %v", err)
	}

	unnamed := copyDir(t, dir)
	b, err := os.ReadFile(filepath.Join(unnamed, name))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(unnamed, "000099.sst"), b, 0o600))
	if _, err := Open(testConfig(t, unnamed)); !errors.Is(err, ErrCorrupt) {
		t.Errorf("open with an unnamed table after a clean close: %v", err)
	}

	for _, at := range []int{10, len(b) - 10} {
		corrupted := copyDir(t, dir)
		bad := bytes.Clone(b)
		bad[at] ^= 0x40
		must(t, os.WriteFile(filepath.Join(corrupted, name), bad, 0o600))
		if _, err := Open(testConfig(t, corrupted)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("open with byte %d of a table changed: %v", at, err)
		}
	}
}
