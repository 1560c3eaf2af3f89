package tree

import (
	"bytes"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/test/badgertest"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// growing is a database with tables of about 55 keys, and what it must hold.
type growing struct {
	t      *testing.T
	db     *badger.DB
	tree   *Tree
	ts     uint64
	values [][]byte // nil if the key is deleted
}

func newGrowing(t *testing.T) *growing {
	t.Helper()
	return growingWith(t, tinyTables(t))
}

func growingWith(t *testing.T, opt badger.Options) *growing {
	t.Helper()
	g := &growing{t: t}
	g.open(opt)
	t.Cleanup(func() { _ = g.db.Close() })
	return g
}

func (g *growing) open(opt badger.Options) { g.db, g.tree, _ = openManaged(g.t, opt) }

func (g *growing) flush() {
	awaitFlushes(g.t, g.tree)
	g.tree.Flush()
	awaitFlushes(g.t, g.tree)
}

func (g *growing) set(k int, v []byte) {
	g.ts++
	g.values[k] = v
	commitAt(g.t, g.tree, g.ts, badgertest.Key(k), v)
}

func (g *growing) grow(n int) {
	for range n {
		g.values = append(g.values, nil)
		g.set(len(g.values)-1, badgertest.Value(int(g.ts)))
	}
}

// merge writes the first and the last key again, so that the merge spans all tables, and merges.
func (g *growing) merge() {
	g.set(0, badgertest.Value(int(g.ts)))
	g.grow(1)
	g.flush()
	_, err := g.tree.Merge(func(MergeStep) bool { return true })
	check.Must(g.t, err)
}

// verify compares the values, and returns how many entries the tables have beyond them.
func (g *growing) verify() (garbage int) {
	g.t.Helper()
	for k, want := range g.values {
		if got, _, _, err := g.tree.Get(badgertest.Key(k), g.ts); err != nil || !bytes.Equal(got, want) {
			g.t.Fatalf("key %d at %d: %d bytes, want %d (%v)", k, g.ts, len(got), len(want), err)
		}
		if want != nil {
			garbage--
		}
	}
	c := g.tree.NewCursor(g.ts, false)
	defer c.Close()
	for c.Seek(badgertest.Key(0)); c.Valid(); c.Next() {
		garbage++
	}
	return garbage
}

func (g *growing) ids() (ids []uint64) {
	for _, t := range g.db.Tables(false) {
		ids = append(ids, t.ID)
	}
	return ids
}

func TestMergeRewritesOnlyTablesThatChange(t *testing.T) {
	t.Parallel()
	g := newGrowing(t)
	g.db.SetDiscardTs(math.MaxUint64)
	g.grow(1000)
	g.merge()
	before := g.ids()
	g.set(500, nil)
	g.merge()
	gone := slices.DeleteFunc(slices.Clone(before), func(id uint64) bool { return slices.Contains(g.ids(), id) })
	if len(before) < 15 || len(gone) > 3 {
		t.Errorf("a change of three keys has replaced %d of %d tables", len(gone), len(before))
	}
	if garbage := g.verify(); garbage != 0 {
		t.Errorf("%d entries of garbage are left", garbage)
	}
}

// TestSparedTablesHideNothing changes a few keys between merges, while a reader keeps some of the old versions.
func TestSparedTablesHideNothing(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Log("seed", seed)
	rnd, g := rand.New(rand.NewPCG(seed, 0)), newGrowing(t)
	g.grow(500)
	for round := range 40 {
		if round%2 == 0 {
			g.db.SetDiscardTs(g.ts)
		}
		g.grow(rnd.IntN(50))
		for range rnd.IntN(6) {
			g.set(rnd.IntN(len(g.values)), [][]byte{nil, badgertest.Value(int(g.ts))}[rnd.IntN(2)])
		}
		g.merge()
		g.verify()
	}
	g.db.SetDiscardTs(math.MaxUint64)
	g.merge()
	if garbage := g.verify(); garbage != 0 {
		t.Errorf("%d entries of garbage are left", garbage)
	}
	if tables := len(g.ids()); tables > len(g.values)/15 {
		t.Errorf("%d keys take %d tables", len(g.values), tables)
	}
}

func TestMergeFreesTablesThatNoNewTableOverlaps(t *testing.T) {
	t.Parallel()
	g := newGrowing(t)
	g.grow(300)
	for k := 100; k < 200; k++ {
		g.set(k, nil)
	}
	g.merge() // keeps the deleted values for a reader
	if g.verify() == 0 {
		t.Fatal("the first merge has left no garbage")
	}
	g.db.SetDiscardTs(math.MaxUint64)
	_, err := g.tree.Merge(func(MergeStep) bool { return true })
	check.Must(t, err)
	if garbage := g.verify(); garbage != 0 {
		t.Errorf("%d entries of garbage are left", garbage)
	}
}
