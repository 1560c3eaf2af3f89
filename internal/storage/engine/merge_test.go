package engine

import (
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/tree"
	"github.com/settkv/sett/test/long"
)

// On a nearly full disk, a merge can have space for its first step and not for a later one. It is then retried every few
// seconds, and must not use up the rest of the disk.
func TestIncompleteMergesUseNoSpace(t *testing.T) {
	long.Test(t)
	e := openLayered(t, freshDir(t), func(*Config) {})
	size := func() uint64 {
		lsm, vlog := e.Sizes()
		return lsm + vlog
	}
	before := size()
	for range 3 {
		done, err := e.merge(t.Context(), func(s tree.MergeStep, _ uint64) bool { return s.Level == 0 })
		if done || err != nil {
			t.Fatalf("the merge is complete: %v, %v", done, err)
		}
	}
	if after := size(); after > before+64<<10 {
		t.Errorf("the files have grown from %d to %d KiB", before>>10, after>>10)
	}
}

// filledEngine returns an engine that merges only on request, with enough data for a merge.
func filledEngine(t *testing.T) *Engine {
	t.Helper()
	e := open(t, freshDir(t), func(c *Config) { c.pollInterval = time.Hour })
	value := make([]byte, MaxValueBytes)
	for i := range 2 * mergeMinBytes / MaxValueBytes {
		_, _ = rand.Read(value) // it never fails
		commitAll(t, e, "", put(fmt.Sprintf("d%04d", i), string(value)))
	}
	must(t, e.Compact(t.Context()))
	return e
}

// mergeIsDue reports whether e would merge after its pause.
func mergeIsDue(e *Engine, needed uint64) bool {
	e.SetNeeded(needed)
	e.garbage.mu.Lock()
	e.garbage.rest, e.garbage.backoff = 0, 0
	e.garbage.mu.Unlock()
	e.shouldMerge() // the estimate settles at the second call
	return e.shouldMerge()
}

func TestOverheadGoesWithItsData(t *testing.T) {
	long.NoRace(t)
	t.Parallel()
	e := filledEngine(t)
	for merges := 0; mergeIsDue(e, mergeMinBytes/4); merges++ {
		if merges == 10 {
			t.Fatal("merges that free nothing don't end")
		}
		must(t, e.freeGarbage(t.Context(), e.hasSpace))
	}
	if !mergeIsDue(e, 0) {
		t.Errorf("nothing of %d MiB is needed, and no merge is due", e.tree.DataBytes()>>20)
	}
}

func TestGarbageThatAMergeMissesIsNoOverhead(t *testing.T) {
	long.NoRace(t)
	t.Parallel()
	e := filledEngine(t)
	e.SetNeeded(0)
	e.tree.FlushesEarly = false // or thousands of small flushes would be joined before level 0 is full
	overlapAll := func() { commitAll(t, e, "", put("a", ""), del("z")) }
	overlapAll() // so that the merge has a step at level 1
	must(t, e.freeGarbage(t.Context(), func(s tree.MergeStep, _ uint64) bool {
		// A compaction runs beside the merge. The engine can't know whether it has kept deletions from the merge.
		for before := e.tree.Compactions(); s.Level == 1 && e.tree.Compactions() == before; {
			overlapAll()
			if e.flush(t.Context()) != nil {
				return false
			}
		}
		return true
	}))
	if !mergeIsDue(e, 0) {
		t.Errorf("%d MiB of garbage are left, and no merge is due", e.tree.DataBytes()>>20)
	}
}

// Deletes have used up all space but the reserve. Their one table overlaps more data than the reserve could hold.
func TestReserveIsEnoughForAnyMerge(t *testing.T) {
	long.Test(t)
	const keys = 900
	var disk atomic.Int64
	disk.Store(1 << 40)
	e := open(t, freshDir(t), func(c *Config) {
		c.MemTableBytes = 16 << 20
		c.pollInterval = time.Hour // only the test merges
		c.freeBytes = func(dir string) (uint64, error) {
			used, err := files.DirBytes(dir)
			return uint64(max(0, disk.Load()-int64(used))), err
		}
		c.tune = func(o badger.Options) badger.Options {
			return hook(o, func(format string) {
				if format != tree.CommitMessage {
					return
				}
				if free, err := c.freeBytes(o.Dir); free == 0 && err == nil {
					t.Error("new tables have filled the disk")
				}
			})
		}
	})
	value := string(noise(MaxValueBytes))
	for i := range keys {
		commitAll(t, e, "", put(fmt.Sprintf("d%04d", i), value))
	}
	must(t, e.Compact(t.Context()))
	for i := 0; i < keys; i += 10 {
		commitAll(t, e, "", del(fmt.Sprintf("d%04d", i)))
	}
	const needed = keys * MaxValueBytes * 9 / 10
	e.SetNeeded(needed)
	must(t, e.supervisor.AwaitSpace(0)) // measures the reserve
	disk.Add(-e.Available())
	must(t, e.supervisor.AwaitSpace(0)) // measures the new free space
	done, err := e.merge(t.Context(), e.hasSpace)
	if left := e.tree.DataBytes(); !done || err != nil || left > needed+1<<20 {
		t.Errorf("done %v, %v; the tables have %d MiB, and %d are needed", done, err, left>>20, needed>>20)
	}
}
