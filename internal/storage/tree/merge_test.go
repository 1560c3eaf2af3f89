package tree

import (
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/testing/badgertest"
)

// TestMerge: a merge can be stopped before each step. The compactions of full levels continue meanwhile, so that writes don't
// have to wait.
func TestMerge(t *testing.T) {
	t.Parallel()
	dir := badgertest.Deep(t, badgertest.Plain)
	write := func(db *badger.DB, from int) {
		t.Helper()
		wb := db.NewWriteBatch()
		for i := range badgertest.DeepKeys {
			if err := wb.Set(badgertest.Key(from+i), badgertest.Value(i)); err != nil {
				t.Fatal(err)
			}
		}
		if err := wb.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	db, err := badger.Open(badgertest.DeepOptions(dir).WithNumCompactors(0))
	if err != nil {
		t.Fatal(err)
	}
	write(db, 0)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}

	db, tree, _ := openVerified(t, badgertest.DeepOptions(dir).WithNumLevelZeroTables(1))
	count := func(level int) (n int) {
		for _, table := range db.Tables(false) {
			if table.Level == level {
				n++
			}
		}
		return n
	}
	if done, err := tree.Merge(func(MergeStep) bool { return false }); done || err != nil {
		t.Errorf("a merge that may do nothing: done %v, %v", done, err)
	}
	steps := 0
	done, err := tree.Merge(func(MergeStep) bool {
		if steps++; steps == 1 {
			write(db, badgertest.DeepKeys)
			badgertest.Eventually(t, "level 0 is compacted during the merge", func() bool { return count(0) == 0 && count(1) > 0 })
		}
		return true
	})
	if !done || err != nil || steps == 0 {
		t.Errorf("done %v after %d steps, %v", done, steps, err)
	}
	for {
		done, err := tree.Merge(func(MergeStep) bool { return true })
		if !done || err != nil {
			t.Fatalf("done %v, %v", done, err)
		}
		if count(2) == len(db.Tables(false)) {
			break
		}
	}
}

// TestLevelZeroIsCompactedDuringALongStep holds the levels 2 and 3, as a step of a merge does, while level 1 is full.
func TestLevelZeroIsCompactedDuringALongStep(t *testing.T) {
	t.Parallel()
	db, tree, _ := openManaged(t, badgertest.Options(t.TempDir()).WithNumLevelZeroTables(1).WithLevelOneSize(1))
	defer db.Close()
	in := tree.open.Load()
	tree.startCompactors(in)
	defer in.release(in.hold(job{level: deepLevel}))
	commitAt(t, tree, 1, badgertest.Key(1), badgertest.Value(1))
	for i := 2; i <= 3; i++ {
		tree.Flush()
		commitAt(t, tree, uint64(i), badgertest.Key(i), badgertest.Value(i))
		awaitFlushes(t, tree)
		badgertest.Eventually(t, "level 0 is compacted", func() bool { return in.levels[0].Count() == 0 })
	}
}
