package tree

import (
	"bytes"
	"math"
	"slices"

	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/table"
)

// A table is tidy if it is a tail or at least half full, and has no deletion and only one version of each key. A
// rewrite would reproduce it, so compactions leave it alone unless other entries fall into its key range. Most tables
// with pieces of big values are like that.
//
// Only the process that wrote a table knows that it is tidy. After a start, each table is rewritten once more.

// isTidy reports whether t is known to be tidy.
func (in *opened) isTidy(t *sst.Table) bool {
	in.changing.Lock()
	defer in.changing.Unlock()
	return in.tidy[t.ID()]
}

// isSmall reports whether a compaction should join t with its neighbour, even if they don't overlap. Otherwise a series
// that grows slowly would get a file from each compaction.
func (in *opened) isSmall(t *sst.Table) bool {
	return t.Size() < in.options.MaxTableSize/2 && !in.isTidy(t)
}

// spare removes the tables from c.lower that are tidy and have no key of c.upper in their range, and returns them.
func (in *opened) spare(c *compaction, scan *table.Scan) (spared []*sst.Table) {
	if len(c.upper) == 0 {
		return nil
	}
	upper := compaction{upper: c.upper}.entries(scan)
	defer upper.Close()
	c.lower = slices.DeleteFunc(slices.Clone(c.lower), func(t *sst.Table) bool {
		if !in.isTidy(t) {
			return false
		}
		upper.Seek(y.KeyWithTs(y.ParseKey(t.Smallest()), math.MaxUint64))
		if upper.Valid() && bytes.Compare(y.ParseKey(upper.Key()), y.ParseKey(t.Biggest())) <= 0 {
			return false
		}
		spared = append(spared, t)
		return true
	})
	return spared
}

// passes reports whether a spared table lies between the previous key of the output and key. A new table must then
// begin, because the tables of a level don't overlap.
func (o *output) passes(key []byte) bool {
	n := table.After(o.spared, y.ParseKey(key))
	o.spared = o.spared[n:]
	return n > 0
}
