package tree

import (
	"math"
	"math/rand/v2"
	"testing"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/test/badgertest"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func noSpace(uint64) bool { return false }

func tableBytes(t *testing.T, dir string) uint64 {
	t.Helper()
	size, err := files.DirBytes(dir, ".sst")
	if err != nil {
		t.Error(err)
	}
	return size
}

func TestMergeOnAFullDiskNeedsAFewTables(t *testing.T) {
	t.Parallel()
	opt := tinyTables(t)
	var peak uint64
	measure := func() { peak = max(peak, tableBytes(t, opt.Dir)) }
	g := growingWith(t, opt.WithLogger(atMessage{opt.Logger, CommitMessage, measure}))
	g.db.SetDiscardTs(math.MaxUint64)
	g.grow(2000)
	g.merge()
	for k := 1; k < 2000; k += 20 {
		g.set(k, nil)
	}
	g.flush()
	before := tableBytes(t, opt.Dir)
	peak, g.tree.Affords = 0, noSpace
	free := 2 * uint64(opt.MaxTableSize)
	done, err := g.tree.Merge(func(s MergeStep) bool { return s.Bytes <= free })
	if garbage := g.verify(); !done || err != nil || garbage > 0 || peak > before+free {
		t.Errorf("done %v, %v; %d entries of garbage; %d bytes grew to %d", done, err, garbage, before, peak)
	}
}

func TestMergeMayEndAfterAnySlice(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Log("seed", seed)
	rnd, g := rand.New(rand.NewPCG(seed, 0)), newGrowing(t)
	g.tree.Affords = noSpace
	g.grow(500)
	g.merge()
	stopped := 0
	for range 25 {
		for range 20 {
			g.set(rnd.IntN(len(g.values)), [][]byte{nil, badgertest.Value(int(g.ts))}[rnd.IntN(2)])
		}
		g.db.SetDiscardTs(g.ts - 10)
		g.flush()
		asked, limit := 0, 1+rnd.IntN(12)
		done, err := g.tree.Merge(func(MergeStep) bool {
			asked++
			return asked <= limit
		})
		check.Must(t, err)
		if done != (asked <= limit) {
			t.Fatalf("done %v after %d questions, of which %d got a yes", done, asked, limit)
		}
		if !done {
			stopped++
		}
		check.Must(t, compactOnce(g.tree, 1+rnd.IntN(2)))
		g.verify()
	}
	g.db.SetDiscardTs(math.MaxUint64)
	g.merge()
	if garbage := g.verify(); garbage != 0 || stopped == 0 {
		t.Errorf("%d entries of garbage are left after %d stopped merges", garbage, stopped)
	}
}

func TestTablesAreUnpackedOnlyIfTheyFit(t *testing.T) {
	t.Parallel()
	const keys, valueBytes = 500, 900
	for free, unpacks := range map[uint64]bool{keys * valueBytes / 2: false, keys * valueBytes * 2: true} {
		opt := tinyTables(t)
		g := growingWith(t, opt.WithCompression(options.Snappy).WithBlockSize(8<<10))
		g.values = make([][]byte, keys)
		for k := range keys {
			g.set(k, make([]byte, valueBytes))
		}
		g.merge()
		check.Must(t, g.db.Close())
		g.open(opt.WithCompression(options.None))
		before := tableBytes(t, opt.Dir)
		g.tree.Affords = func(bytes uint64) bool { return tableBytes(t, opt.Dir)+bytes <= before+free }
		g.merge()
		g.verify()
		if after := tableBytes(t, opt.Dir); after > before+free || after > keys*valueBytes != unpacks {
			t.Errorf("with %d bytes free, the tables grew from %d to %d", free, before, after)
		}
	}
}

func TestDeepLevelsWaitForSpace(t *testing.T) {
	t.Parallel()
	g := growingWith(t, tinyTables(t).WithLevelOneSize(1))
	g.grow(20)
	g.flush()
	check.Must(t, compactOnce(g.tree, 0))
	check.Must(t, compactOnce(g.tree, 1))
	for _, hasSpace := range []bool{false, true} {
		g.tree.Affords = func(uint64) bool { return hasSpace }
		if _, due := g.tree.due(g.tree.open.Load(), deepLevel, deepLevel+1); due != hasSpace {
			t.Errorf("the disk has space: %v; a compaction of the full level is due: %v", hasSpace, due)
		}
	}
}

// tinyTables returns the options of a database whose tables have about 55 keys.
func tinyTables(t *testing.T) badger.Options {
	t.Helper()
	opt := badgertest.Options(t.TempDir()).WithMaxTableSize(16 << 10).WithValueThreshold(1 << 10)
	return opt.WithBlockSize(1 << 10).WithNumMemtables(20)
}
