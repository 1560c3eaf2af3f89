package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
)

// burstEngine opens an engine whose writes wait at three tables on level 0.
func burstEngine(t *testing.T, free uint64) *Engine {
	t.Helper()
	return open(t, freshDir(t), func(c *Config) {
		c.NumLevelZeroTables, c.NumLevelZeroTablesStall = 2, 3
		c.freeBytes = func(string) (uint64, error) { return free, nil }
	})
}

// fillMemTables writes enough to fill n memtables. It returns the highest number of tables that level 0 had.
func fillMemTables(e *Engine, w *Writer, n int) (most int) {
	value := make([]byte, 64<<10)
	for i := range n * MinMemTableBytes / len(value) {
		w.Set(fmt.Appendf(nil, "k%06d", i), value)
		most = max(most, e.data.LevelZero())
	}
	return most
}

func TestBigCommitDoesNotWaitForCompactions(t *testing.T) {
	long.Test(t)
	e := burstEngine(t, 100<<30)
	w := begin(t, e)
	defer w.Discard()
	fillMemTables(e, w, 14)
	// Up to three memtables may be unwritten, and a compaction before the burst may have taken two tables.
	if n := e.data.LevelZero(); n < 8 || !e.Backlogged() {
		t.Errorf("level 0 has only %d tables", n)
	}
	must(t, w.Commit(nil))
	commitAll(t, e, "", put("a", "b"))
	for deadline := time.After(time.Minute); e.Backlogged(); {
		select {
		case <-deadline:
			t.Fatal("compactions have not resumed")
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func TestBigCommitWaitsForCompactionsOnASmallDisk(t *testing.T) {
	long.Test(t)
	e := burstEngine(t, 400<<20)
	w := begin(t, e)
	defer w.Discard()
	if n := fillMemTables(e, w, 12); n > 8 {
		t.Errorf("level 0 had %d tables", n)
	}
	must(t, w.Commit(nil))
}
