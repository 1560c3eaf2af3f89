package tree

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	badger "github.com/dgraph-io/badger/v2"
	sst "github.com/dgraph-io/badger/v2/table"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
	"github.com/settkv/sett/test/badgertest"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// appending is a database with series, and what it must hold.
type appending struct {
	*growing
	want map[string][]byte // nil if the key is deleted
}

func newAppending(t *testing.T, opt badger.Options) *appending {
	t.Helper()
	a := &appending{growingWith(t, opt), map[string][]byte{}}
	a.tree.SeriesSpace = 'p'
	a.db.SetDiscardTs(math.MaxUint64)
	return a
}

func (a *appending) put(key string, value []byte) {
	a.ts++
	a.want[key] = value
	commitAt(a.t, a.tree, a.ts, []byte(key), value)
}

// extend appends n values to a series, and changes keys before and after all series.
func (a *appending) extend(series string, n int) {
	for range n {
		a.put(fmt.Sprintf("%s%06d", series, a.ts), badgertest.Value(int(a.ts)))
	}
	for _, key := range []string{"c", "p", "q"} {
		a.put(key, fmt.Append(nil, a.ts))
	}
}

func (a *appending) compare() {
	a.t.Helper()
	for key, want := range a.want {
		if got, _, _, err := a.tree.Get([]byte(key), a.ts); err != nil || !bytes.Equal(got, want) {
			a.t.Fatalf("key %q at %d: %d bytes, want %d (%v)", key, a.ts, len(got), len(want), err)
		}
	}
}

func (a *appending) deepTables() []*sst.Table { return a.tree.open.Load().levels[deepLevel].List() }

// sink compacts the levels above end.
func (a *appending) sink(end int) {
	for level := range end {
		for a.tree.open.Load().levels[level].Count() > 0 {
			j := job{level: level, newest: anyTable, mayMove: level >= deepLevel}
			check.Must(a.t, a.tree.compact(j, new(table.Builder)))
		}
	}
}

func TestTwoSeriesAreWrittenOnce(t *testing.T) {
	t.Parallel()
	a := newAppending(t, tinyTables(t))
	var tails []*sst.Table
	for round := range 5 {
		a.extend("p1", 20)
		a.extend("p\xff", 20)
		a.flush()
		tails = append(tails, a.deepTables()...)
		upper := a.tree.open.Load().levels[0].List()
		if len(tails) != 2*(round+1) || len(upper) != 1 || upper[0].Size() > 2<<10 {
			t.Fatalf("round %d: tables %v", round, a.db.Tables(false))
		}
		a.sink(deepLevel + 1)
	}
	for _, tail := range tails {
		if !slices.Contains(a.ids(), tail.ID()) {
			t.Errorf("table %d was rewritten", tail.ID())
		}
	}
	a.compare()
}

func TestRemnantsShareATable(t *testing.T) {
	t.Parallel()
	opt := tinyTables(t)
	a := newAppending(t, opt)
	a.put("deleted", []byte("deep"))
	a.flush()
	a.sink(1)
	a.put("deleted", nil)
	for round := range 5 {
		a.put(fmt.Sprint("only", round), []byte("here"))
		a.extend("p1", 20)
		a.flush()
		if n := a.tree.LevelZero(); n != 1 {
			t.Fatalf("round %d: %d tables on level 0", round, n)
		}
		a.compare()
	}
	check.Must(t, a.db.Close())
	a.open(opt)
	a.compare()
}

func TestTinyFlushesLeaveAMuchBiggerTable(t *testing.T) {
	t.Parallel()
	a := newAppending(t, tinyTables(t).WithMaxTableSize(1<<20))
	a.tree.FlushesEarly = true
	a.extend("k", 200)
	a.flush()
	big := a.ids()[0]
	for i := range 5 {
		a.put(fmt.Sprint("only", i), []byte("here"))
		a.flush()
	}
	if ids := a.ids(); len(ids) != 2 || !slices.Contains(ids, big) {
		t.Errorf("the tables are %v, want %d and one more", ids, big)
	}
	a.compare()
}

func TestFlushLeavesTheRemnantOfARunningCompaction(t *testing.T) {
	t.Parallel()
	opt, meanwhile := tinyTables(t), func() {}
	a := newAppending(t, opt.WithLogger(atMessage{opt.Logger, CompactionMessage, func() { meanwhile() }}))
	a.extend("p1", 20)
	a.flush()
	meanwhile = sync.OnceFunc(func() {
		for round := range 4 { // these remnants share a table of their own
			a.put(fmt.Sprint("only", round), []byte("here"))
			a.extend("p1", 20)
			a.flush()
			if n := a.tree.LevelZero(); n != 2 {
				t.Fatalf("round %d: %d tables on level 0", round, n)
			}
		}
	})
	check.Must(t, a.tree.compact(job{newest: anyTable}, new(table.Builder)))
	a.compare()
	check.Must(t, a.db.Close())
	a.open(opt)
	a.compare()
}

func TestMergeFindsARemnantInANewerTable(t *testing.T) {
	t.Parallel()
	a := newAppending(t, tinyTables(t))
	a.extend("p1", 20)
	a.flush()
	first := job{newest: newestID(a.tree.open.Load().levels)}
	a.extend("p1", 20)
	a.flush()
	done, err := a.tree.steps(first, func(MergeStep) bool { return true })
	if n := a.tree.LevelZero(); !done || n != 0 {
		t.Errorf("done: %t, %v; %d tables stay on level 0", done, err, n)
	}
}

