package tree

import (
	"slices"

	"github.com/dgraph-io/badger/v2/options"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"
)

// A table can overlap any number of tables below. So a compaction runs in slices, each of which replaces a few lower
// tables and frees their space. The upper tables stay until the last slice. Until then both levels have some of their
// entries, which no reader notices, so a compaction may end after any slice.

// sliceTables is the number of full tables in a slice while the disk has space. Most compactions have fewer.
const sliceTables = 16

// tightBytes is the size of the lower tables in a slice on a nearly full disk: a full table and a small one.
func (in *opened) tightBytes() int64 { return in.options.MaxTableSize * 3 / 2 }

// cut returns the first slice of c, and the rest. The slice has at least one lower table if c has any, and more while
// they fit in size bytes.
func (c compaction) cut(size int64) (slice, rest compaction) {
	for n, t := range c.lower {
		size -= t.Size()
		if size < 0 && n > 0 {
			border := y.ParseKey(t.Smallest())
			slice = compaction{upper: c.upper, lower: c.lower[:n], keys: span{c.keys.from, border}}
			return slice, compaction{upper: c.upper, lower: c.lower[n:], keys: span{from: border}}
		}
	}
	return c, compaction{}
}

// nextSlice cuts c so that o fits the disk. On a nearly full disk it also keeps o from unpacking compressed tables,
// because their data can have any size.
func (o *output) nextSlice(c compaction) (slice, rest compaction, err error) {
	slice, rest = c.cut(sliceTables * o.in.options.MaxTableSize)
	size, err := o.in.rewrittenBytes(slice.tables(), o.compression())
	if err != nil || o.tree.affords(size) {
		return slice, rest, err
	}
	slice, rest = c.cut(o.in.tightBytes())
	for _, t := range slice.tables() {
		o.packed = max(o.packed, t.CompressionType())
	}
	return slice, rest, nil
}

// rewrittenBytes estimates the most that tables take with another compression. A higher type compresses better.
func (in *opened) rewrittenBytes(tables []*sst.Table, with options.CompressionType) (total uint64, err error) {
	for _, t := range tables {
		size := uint64(t.Size())
		if t.CompressionType() > with {
			size, err = in.reader.DataBytes(t)
		}
		if err != nil {
			return 0, err
		}
		total += size
	}
	return total, nil
}

// step describes the least space in which c can go on.
func (in *opened) step(level int, c compaction) MergeStep {
	step := MergeStep{Level: level}
	slice, _ := c.cut(in.tightBytes())
	for _, t := range slice.tables() {
		step.Bytes += t.EstimatedSize()
	}
	return step
}

func (c compaction) tables() []*sst.Table { return slices.Concat(c.upper, c.lower) }

func (t *Tree) affords(bytes uint64) bool { return t.Affords == nil || t.Affords(bytes) }
