package supervisor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/badgertest"
)

// kept is a Supervisor with a fake database and a fake disk.
type kept struct {
	*Supervisor
	db     *Database
	free   atomic.Uint64
	fatal  chan error
	closed atomic.Int32
}

func keep(t *testing.T, change func(*Config, *DatabaseConfig)) *kept {
	t.Helper()
	k := &kept{fatal: make(chan error, 10)}
	k.free.Store(1 << 40)
	cfg := Config{
		Name: "store", OnFatal: func(err error) { k.fatal <- err }, StallTimeout: time.Minute, PollInterval: 5 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		Dir: t.TempDir(), FreeBytes: func(string) (uint64, error) { return k.free.Load(), nil },
		StopBytes: 100, MinFreeBytes: 1000, SpareBytes: 500,
	}
	dbCfg := DatabaseConfig{
		Name: "db", Dir: cfg.Dir, DropLog: func() (bool, error) { return false, nil },
		Close:     func() error { k.closed.Add(1); return nil },
		LevelZero: func() int { return 0 }, MaxLevelZero: 8,
	}
	if change != nil {
		change(&cfg, &dbCfg)
	}
	var err error
	if k.Supervisor, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	k.db = k.Add(dbCfg)
	t.Cleanup(func() { k.Close() })
	return k
}

func (k *kept) write(f func() error) error {
	if err := k.db.Enter(); err != nil {
		return err
	}
	defer k.db.Leave()
	return k.db.Write("write", f)
}

func nothing() error { return nil }

