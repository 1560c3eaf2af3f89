package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/supervisor"
	"github.com/settkv/sett/internal/storage/tree"
	"github.com/settkv/sett/test/long"
)

// busyUpkeep makes the background tasks run often.
func busyUpkeep(c *Config) {
	c.GCEnabled = true
	c.GCInterval = 50 * time.Millisecond
	c.ValueLogFileBytes = 4 << 20
	c.pollInterval = 10 * time.Millisecond
}

func noise(n int) []byte {
	b := make([]byte, n)
	rand.New(rand.NewSource(1)).Read(b)
	return b
}

// TestDiskStaysBounded overwrites a few keys for a long time. Overlapping scans keep an iterator open at every
// moment. After each part of the test, tables and log must become small again. During a part they may grow, depending
// on the machine's speed.
func TestDiskStaysBounded(t *testing.T) {
	long.Test(t)
	e := open(t, freshDir(t), busyUpkeep)
	const (
		commits   = 8_000
		keys      = 100
		valueSize = 16 << 10
		part      = 2_000 // commits
		bound     = 64 << 20
	)
	value := noise(valueSize)
	e.SetNeeded(keys * valueSize)

	var wg sync.WaitGroup
	stop := make(chan struct{})
	started := make(chan struct{}, 2)
	for range 2 {
		wg.Go(func() {
			var previous *Reader
			for {
				r, err := e.Read()
				if err != nil {
					t.Error(err)
					return
				}
				r.Scan(ScanOptions{}).Next()
				if previous != nil {
					previous.Close()
				}
				previous = r
				select {
				case <-stop:
					r.Close()
					return
				case started <- struct{}{}:
				default:
				}
			}
		})
	}
	<-started
	var most uint64
	for i := range commits {
		w := begin(t, e)
		w.Set(fmt.Appendf(nil, "d%03d", i%keys), value)
		must(t, w.Commit(nil))
		if i%part == part-1 {
			lsm, vlog := e.Sizes()
			most = max(most, lsm+vlog)
			eventually(t, fmt.Sprintf("%d MiB on disk become less than %d", (lsm+vlog)>>20, bound>>20), func() bool {
				lsm, vlog := e.Sizes()
				return lsm+vlog <= bound
			})
		}
	}
	s := e.Stats()
	t.Logf("written %d MiB, at most %d MiB on disk, at the end %d+%d; %d log files freed, %d merges",
		commits*valueSize>>20, most>>20, s.LSMBytes>>20, s.ValueLogBytes>>20, s.GCRuns, e.Merges())
	if s.GCRuns == 0 {
		t.Error("no log file was freed")
	}
	close(stop)
	wg.Wait()
	must(t, e.Compact(context.Background()))
	if lsm, vlog := e.Sizes(); lsm+vlog > bound/2 {
		t.Errorf("%d MiB on disk after Compact", (lsm+vlog)>>20)
	}
}

// TestDeletedDataGoesFromAnIdleStore: deleted data is freed although there are no more writes and no call of Compact.
func TestDeletedDataGoesFromAnIdleStore(t *testing.T) {
	long.Test(t)
	e := open(t, freshDir(t), busyUpkeep)
	const keys, valueSize = 700, 64 << 10
	value := noise(valueSize)
	e.SetNeeded(keys * valueSize)
	for i := range keys {
		w := begin(t, e)
		w.Set(fmt.Appendf(nil, "d%04d", i), value)
		must(t, w.Commit(nil))
	}
	if n := e.Merges(); n != 0 {
		t.Errorf("%d merges without garbage", n)
	}
	reader := read(t, e)
	w := begin(t, e)
	for i := range keys - 10 {
		w.Delete(fmt.Appendf(nil, "d%04d", i))
	}
	must(t, w.Commit([]byte("state")))
	e.SetNeeded(10 * valueSize)
	if e.shouldMerge() {
		t.Error("a merge beside a reader that needs all")
	}
	if got := scan(t, reader, ScanOptions{KeysOnly: true}); len(got) != keys {
		t.Errorf("the reader has %d keys of %d", len(got), keys)
	}
	reader.Close()
	began := time.Now()
	eventually(t, "the space is free", func() bool {
		lsm, vlog := e.Sizes()
		return lsm+vlog < keys*valueSize/3
	})
	t.Logf("free after %v", time.Since(began))
	if got := scan(t, read(t, e), ScanOptions{KeysOnly: true}); len(got) != 10 || string(e.State()) != "state" {
		t.Errorf("%d keys are left, state %q", len(got), e.State())
	}
	// No more merges must follow.
	eventually(t, "the merge is complete", func() bool { return e.Merges() > 0 })
	if n := e.Merges(); e.shouldMerge() {
		t.Errorf("one more merge after %d", n)
	}
}

