package tree

import (
	"slices"

	sst "github.com/dgraph-io/badger/v2/table"

	"github.com/settkv/sett/internal/storage/table"
)

// MergeStep describes a step of Merge. The step rewrites level 0, or the key range of one table of another level,
// together with a slice of the overlapping tables below. The last steps rewrite single tables of the last level.
type MergeStep struct {
	Level int    // of the tree, 0 is the newest
	Bytes uint64 // the free space that it needs
}

// Merge merges the tables that the database has at the beginning down to the last level, which drops replaced and deleted
// values. It calls next before each step and stops if next returns false. done reports whether all steps were done. The
// compactions of full levels continue, so that writes don't wait for a merge.
//
// Those compactions alone would not free the space. They prefer tables that overlap nothing, such as those with new
// keys. The deletions would then stay in the upper levels, and the deleted values in the last one.
func (t *Tree) Merge(next func(MergeStep) bool) (done bool, err error) {
	in := t.open.Load()
	level, old := 0, newestID(in.levels)
	// Tables of level 0 can overlap each other, so they are always compacted.
	for ; level == 0 || newestID(in.levels[level+1:]) > 0; level++ {
		for _, j := range in.jobsToEmpty(level) {
			if done, err := t.steps(j, next); !done {
				return false, err
			}
		}
	}
	// A table of the last level may lie between those that came down, and still have its garbage. A compactor may
	// meanwhile move it further down.
	for ; level < len(in.levels); level++ {
		if done, err := t.steps(job{level: level - 1, newest: old, inPlace: true}, next); !done {
			return false, err
		}
	}
	return true, nil
}

// jobsToEmpty returns the jobs that take the present tables of a level down. Later ones are left to the next merge.
//
// Each compaction of level 0 gives most tables of level 1 new ids, so the jobs of that level go by key ranges.
// Otherwise a merge beside writes would leave the deletions there, and free nothing.
func (in *opened) jobsToEmpty(level int) (jobs []job) {
	if level != 1 {
		return []job{{level: level, newest: newestID(in.levels[level:][:1])}}
	}
	tables := slices.Values(in.levels[level].List())
	for _, t := range slices.SortedFunc(tables, byOverlap(in.levels[level+1].List())) {
		jobs = append(jobs, job{level: level, former: t})
	}
	return jobs
}

// Compactions counts the compactions of full levels. One that runs beside a merge can put garbage into new tables, which that
// merge leaves alone.
func (t *Tree) Compactions() uint64 { return t.compactions.Load() }

// steps repeats j until no table is left for it, or next returns false.
func (t *Tree) steps(j job, next func(MergeStep) bool) (done bool, err error) {
	in := t.open.Load()
	var b table.Builder
	stopped := false
	j.proceed = func(s MergeStep) bool {
		stopped = !next(s)
		return !stopped
	}
	// A flush can take the entries of an old table of level 0 into a new one, so the first step there ignores the ids.
	// So does the only step for a former table.
	for all := j.level == 0 && !j.inPlace || j.former != nil; !stopped; all = false {
		c := in.choose(j)
		own := c.upper
		if j.inPlace {
			own = c.lower
		}
		if !slices.ContainsFunc(own, func(tb *sst.Table) bool { return all || tb.ID() <= j.newest }) {
			return true, nil
		}
		if !next(in.step(j.level, c)) {
			return false, nil
		}
		if err := t.compact(j, &b); err != nil {
			return false, err
		}
	}
	return false, nil
}

// newestID returns the highest id of a table in the levels, or 0 if they are empty.
func newestID(levels []*treeLevel) (id uint64) {
	for _, l := range levels {
		for _, tb := range l.List() {
			id = max(id, tb.ID())
		}
	}
	return id
}