func TestFlushFailsAtACorruptRemnant(t *testing.T) {
	t.Parallel()
	db, tree, failed := openManaged(t, tinyTables(t))
	tree.SeriesSpace = 'p'
	a := &appending{&growing{t: t, db: db, tree: tree}, map[string][]byte{}}
	for i := range 8 { // the search for the tail does not read the first block
		a.put(fmt.Sprint("a", i), badgertest.Value(i))
	}
	a.extend("p1", 20)
	a.flush()
	badgertest.FlipBit(t, tree.open.Load().levels[0].List()[0].Filename(), 200)
	a.extend("p1", 20)
	tree.Flush()
	badgertest.Eventually(t, "the flush ends", func() bool { return len(failed) > 0 || len(a.deepTables()) == 2 })
	if len(failed) == 0 || !errors.Is(<-failed, dbdir.ErrCorrupt) {
		t.Error("the flush has not reported the corrupt block")
	}
}

// Keys of the series come in any order beside running compactors. Badger checks at its open that no tables overlap.
func TestTailsHideNothing(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Log("seed", seed)
	rnd, opt := rand.New(rand.NewPCG(seed, 0)), tinyTables(t).WithLevelOneSize(16<<10).WithNumLevelZeroTables(2)
	a := newAppending(t, opt)
	for _, space := range []byte{'p', 0, 'p'} { // 0 is a version without series
		a.tree.SeriesSpace = space
		a.tree.startCompactors(a.tree.open.Load())
		for range 30 {
			a.extend([]string{"p\x00", "p\x01", "p\xff"}[rnd.IntN(3)], 1+rnd.IntN(50))
			keys := slices.Sorted(maps.Keys(a.want))
			for range 8 {
				key := keys[len(keys)-1-rnd.IntN(1+rnd.IntN(len(keys)))]
				a.put(key, [][]byte{nil, badgertest.Value(int(a.ts))}[rnd.IntN(2)])
			}
			a.compare()
		}
		check.Must(t, a.db.Close())
		a.open(opt)
		a.db.SetDiscardTs(math.MaxUint64)
		a.compare()
	}
}

func TestTailBesideACompactionOfItsLevel(t *testing.T) {
	t.Parallel()
	opt, meanwhile := tinyTables(t), func() {}
	a := newAppending(t, opt.WithLogger(atMessage{opt.Logger, CompactionMessage, func() { meanwhile() }}))
	a.extend("p1", 2)
	a.flush()
	a.sink(1)
	meanwhile = sync.OnceFunc(func() {
		for i := range 30 {
			a.put(fmt.Sprint("p1z", i), badgertest.Value(i))
		}
		a.flush()
	})
	a.sink(deepLevel)
	a.compare()
}

func TestTailAvoidsATableThatSpansIt(t *testing.T) {
	t.Parallel()
	a := newAppending(t, tinyTables(t))
	a.tree.SeriesSpace = 0
	a.put("z", []byte("last"))
	a.extend("p1", 2)
	a.flush()
	a.sink(deepLevel)
	a.tree.SeriesSpace = 'p'
	for _, want := range []int{0, 1} { // the compaction divides the old table
		before := len(a.deepTables())
		a.extend("p1", 30)
		a.flush()
		a.compare()
		if tails := len(a.deepTables()) - before; tails != want {
			t.Errorf("%d tails, want %d", tails, want)
		}
		a.sink(deepLevel)
	}
}

// A block that can't be read might have the newest key of the series.
func TestFlushFailsWithoutTheEndOfASeries(t *testing.T) {
	t.Parallel()
	db, tree, failed := openManaged(t, tinyTables(t).WithBlockSize(16<<10))
	tree.SeriesSpace = 'p'
	a := &appending{&growing{t: t, db: db, tree: tree}, map[string][]byte{}}
	a.extend("p1", 30)
	a.flush()
	badgertest.FlipBit(t, a.deepTables()[0].Filename(), 8000)
	a.extend("p1", 30)
	tree.Flush()
	badgertest.Eventually(t, "the flush ends", func() bool { return len(failed) > 0 || tree.LevelZero() == 2 })
	if len(failed) == 0 || !errors.Is(<-failed, dbdir.ErrCorrupt) {
		t.Error("the flush has not reported the corrupt block")
	}
}

func TestRareValuesShareTheirTables(t *testing.T) {
	t.Parallel()
	const rounds = 20
	a := newAppending(t, tinyTables(t))
	for range rounds {
		a.extend("p1", 1)
		a.flush()
		a.sink(deepLevel + 1)
	}
	a.compare()
	if n := len(a.ids()); n > 4 {
		t.Errorf("%d values take %d tables", rounds, n)
	}
}

func TestMergeJoinsNearlyEmptyTables(t *testing.T) {
	t.Parallel()
	a := newAppending(t, tinyTables(t))
	for round := range 8 {
		for _, value := range [][]byte{badgertest.Value(round), nil} {
			for i := range 20 {
				a.put(fmt.Sprint("p1", round, "-", i), value)
			}
			a.put(fmt.Sprint("p1", round, "-kept"), []byte("v"))
			a.flush()
			a.sink(deepLevel)
		}
	}
	_, err := a.tree.Merge(func(MergeStep) bool { return true })
	a.compare()
	if n := len(a.ids()); n > 2 || err != nil {
		t.Errorf("%d tables are left: %v", n, err)
	}
}
