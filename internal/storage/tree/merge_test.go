package tree

import (
	"sync"
	"testing"

	badger "github.com/dgraph-io/badger/v2"
	sst "github.com/dgraph-io/badger/v2/table"

	"github.com/settkv/sett/internal/storage/table"
	"github.com/settkv/sett/test/badgertest"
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

func TestMergeTakesDeletionsThatACompactionHasRewritten(t *testing.T) {
	t.Parallel()
	a := newAppending(t, tinyTables(t))
	a.put("b", []byte("deleted"))
	a.put("y", []byte("deleted"))
	a.flush()
	a.sink(deepLevel)
	a.put("b", nil)
	a.put("c", []byte("kept"))
	a.put("y", nil)
	a.flush()
	rewrite := sync.OnceFunc(func() { // it also splits the table of b and c
		a.extend("b", 150)
		a.put("z", []byte("new"))
		a.flush()
		a.sink(1)
	})

	done, err := a.tree.Merge(func(s MergeStep) bool {
		if s.Level == 1 {
			rewrite()
		}
		return true
	})

	if !done || err != nil {
		t.Fatalf("done %v, %v", done, err)
	}
	for _, key := range []string{"b", "y"} {
		if _, _, found, err := a.tree.Get([]byte(key), 2); found || err != nil {
			t.Errorf("a table still has the deleted value of %s (%v)", key, err)
		}
	}
	a.compare()
}

func TestMergeTakesATableThatWasSplitIntoTidyOnes(t *testing.T) {
	t.Parallel()
	a := newAppending(t, tinyTables(t))
	a.put("b", []byte("first"))
	a.put("c", []byte("last"))
	a.flush()
	in := a.tree.open.Load()
	a.sink(1)
	former := in.levels[1].List()[0]
	a.extend("b", 150)
	a.flush()
	a.sink(1)
	parts := len(overlapping(in.levels[1].List(), []*sst.Table{former}))

	err := a.tree.compact(job{level: 1, former: former}, new(table.Builder))

	left := len(overlapping(in.levels[1].List(), []*sst.Table{former}))
	if err != nil || parts < 2 || left > 0 {
		t.Errorf("%d of %d parts are left (%v)", left, parts, err)
	}
	a.compare()
}
