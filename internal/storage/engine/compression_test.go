package engine

import (
	"fmt"
	"slices"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/test/long"
)

// TestDefaultCompressesOlderData stores documents that resemble each other, and reads them with compression turned off.
func TestDefaultCompressesOlderData(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir, want, shared := freshDir(t), model{}, string(noise(8<<10))
	e := open(t, dir, func(c *Config) {
		c.tune = func(o badger.Options) badger.Options { return smallTables(o).WithLevelOneSize(1 << 20) }
	})
	const count = 2000
	for i := range count {
		en := put(fmt.Sprintf("d%04d", i), shared+string(noise(100)))
		commitAll(t, e, "", en)
		want.apply(en)
	}
	eventually(t, "a table on level 2", func() bool {
		_, deep := e.tree.FileBytes()
		return deep > 0
	})
	must(t, e.Compact(t.Context()))
	must(t, e.Close())
	e = open(t, dir, func(c *Config) { c.Compression = "none" })
	if tables, _ := e.Sizes(); tables > count*uint64(len(shared))*4/10 {
		t.Errorf("the tables take %d bytes for %d values of %d", tables, count, len(shared))
	}
	if got := scan(t, read(t, e), ScanOptions{}); !slices.Equal(got, want.scan(ScanOptions{})) {
		t.Errorf("%d of %d keys are there, or other values", len(got), count)
	}
}

// TestMergeFreesCompressedGarbage: the files are smaller than the data that is still needed, but two thirds of them are garbage.
func TestMergeFreesCompressedGarbage(t *testing.T) {
	long.NoRace(t)
	t.Parallel()
	const count, size = 300, MaxValueBytes
	e := open(t, freshDir(t), func(c *Config) { c.Compression = "snappy" })
	for i := range count {
		commitAll(t, e, "", put(fmt.Sprintf("d%04d", i), string(make([]byte, size))))
	}
	must(t, e.Compact(t.Context()))
	for needed, want := range map[uint64]bool{count * size: false, count * size / 3: true} {
		e.SetNeeded(needed)
		e.shouldMerge() // the estimate settles at the second call
		if got := e.shouldMerge(); got != want {
			t.Errorf("with %d of %d bytes needed, a merge is due: %v", needed, count*size, got)
		}
	}
}