// TestCloseDuringUpkeep closes the engine during collections, reads and syncs.
func TestCloseDuringUpkeep(t *testing.T) {
	for range long.Size(1, 5) {
		e := open(t, freshDir(t), func(c *Config) {
			c.GCEnabled = true
			c.GCInterval = time.Millisecond
			c.pollInterval = time.Millisecond
			c.ValueLogFileBytes = 1 << 20
		})
		value := make([]byte, 10_000)
		for i := range 1500 {
			commitAll(t, e, fmt.Sprint(i), put("da", string(value)))
		}
		ok := func(err error) bool {
			return err == nil || errors.Is(err, ErrClosed) || errors.Is(err, context.Canceled)
		}
		var wg sync.WaitGroup
		for _, step := range []func() error{
			func() error { return e.Compact(context.Background()) },
			e.Sync,
			func() error { return tryCommit(e, 1, []entry{put("db", "")}) },
			func() error {
				r, err := e.Read()
				if err != nil {
					return err
				}
				defer r.Close()
				v, _, err := r.Get([]byte("da"))
				if err == nil && !bytes.Equal(v, value) {
					return errors.New("wrong value")
				}
				return err
			},
			func() error { e.Stats(); return e.Err() },
		} {
			wg.Go(func() {
				for !errors.Is(e.data.Usable(), ErrClosed) {
					if err := step(); !ok(err) {
						t.Error(err)
					}
				}
			})
		}
		must(t, e.Close())
		wg.Wait()
	}
}

