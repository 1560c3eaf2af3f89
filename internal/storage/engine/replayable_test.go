package engine

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/long"
)

// commitReplayably is tryCommit for entry n of a log. The commit counts as if it had taken the given time.
func commitReplayably(e *Engine, n int, took time.Duration, entries ...entry) error {
	w, err := e.Begin()
	if err != nil {
		return err
	}
	write(w, entries...)
	w.Replayable(LogEntry{Index: uint64(n), Term: 1})
	w.began = time.Now().Add(-took)
	return w.Commit([]byte(strconv.Itoa(n)))
}

// instantly keeps a slow machine from causing a flush.
const instantly = -time.Hour

// afterKill returns the newest commit and the reached entry that a kill would leave.
func afterKill(t *testing.T, e *Engine) string {
	t.Helper()
	again := open(t, copyDir(t, e.cfg.Dir), small)
	defer again.Close()
	return fmt.Sprintf("commit %d of %d", number(again.State()), again.Reached().Index)
}

func TestReplayableCommitIsDurableAfterSync(t *testing.T) {
	e := open(t, freshDir(t), small)
	must(t, tryCommit(e, 1, crashEntries(1)))
	must(t, commitReplayably(e, 2, instantly, crashEntries(2)...))
	must(t, tryCommit(e, 3, nil)) // must not survive without the commit before it
	if got := afterKill(t, e); got != "commit 1 of 2" {
		t.Errorf("before Sync: %s", got)
	}
	must(t, e.Sync())
	if begun, done := e.tree.Flushes(); done != begun {
		t.Errorf("Sync returned after %d of %d flushes", done, begun)
	}
	if got := afterKill(t, e); got != "commit 3 of 2" {
		t.Errorf("after Sync: %s", got)
	}
	must(t, e.Compact(t.Context()))
	if _, size := e.Sizes(); size != dbdir.LogHeaderBytes {
		t.Errorf("the write-ahead log keeps %d bytes", size)
	}
}

func TestSyncWritesKeepsReplayableCommits(t *testing.T) {
	e := open(t, freshDir(t), small, func(c *Config) { c.SyncWrites = true })
	must(t, commitReplayably(e, 1, instantly))
	if got := afterKill(t, e); got != "commit 1 of 0" {
		t.Error(got)
	}
}

func TestSlowCommitsAreFlushed(t *testing.T) {
	e := open(t, freshDir(t), small)
	for n := range 2 {
		must(t, commitReplayably(e, n+1, maxReplayWork*2/3))
	}
	if begun, _ := e.tree.Flushes(); begun == 0 {
		t.Error("no flush has begun")
	}
}

func TestQuietEngineFlushesIntoOneTable(t *testing.T) {
	e := open(t, freshDir(t), small, func(c *Config) { c.pollInterval, c.unflushedAge = time.Millisecond, 1 })
	for n := range 5 {
		must(t, commitReplayably(e, n+1, instantly))
		eventually(t, "a flush", func() bool { _, done := e.tree.Flushes(); return done == uint64(n+1) })
	}
	if got := afterKill(t, e); got != "commit 5 of 5" || e.tree.LevelZero() != 1 || e.tree.Compactions() > 0 {
		t.Errorf("%s, in the tables %v", got, e.db.Tables(false))
	}
}

func TestOnlyOldCommitsAreFlushed(t *testing.T) {
	e := open(t, freshDir(t), small, func(c *Config) { c.pollInterval = 1000 * time.Hour })
	var oldest unflushed
	now := time.Now()
	for n := range uint64(2) {
		must(t, commitReplayably(e, int(n+1), instantly))
		for step, want := range []uint64{n, n, n + 1, n + 1, n + 1, n + 1, n + 1} {
			now = now.Add(maxUnflushedAge / 2)
			e.flushOld(&oldest, now)
			if begun, _ := e.tree.Flushes(); begun != want {
				t.Fatalf("commit %d, step %d: %d flushes, want %d", n+1, step, begun, want)
			}
		}
	}
}

func TestFileOfTheReachedEntry(t *testing.T) {
	dir := freshDir(t)
	e := open(t, dir, small)
	must(t, commitReplayably(e, 7, instantly))
	must(t, e.Close())
	path := filepath.Join(dir, reachedName)
	b, err := os.ReadFile(path)
	must(t, err)
	const golden = "53455454524348440100000010000000070000000000000001000000000000003b435c49"
	if got := fmt.Sprintf("%x", b); got != golden {
		t.Errorf("the file holds %s", got)
	}
	b[17] ^= 1
	must(t, os.WriteFile(path, b, 0o600))
	if got := open(t, dir, small).Reached(); got != (LogEntry{}) {
		t.Errorf("a corrupt file was read as %+v", got)
	}
}

func TestReadOnlyKeepsCommitsInMemory(t *testing.T) {
	dir := freshDir(t)
	must(t, open(t, dir, small).Close())
	e := open(t, dir, small, func(c *Config) { c.ReadOnly = true })
	const commits = 10 // more memtables than may wait for a flush
	for n := 1; n <= commits; n++ {
		must(t, commitReplayably(e, n, 0, bigEntries(n)...))
	}
	checkBig(t, e, commits)
	if e.Sync() == nil {
		t.Error("Sync has succeeded")
	}
	must(t, e.Close())
	if got := afterKill(t, e); got != "commit 0 of 0" {
		t.Error(got)
	}
}

const syncEvery = 5 // commits of the role "replayable"

func commitReplayablyForEver(e *Engine) error {
	for n := number(e.State()) + 1; ; n++ {
		err := commitReplayably(e, n, 0, bigEntries(n)...)
		e.purge()
		if err == nil && n%syncEvery == 0 {
			err = e.Sync()
		}
		if err != nil {
			return err
		}
		fmt.Println(n)
	}
}

func TestKillsAmongReplayableCommits(t *testing.T) {
	long.Test(t)
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 1))
	dir, last := freshDir(t), 0
	for range 12 {
		cmd, acks := child(t, "replayable", dir)
		last = kill(t, cmd, acks, last+1+rnd.IntN(8), time.Duration(rnd.IntN(10_000))*time.Microsecond)
		e := open(t, copyDir(t, dir), small)
		n := number(e.State())
		if n < last-last%syncEvery || e.Reached().Index < uint64(last) {
			t.Fatalf("after commit %d, the data has %d and has reached %+v", last, n, e.Reached())
		}
		must(t, tryCommit(e, n, nil)) // remains of parts would become visible
		checkBig(t, e, n)
		must(t, e.Close())
	}
}
