package tree

import (
	"slices"

	sst "github.com/dgraph-io/badger/v2/table"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
)

// MergeStep describes a step of Merge. The step rewrites level 0, or one table of another level, together with the
// overlapping tables of the next level.
type MergeStep struct {
	Level int    // of the tree, 0 is the newest
	Bytes uint64 // read, and at most written
}

// Merge merges the tables that the database has at the beginning down to the last level, which drops replaced and deleted
// values. It calls next before each step and stops if next returns false. done reports whether all steps were done. The
// compactions of full levels continue, so that writes don't wait for a merge.
//
// Those compactions alone would not free the space. They prefer tables that overlap nothing, such as those with new
// keys. The deletions would then stay in the upper levels, and the deleted values in the last one.
func (t *Tree) Merge(next func(MergeStep) bool) (done bool, err error) {
	in := t.open.Load()
	var b table.Builder
	// Tables of level 0 can overlap each other, so they are always compacted.
	for level := 0; level == 0 || slices.ContainsFunc(in.levels[level+1:], func(l *treeLevel) bool { return l.Count() > 0 }); level++ {
		var newest uint64 // tables that reach the level later are left to the next merge
		for _, tb := range in.levels[level].List() {
			newest = max(newest, tb.ID())
		}
		for slices.ContainsFunc(in.levels[level].List(), func(tb *sst.Table) bool { return tb.ID() <= newest }) {
			step, c := MergeStep{Level: level}, in.choose(job{level: level, newest: newest})
			for _, tb := range slices.Concat(c.upper, c.lower) {
				step.Bytes += tb.EstimatedSize()
			}
			if !next(step) {
				return false, nil
			}
			if err := t.compact(job{level: level, newest: newest}, &b); err != nil {
				return false, err
			}
		}
	}
	return true, nil
}

// FlushAtNextWrite makes the next write begin a new memtable, however small the current one is. Badger flushes after a
// number of new value-log files, so FlushAtNextWrite raises Badger's count of them.
func (t *Tree) FlushAtNextWrite() { t.open.Load().db.CountNewLogs(dbdir.LogRotatesToFlush) }