// TestCompactEndsWithItsContext: Compact returns when its context is cancelled.
func TestCompactEndsWithItsContext(t *testing.T) {
	e := open(t, freshDir(t))
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := e.Compact(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
	must(t, e.Compact(context.Background()))
}

// TestDeletesFreeAFullDisk: the tables fill nearly the whole disk, but their data is no longer needed. A merge then
// writes little, so it must run although there is little space.
func TestDeletesFreeAFullDisk(t *testing.T) {
	long.Test(t)
	const disk = 450 << 20
	dir := freshDir(t)
	e := open(t, dir, busyUpkeep, func(c *Config) {
		c.MinFreeBytes = 64 << 20
		c.freeBytes = func(string) (uint64, error) {
			used, err := files.DirBytes(dir)
			return disk - min(disk, used), err
		}
	})
	value := noise(64 << 10)
	n := 0
	for since := time.Now(); time.Since(since) < time.Second; { // longer than a collection of the log takes
		if e.Full() || e.reserve() > 138<<20 { // don't write faster than Badger compacts on such a small disk
			continue
		}
		since = time.Now()
		commitAll(t, e, "", put(fmt.Sprintf("d%06d", n), string(value)))
		n++
		e.SetNeeded(uint64(n * len(value)))
	}
	for i := range n {
		commitAll(t, e, "", del(fmt.Sprintf("d%06d", i)))
	}
	e.SetNeeded(0)
	eventually(t, "there is space again", func() bool { return !e.Full() })
}

// TestTrimsAndMergesNeedNoSpace: trims and merges are allowed when deletes have to wait, because nothing else frees
// space.
func TestTrimsAndMergesNeedNoSpace(t *testing.T) {
	for _, memTable := range []int64{MinMemTableBytes, 32 << 20, 64 << 20, MaxMemTableBytes} {
		free := uint64(1 << 40)
		e := &Engine{cfg: Config{
			MemTableBytes: memTable, MinFreeBytes: 256 << 20, freeBytes: func(string) (uint64, error) { return free, nil },
		}.withDefaults()}
		var err error
		e.supervisor, err = supervisor.New(e.supervision())
		must(t, err)
		e.SetNeeded(1 << 40)
		use := func(bytes int64) {
			free -= uint64(bytes)
			must(t, e.supervisor.AwaitSpace(0)) // measures the free space
		}
		use(e.Room() * commitCost)
		// The last commits may fill the memtable. Badger then writes it to level 0.
		merges := func() bool {
			use(memTable)
			defer use(-memTable)
			return e.hasSpace(tree.MergeStep{Bytes: e.firstStepBytes() + uint64(memTable)}, e.flushBytes())
		}
		const trim = 4 << 20
		if space := e.Room(); space > 0 || !e.MayFree(trim) || !merges() {
			t.Errorf("memtables of %d MiB, %d MiB free, space for %d bytes: trims go on %v, merges %v", memTable>>20, free>>20, space, e.MayFree(trim), merges())
		}
		for e.MayFree(trim / 100) {
			use(trim / 100)
		}
		if !merges() {
			t.Errorf("memtables of %d MiB, %d MiB free: trims have used the space of the merge that follows them", memTable>>20, free>>20)
		}
	}
}

// openLayered returns an engine with about 24 MiB in level 0, and with a table below level 1. Its memtable is empty and
// Badger's compactors are off, so only a merge changes its files.
func openLayered(t *testing.T, dir string, change func(*Config)) *Engine {
	t.Helper()
	still := func(c *Config) {
		c.tune = func(o badger.Options) badger.Options { return o.WithNumCompactors(0) }
	}
	value := string(noise(64 << 10))
	fill := func(bytes int) {
		e := open(t, dir, still)
		for n := range bytes / len(value) {
			commitAll(t, e, "", put(fmt.Sprintf("d%06d", n), value))
		}
		must(t, e.Close()) // writes the memtable to level 0
	}
	fill(2 << 20)
	e := open(t, dir, func(c *Config) {
		c.tune = func(o badger.Options) badger.Options { return o.WithNumLevelZeroTables(1).WithLevelOneSize(1 << 20) }
	})
	eventually(t, "a table is below level 1", func() bool { return e.upperBytes() == 0 })
	must(t, e.Close())
	fill(24 << 20)
	return open(t, dir, still, change)
}

// TestDeletesLeaveOnlyTheReserve: with a node's defaults, deletes leave 85 MiB for the supervisor, and for a merge 48 MiB and the
// size of levels 0 and 1. The figures in docs/run/sizing.md and in TestFaultDeletesBesideAFiller
// follow from these.
func TestDeletesLeaveOnlyTheReserve(t *testing.T) {
	long.Test(t)
	var free atomic.Uint64
	free.Store(1 << 40)
	e := openLayered(t, freshDir(t), func(c *Config) {
		c.MinFreeBytes = 256 << 20
		c.freeBytes = func(string) (uint64, error) { return free.Load(), nil }
		c.pollInterval = time.Hour // only the test measures the free space
	})
	for mib, want := range map[uint64]bool{133: false, 134: true} {
		free.Store(mib<<20 + e.upperBytes())
		must(t, e.supervisor.AwaitSpace(0)) // measures the new free space
		if space := e.Room(); !e.Full() || (space > 0) != want {
			t.Errorf("%d MiB free: full %v, space for %d bytes; want full, and space: %v", free.Load()>>20, e.Full(), space, want)
		}
	}
}

// TestMergeGainsSpaceForDeletes: some space is left, but less than the next delete needs, so deletes wait. There is little
// garbage, but a merge that empties levels 0 and 1 still gains space.
func TestMergeGainsSpaceForDeletes(t *testing.T) {
	long.Test(t)
	var free atomic.Uint64
	free.Store(1 << 40)
	e := openLayered(t, freshDir(t), func(c *Config) {
		c.freeBytes = func(string) (uint64, error) { return free.Load(), nil }
	})
	must(t, e.supervisor.AwaitSpace(0)) // measures the reserve for these tables
	e.SetNeeded(1 << 40)
	if e.shouldMerge() {
		t.Error("a merge pays that frees nothing")
	}
	free.Store(free.Load() - uint64(e.Room())*commitCost + 3<<20)
	must(t, e.supervisor.AwaitSpace(0)) // measures the new free space
	if space := e.Room(); space <= 0 || space >= mergeBelowBytes || !e.shouldMerge() {
		t.Errorf("space for %d bytes, and no merge makes more", space)
	}
}

// TestMergesLeaveTheLastSpace: the disk has space for the memtable that a merge writes out first, but then not for the
// first step. The merge must not begin, or the space that it has used would stay used and end the node.
func TestMergesLeaveTheLastSpace(t *testing.T) {
	long.Test(t)
	var disk atomic.Int64
	disk.Store(1 << 40)
	dir := freshDir(t)
	free := func(string) (uint64, error) {
		n, err := files.DirBytes(dir)
		return uint64(max(0, disk.Load()-int64(n))), err
	}
	e := openLayered(t, dir, func(c *Config) {
		c.MinFreeBytes, c.freeBytes = 256<<20, free
		c.pollInterval = time.Hour // only the test measures the free space
	})
	stop := int64(e.cfg.MinFreeBytes / 3)
	size, err := files.DirBytes(dir)
	must(t, err)
	e.SetNeeded(1 << 40)
	mergeWith := func(space int64) {
		disk.Store(int64(size) + space)
		must(t, e.supervisor.AwaitSpace(0)) // measures the new free space
		must(t, e.freeGarbage(t.Context(), e.hasSpace))
	}
	tight := max(stop, stop/2+int64(e.firstStepBytes())+2*e.cfg.MemTableBytes) + 1<<20
	mergeWith(tight)
	if left, err := free(dir); err != nil || int64(left) != tight {
		t.Fatalf("a merge began with %d MiB free and left %d MiB: %v", tight>>20, left>>20, err)
	}
	mergeWith(2 * tight)
	if n := e.upperBytes(); n > 0 {
		t.Errorf("with %d MiB free, a merge left %d bytes in the levels 0 and 1", 2*tight>>20, n)
	}
}

func TestStatsCountPendingWrites(t *testing.T) {
	e := open(t, freshDir(t))
	must(t, e.data.Write("test", func() error {
		if n := e.Stats().PendingWrites; n != 1 {
			t.Errorf("%d writes are pending during a write", n)
		}
		return nil
	}))
	if n := e.Stats().PendingWrites; n != 0 {
		t.Errorf("%d writes are pending after the write", n)
	}
}
