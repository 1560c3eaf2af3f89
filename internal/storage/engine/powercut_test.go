package engine

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/tree"
	"github.com/settkv/sett/test/long"
)

// newestLog returns the path and the size of the log file that Badger is writing.
func newestLog(t testing.TB, dir string) (path string, size int64) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(dir, "*.vlog"))
	must(t, err)
	path = logs[len(logs)-1]
	info, err := os.Stat(path)
	must(t, err)
	return path, info.Size()
}

// TestPowerCutAfterPartsKeepsOldValues: a commit in parts, or its rollback, is complete, and a compaction has dropped
// the values that the parts replaced. Then a power cut removes everything that was not synced.
func TestPowerCutAfterPartsKeepsOldValues(t *testing.T) {
	long.Test(t)
	t.Run("commit", func(t *testing.T) { powerCutAfterParts(t, true, LogEntry{}) })
	t.Run("rollback", func(t *testing.T) { powerCutAfterParts(t, false, LogEntry{}) })
	t.Run("replayable commit", func(t *testing.T) { powerCutAfterParts(t, true, LogEntry{Index: 1}) })
	t.Run("replayable rollback", func(t *testing.T) { powerCutAfterParts(t, false, LogEntry{Index: 1}) })
}

func powerCutAfterParts(t *testing.T, commit bool, entry LogEntry) {
	dir := freshDir(t)
	var synced atomic.Int64 // size of the log
	noteSync := func() {
		_, size := newestLog(t, dir)
		synced.Store(size)
	}
	release := make(chan struct{})
	e := open(t, dir, func(c *Config) {
		c.pollInterval = 10 * time.Millisecond
		c.NumLevelZeroTablesStall = 100
		c.synced = noteSync
		c.tune = func(o badger.Options) badger.Options {
			return hook(smallTables(o).WithNumLevelZeroTables(1), func(format string) {
				switch format {
				case tree.CompactionMessage:
					<-release
				case "Flushing memtable, mt.size=%d size of flushChan: %d\n", tree.RotationMessage: // the flush syncs the log up to here
					noteSync()
				}
			})
		}
	})
	states := map[string]model{"old": {}, "new": {}}
	for state, m := range states {
		for i := range 600 {
			m[fmt.Sprintf("d%04d", i)] = state + string(noise(10<<10))
		}
	}
	w := begin(t, e)
	w.Replayable(entry)
	for key, value := range states["old"] {
		write(w, put(key, value))
	}
	must(t, w.Commit([]byte("old")))
	must(t, e.Sync())

	w = begin(t, e)
	for key, value := range states["new"] {
		write(w, put(key, value))
	}
	w.began = time.Now().Add(time.Hour) // a slow machine must not cause a flush
	if commit {
		must(t, w.Commit([]byte("new")))
	} else {
		w.Discard()
	}
	eventually(t, "the flushes", func() bool { begun, done := e.tree.Flushes(); return begun == done })
	e.purge()
	close(release)
	eventually(t, "a compaction", func() bool { return e.data.LevelZero() == 0 })
	cut := copyDir(t, dir)
	log, _ := newestLog(t, cut)
	must(t, os.Truncate(log, synced.Load()))

	again := open(t, cut, small)
	got, want := scan(t, read(t, again), ScanOptions{}), states[string(again.State())].scan(ScanOptions{})
	if !slices.Equal(got, want) {
		t.Errorf("%d of %d keys are there at state %q", len(got), len(want), again.State())
	}
	must(t, e.Sync())
	eventually(t, "the old values can go", func() bool {
		e.readers.mu.Lock()
		defer e.readers.mu.Unlock()
		return e.readers.purged == e.newest.Load().seq
	})
}

// TestPowerCutLeavesWholeCommits: Badger writes a memtable to disk while it syncs the log. After a power cut, a table
// can therefore contain commits that the log has lost. The remaining data must be the state after some commit, also
// after new commits.
func TestPowerCutLeavesWholeCommits(t *testing.T) {
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 2))
	const keys = 300
	entries := func(n int) (out []entry) {
		for i := range 20 {
			key := fmt.Sprintf("d%03d", (n*7+i*11)%keys)
			if (n+i)%4 == 0 {
				out = append(out, del(key))
			} else {
				out = append(out, put(key, fmt.Sprintf("%02000d", n)))
			}
		}
		return out
	}
	check := func(e *Engine) (n int) {
		t.Helper()
		n = number(e.State())
		want := model{}
		for i := range n {
			want.apply(entries(i + 1)...)
		}
		r := read(t, e)
		defer r.Close()
		if got, want := scan(t, r, ScanOptions{}), want.scan(ScanOptions{}); !slices.Equal(got, want) {
			t.Fatalf("commit %d differs: %d keys, want %d", n, len(got), len(want))
		}
		return n
	}

	dir := freshDir(t)
	change := func(c *Config) {
		c.pollInterval = time.Millisecond // drop replaced values early
		c.ValueLogFileBytes = 3 << 20     // so that a cut soon affects an older file
		c.tune = func(o badger.Options) badger.Options { return smallTables(o).WithNumLevelZeroTables(1) }
	}
	e := open(t, dir, change)
	last := 0
	for range long.Size(1, 6) {
		for range 150 + rnd.IntN(100) {
			last++
			must(t, tryCommit(e, last, entries(last)))
		}
		cut := copyDir(t, dir)
		log, size := newestLog(t, cut)
		must(t, os.Truncate(log, rnd.Int64N(size)))
		again := open(t, cut, change)
		n := check(again)
		if n == 0 || n > last {
			t.Fatalf("at commit %d of %d", n, last)
		}
		for range 200 {
			n++
			must(t, tryCommit(again, n, entries(n)))
		}
		must(t, again.Sync())
		killed := copyDir(t, cut)
		must(t, again.Close())
		for _, dir := range []string{cut, killed} {
			again := open(t, dir, change)
			if got := check(again); got != n {
				t.Errorf("at commit %d, want %d", got, n)
			}
			must(t, again.Close())
		}
	}
}