// TestFirstErrorIsFinal: the first error is reported once, and writes in progress are not acknowledged.
func TestFirstErrorIsFinal(t *testing.T) {
	k := keep(t, nil)
	k.Start()
	broken := errors.New("input/output error")
	begun, end := make(chan struct{}), make(chan struct{})
	late := make(chan error)
	go func() { late <- k.write(func() error { close(begun); <-end; return nil }) }()
	<-begun
	var writers sync.WaitGroup
	for range 5 {
		writers.Go(func() {
			if err := k.write(func() error { return broken }); !errors.Is(err, broken) || !errors.Is(err, ErrFailed) {
				t.Errorf("write: %v", err)
			}
		})
	}
	writers.Wait()
	if err := k.Close(); !errors.Is(err, broken) { // Close must not wait for the write
		t.Errorf("Close: %v", err)
	}
	close(end)
	for name, err := range map[string]error{
		"late": <-late, "enter": k.db.Enter(), "space": k.AwaitSpace(1 << 50), "err": k.Err(),
		"collect": k.db.Collect(t.Context()), "replace": k.db.Replace("x", nothing), "fail": k.Fail(errors.New("another")),
	} {
		if !errors.Is(err, broken) || !errors.Is(err, ErrFailed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if n := len(k.fatal); n != 1 {
		t.Errorf("reported %d times", n)
	}
	if k.closed.Load() != 0 {
		t.Error("the database was closed after a failure")
	}
}

// TestStallIsNoProgress: overlapping writes may keep the database busy for longer than the timeout, as long as some
// of them end.
func TestStallIsNoProgress(t *testing.T) {
	k := keep(t, func(c *Config, _ *DatabaseConfig) { c.StallTimeout = 200 * time.Millisecond })
	k.Start()
	end := make(chan struct{})
	var hung sync.WaitGroup
	hung.Go(func() {
		if err := k.write(func() error { <-end; return nil }); !errors.Is(err, ErrStalled) {
			t.Errorf("the hung write: %v", err)
		}
	})
	badgertest.Eventually(t, "the write is in progress", func() bool { n, _ := k.db.Pending(); return n == 1 })
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for range 20 { // twice the timeout
		<-tick.C
		if err := k.write(nothing); err != nil {
			t.Fatal(err)
		}
	}
	if err := <-k.fatal; !errors.Is(err, ErrStalled) {
		t.Error(err)
	}
	close(end)
	hung.Wait()
}

func TestSupervisorFailsWithoutSpace(t *testing.T) {
	k := keep(t, nil)
	for _, step := range []struct {
		free uint64
		full bool
	}{{1000, false}, {999, true}, {1499, true}, {1500, false}, {1200, false}, {150, true}} {
		k.free.Store(step.free)
		if err := k.AwaitSpace(0); err != nil || k.Full() != step.full {
			t.Errorf("%d free: full is %v, %v", step.free, k.Full(), err)
		}
	}
	if err := k.AwaitSpace(51); !errors.Is(err, dbdir.ErrNoSpace) || !errors.Is(k.Err(), dbdir.ErrNoSpace) {
		t.Errorf("51 bytes more with 150 free: %v", err)
	}
	if _, err := New(Config{
		FreeBytes: func(string) (uint64, error) { return 99, nil }, StopBytes: 100,
		Logger: slog.New(slog.DiscardHandler),
	}); !errors.Is(err, dbdir.ErrNoSpace) {
		t.Errorf("start without space: %v", err)
	}
}

// TestCompactionsTakeSpaceForAMoment: compactions may briefly use the reserve. The Supervisor fails only if they use more
// than half of it.
func TestCompactionsTakeSpaceForAMoment(t *testing.T) {
	k := keep(t, func(c *Config, _ *DatabaseConfig) { c.PollInterval = time.Hour })
	k.free.Store(60)
	space := make(chan error)
	go func() { space <- k.AwaitSpace(0) }()
	select {
	case err := <-space:
		t.Fatalf("it did not wait: %v", err)
	case <-time.After(3 * lowSpaceInterval):
	}
	k.free.Store(100)
	if err := <-space; err != nil {
		t.Error(err)
	}
	k.free.Store(49)
	if err := k.AwaitSpace(0); !errors.Is(err, dbdir.ErrNoSpace) {
		t.Error(err)
	}
}

// TestSpaceIsLeftForCompactions: Left subtracts the space that compactions need, and Full returns true before that
// space is used.
func TestSpaceIsLeftForCompactions(t *testing.T) {
	var reserve atomic.Uint64
	k := keep(t, func(c *Config, _ *DatabaseConfig) { c.ReserveBytes = reserve.Load })
	k.free.Store(1500)
	k.measured.Store(0) // a disk takes longer than fullPeriod to lose a terabyte
	if left := k.Available(); left != 1400 || k.Full() {
		t.Errorf("%d left, full is %v", left, k.Full())
	}
	reserve.Store(600)
	if err := k.AwaitSpace(0); err != nil {
		t.Fatal(err)
	}
	if left := k.Available(); left != 800 || !k.Full() {
		t.Errorf("with a reserve of 600 %d left, full is %v", left, k.Full())
	}
	k.free.Store(650)
	if left := k.Available(); left != -50 {
		t.Errorf("%d left", left)
	}
	if err := k.AwaitSpace(0); err != nil || !k.FitsCleanup(0, 600) || k.FitsCleanup(0, 601) || !k.FitsCleanup(550, 0) || k.FitsCleanup(551, 0) {
		t.Errorf("work that frees space may use half of the reserve: %v", err)
	}
}

func TestWriteMeasuresTheDiskUnlessSpaceWasPlentyJustNow(t *testing.T) {
	for name, tc := range map[string]struct {
		before uint64
		age    time.Duration
		want   error
	}{
		"plenty":          {2 * plentyBytes, -time.Hour, nil}, // a time in the future does not grow old during the test
		"plenty long ago": {2 * plentyBytes, 2 * fullPeriod, dbdir.ErrNoSpace},
		"not plenty":      {plentyBytes, -time.Hour, dbdir.ErrNoSpace},
	} {
		s := &Supervisor{failed: make(chan struct{}), cfg: Config{
			StopBytes: 100, FreeBytes: func(string) (uint64, error) { return 0, nil },
			OnFatal: func(error) {}, Logger: slog.New(slog.DiscardHandler),
		}}
		s.free.Store(tc.before)
		s.measured.Store(time.Now().Add(-tc.age).UnixNano())
		if err := s.AwaitSpace(1); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
}

// TestCloseWaits: Close waits for calls and tasks, and closes the database once.
func TestCloseWaits(t *testing.T) {
	k := keep(t, nil)
	var ended atomic.Bool
	k.Start(func(ctx context.Context) error {
		<-ctx.Done()
		ended.Store(true)
		return ctx.Err()
	}, func(context.Context) error {
		for {
			if err := k.db.Enter(); err != nil {
				return err // ErrClosed from a task is no failure
			}
			k.db.Leave()
		}
	})
	if err := k.db.Enter(); err != nil {
		t.Fatal(err)
	}
	closed := make(chan error)
	go func() { closed <- k.Close() }()
	badgertest.Eventually(t, "it closes", func() bool { return errors.Is(k.db.Usable(), ErrClosed) })
	if k.closed.Load() != 0 {
		t.Error("closed under a call")
	}
	k.db.Leave()
	if err := errors.Join(<-closed, k.Close()); err != nil || k.closed.Load() != 1 || !ended.Load() || len(k.fatal) != 0 {
		t.Errorf("closed %d times, task ended %v, %v", k.closed.Load(), ended.Load(), err)
	}
	if err := k.write(nothing); !errors.Is(err, ErrClosed) {
		t.Error(err)
	}
}

// TestTaskErrorIsFinal: an error of a task makes the Supervisor fail and ends the other tasks.
func TestTaskErrorIsFinal(t *testing.T) {
	k := keep(t, nil)
	ended := make(chan struct{})
	k.Start(func(context.Context) error { return dbdir.ErrCorrupt }, func(ctx context.Context) error {
		<-ctx.Done()
		close(ended)
		return nil
	})
	if err := <-k.fatal; !errors.Is(err, dbdir.ErrCorrupt) {
		t.Error(err)
	}
	<-ended
}

// TestCollectionRounds: rounds run after writes, are repeated while they free files, and start early if there are
// many new files.
// A deletion from the Raft log frees its older files. A full disk must not wait for the next interval.
func TestWriteMakesARoundDueWhileOlderFilesExist(t *testing.T) {
	k := keep(t, func(c *Config, _ *DatabaseConfig) { c.CollectEvery = time.Hour })
	for files := 1; files <= 2; files++ {
		err := os.WriteFile(dbdir.LogPath(k.cfg.Dir, uint64(files)), nil, 0o600)
		if err := errors.Join(err, k.db.round(t.Context())); err != nil || k.db.collectionDue() {
			t.Fatalf("due right after a round, or %v", err)
		}
		if err := k.write(nothing); err != nil || k.db.collectionDue() != (files > 1) {
			t.Errorf("%d files: due %v after a write (%v)", files, k.db.collectionDue(), err)
		}
	}
}

func TestCollectionRounds(t *testing.T) {
	var rounds, files atomic.Int32
	k := keep(t, func(c *Config, d *DatabaseConfig) {
		c.CollectEvery = time.Millisecond
		d.Round = func(begins bool) {
			if begins {
				rounds.Add(1)
			}
		}
		d.DropLog = func() (bool, error) { return files.Add(-1) >= 0, nil }
	})
	due := func() bool {
		k.db.collection.mu.Lock()
		defer k.db.collection.mu.Unlock()
		return k.db.collectionDue()
	}
	if due() {
		t.Error("due with no files and no writes")
	}
	if err := os.WriteFile(filepath.Join(k.cfg.Dir, "0.vlog"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if !due() {
		t.Error("not due although files pile up")
	}
	files.Store(3)
	k.Start()
	badgertest.Eventually(t, "a round ends that found nothing", func() bool {
		k.db.collection.mu.Lock()
		defer k.db.collection.mu.Unlock()
		return rounds.Load() > 1 && k.db.collection.idle
	})
	if n := k.db.Stats().CollectedFiles; n != 3 {
		t.Errorf("%d files given back", n)
	}
	before := rounds.Load()
	if due() {
		t.Error("due without anything new")
	}
	if err := k.write(nothing); err != nil {
		t.Fatal(err)
	}
	badgertest.Eventually(t, "a round follows a write", func() bool { return rounds.Load() > before })
}

// TestCollectionPanicIsCorruption: a panic of Badger over corrupt files during a collection is reported as corruption.
func TestCollectionPanicIsCorruption(t *testing.T) {
	k := keep(t, func(_ *Config, d *DatabaseConfig) {
		d.DropLog = func() (bool, error) { panic("slice bounds out of range") }
	})
	if err := k.db.Collect(t.Context()); !errors.Is(err, dbdir.ErrCorrupt) || !errors.Is(k.Err(), dbdir.ErrCorrupt) {
		t.Error(err)
	}
}

// TestWritesWaitForLevelZero: writes wait while level 0 is full. Badger's own waiting is off, because it can
// deadlock.
func TestWritesWaitForLevelZero(t *testing.T) {
	var full atomic.Int64
	full.Store(8)
	k := keep(t, func(_ *Config, db *DatabaseConfig) {
		db.LevelZero = func() int { return int(full.Load()) }
	})
	written := make(chan error, 1)
	go func() { written <- k.write(func() error { return nil }) }()
	badgertest.Eventually(t, "the write waits", func() bool { n, _ := k.db.Pending(); return n == 1 })
	select {
	case err := <-written:
		t.Fatalf("a write did not wait: %v", err)
	case <-time.After(5 * checkPeriod):
	}
	full.Store(7)
	if err := <-written; err != nil {
		t.Error(err)
	}
	if o := dbdir.BaseOptions(t.TempDir(), 8<<20, nil); o.NumLevelZeroTablesStall < 1000 {
		t.Errorf("Badger makes writes wait for level 0 from %d tables on", o.NumLevelZeroTablesStall)
	}
}

// TestExtend: the newest value log gets its whole length, but only while no call is in progress, and not before it has an
// entry or if it is nearly full.
func TestExtend(t *testing.T) {
	k := keep(t, func(_ *Config, c *DatabaseConfig) { c.LogFileBytes = 1000 })
	sizes := func() (sizes [2]int64) {
		for i := range sizes {
			info, err := os.Stat(filepath.Join(k.cfg.Dir, fmt.Sprint(i, ".vlog")))
			if err != nil {
				t.Fatal(err)
			}
			sizes[i] = info.Size()
		}
		return sizes
	}
	for i := range 2 {
		if err := os.WriteFile(filepath.Join(k.cfg.Dir, fmt.Sprint(i, ".vlog")), make([]byte, dbdir.LogHeaderBytes+1), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := k.write(func() error { k.db.extend(); return nil }); err != nil {
		t.Fatal(err)
	}
	if got := sizes(); got != [2]int64{21, 21} {
		t.Errorf("during a write: %d", got)
	}
	k.db.extend()
	if got := sizes(); got != [2]int64{21, 1000} {
		t.Errorf("after the write: %d", got)
	}
	for _, size := range []int64{900, dbdir.LogHeaderBytes, 0} {
		if err := os.Truncate(filepath.Join(k.cfg.Dir, "1.vlog"), size); err != nil {
			t.Fatal(err)
		}
		k.db.extend()
		if got := sizes(); got != [2]int64{21, size} {
			t.Errorf("with %d bytes: %d", size, got)
		}
	}
	if n := k.db.Stats().Writes; n != 1 {
		t.Errorf("counted as %d writes", n)
	}
}
