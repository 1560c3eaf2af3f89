package tree

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"time"

	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
	"github.com/settkv/sett/internal/wait"
)

// deepLevel divides the levels between the two compactors. The first compacts the levels above it, for which writes may
// wait. The second compacts deepLevel and the levels below.
const deepLevel = 2

// startCompactors starts the goroutines that compact full levels. DB.Close ends them.
func (t *Tree) startCompactors(in *opened) {
	for n, levels := range [...][2]int{{0, deepLevel}, {deepLevel, len(in.levels) - 1}} {
		in.db.GoCompact(func(closing <-chan struct{}) error {
			var b table.Builder
			for {
				select {
				case <-closing:
					return nil
				case <-in.wake[n]:
				}
				t.Burst.Wait()
				j, due := t.due(in, levels[0], levels[1])
				if !due {
					continue
				}
				if err := t.compact(j, &b); err != nil {
					return err
				}
			}
		})
	}
	in.wakeCompactors()
}

// due returns the compaction of the fullest level in [first, end), if it should run. No write waits for a deep level,
// so on a nearly full disk those levels leave the space to merges.
func (t *Tree) due(in *opened, first, end int) (j job, due bool) {
	level, fill := in.fullest(first, end)
	full := fill >= 1
	j = job{level: level, newest: anyTable, mayMove: level >= deepLevel, mayYield: level < deepLevel}
	if level < deepLevel {
		return j, full
	}
	j.proceed = func(MergeStep) bool { return t.affords(0) }
	return j, full && t.affords(0)
}

func (in *opened) wakeCompactors() {
	for _, wake := range in.wake {
		wait.Signal(wake)
	}
}

// fullest returns the level in [first, end) that is fullest relative to its limit, and its size divided by that limit.
func (in *opened) fullest(first, end int) (level int, fill float64) {
	for i := first; i < end; i++ {
		share := float64(in.levels[i].Count()) / float64(in.options.NumLevelZeroTables)
		if i > 0 {
			size, limit := in.levels[i].Bytes()
			share = float64(size) / float64(limit)
		}
		if share >= fill {
			level, fill = i, share
		}
	}
	return level, fill
}

// anyTable is job.newest in the compaction of a full level.
const anyTable = math.MaxUint64

// job asks for a compaction.
type job struct {
	level  int
	newest uint64 // below level 0, tables with a higher id are left alone
	// former, if not nil, is or was a table of the level. The job takes the tables in its key range, whatever their ids.
	former *sst.Table
	// mayMove allows a table that overlaps no table of the next level to be moved there without a rewrite, even if it
	// is not tidy. It then keeps its garbage.
	mayMove bool
	// mayYield allows the job to compact level 0 instead, if level 0 fills up while the job waits for a busy level. A
	// step of a merge can hold a deep level for minutes, and writes must not wait that long.
	mayYield bool
	// inPlace makes the job rewrite a table of the next level that is not tidy, and take nothing from its own level.
	inPlace bool
	// proceed, if not nil, is asked between two slices, and may end the job.
	proceed func(MergeStep) bool
}

// compaction merges the upper tables with the lower ones, which are those of the next level with the same keys.
type compaction struct {
	upper, lower []*sst.Table
	keys         span // of a slice
}

// choose returns the compaction for j: all of level 0, the tables in the range of j.former, or the cheapest table.
// It has no tables if there is nothing to do. It stays valid while the caller holds the levels; level 0 also needs
// claim.
func (in *opened) choose(j job) (c compaction) {
	upper, lower := in.levels[j.level].List(), in.levels[j.level+1].List()
	if j.inPlace {
		if i := slices.IndexFunc(lower, func(t *sst.Table) bool { return t.ID() <= j.newest && !in.isTidy(t) }); i >= 0 {
			end := i + 1
			for end < len(lower) && in.isSmall(lower[end]) {
				end++
			}
			c.lower = lower[i:end]
		}
		return c
	}
	if j.level == 0 {
		return compaction{upper: upper, lower: overlapping(lower, upper)}
	}
	if j.former != nil {
		c.upper = overlapping(upper, []*sst.Table{j.former})
	} else {
		c.upper = cheapest(upper, lower, j.newest)
	}
	c.lower = overlapping(lower, c.upper)
	if len(c.upper) == 1 && len(c.lower) == 0 && in.isSmall(c.upper[0]) {
		if n := table.After(lower, y.ParseKey(c.upper[0].Smallest())); n > 0 && in.isSmall(lower[n-1]) {
			c.lower = lower[n-1 : n]
		}
	}
	return c
}

// cheapest returns the first table of upper in the order of byOverlap. It ignores those with an id above newest, and
// returns none if no other is left.
func cheapest(upper, lower []*sst.Table, newest uint64) (one []*sst.Table) {
	compare := byOverlap(lower)
	for i, t := range upper {
		if t.ID() <= newest && (one == nil || compare(t, one[0]) < 0) {
			one = upper[i : i+1]
		}
	}
	return one
}

// byOverlap orders tables by the number of lower ones that they overlap, and then by age.
func byOverlap(lower []*sst.Table) func(a, b *sst.Table) int {
	below := func(t *sst.Table) int { return len(overlapping(lower, []*sst.Table{t})) }
	return func(a, b *sst.Table) int {
		return cmp.Or(cmp.Compare(below(a), below(b)), cmp.Compare(a.ID(), b.ID()))
	}
}

// overlapping returns the tables of level that overlap the key range spanned by others. level must be sorted by key, so
// it can't be level 0.
func overlapping(level, others []*sst.Table) []*sst.Table {
	from, to := len(level), 0
	for _, t := range others {
		first := y.ParseKey(t.Smallest())
		from = min(from, sort.Search(len(level), func(i int) bool { return bytes.Compare(y.ParseKey(level[i].Biggest()), first) >= 0 }))
		to = max(to, table.After(level, y.ParseKey(t.Biggest())))
	}
	return level[min(from, to):to]
}

// yieldAfter is longer than most compactions take.
const yieldAfter = time.Second

// hold keeps other compactions from changing the level of j and the next one, until release. It returns the level that it
// holds, which is 0 if j has yielded. Compactions get a level in the order in which they asked for it.
//
// It locks the lower level first. A compaction that waits for a deep level therefore doesn't block compactions of the
// upper levels.
func (in *opened) hold(j job) (level int) {
	var check <-chan time.Time
	if j.mayYield {
		check = time.Tick(yieldAfter)
	}
	for level = j.level; ; {
		select {
		case in.levels[level+1].compacting <- struct{}{}:
			in.levels[level].compacting <- struct{}{}
			return level
		case <-check:
			if _, fill := in.fullest(0, 1); fill >= 1 {
				level = 0
			}
		}
	}
}

func (in *opened) release(level int) {
	<-in.levels[level].compacting
	<-in.levels[level+1].compacting
}

// compact runs the compaction that choose returns. Every error is final, and leaves the replaced tables in place.
func (t *Tree) compact(j job, b *table.Builder) (err error) {
	in := t.open.Load()
	j.level = in.hold(j)
	defer in.release(j.level)
	c := in.claim(j)
	if len(c.tables()) == 0 {
		return nil
	}
	in.options.Logger.Debugf(CompactionMessage, len(c.upper), j.level, len(c.lower))
	for {
		c, err = t.compactSlice(in, j, c, b)
		if err != nil {
			return t.failed(fmt.Errorf("a compaction was stopped: %w", err))
		}
		if len(c.lower) == 0 || j.proceed != nil && !j.proceed(in.step(j.level, c)) {
			in.wakeCompactors()
			return nil
		}
	}
}

// compactSlice runs the first slice of c, and returns the rest.
func (t *Tree) compactSlice(in *opened, j job, c compaction, b *table.Builder) (rest compaction, err error) {
	out := output{tree: t, in: in, level: j.level + 1}
	c, rest, err = out.nextSlice(c)
	if err != nil {
		return rest, err
	}
	alone := len(c.upper) == 1 && len(c.lower) == 0
	if alone && (j.mayMove || in.isTidy(c.upper[0])) && c.upper[0].CompressionType() == out.compression() {
		out.tables, out.tidy = c.upper, []bool{in.isTidy(c.upper[0])}
		c.upper[0].IncrRef()
	} else {
		err = out.merge(&c, b)
	}
	if j.newest == anyTable {
		t.compactions.Add(1) // before a merge can see the result
	}
	if err == nil {
		err = out.replace(c)
	}
	return rest, err
}

// merge writes the entries of c, except those of the tables that it spares and removes from c.
func (o *output) merge(c *compaction, b *table.Builder) (err error) {
	defer dbdir.CatchPanic(&err)
	// Check whether a deeper level has keys in the range of c. It can't gain a key of c later, because keys only move
	// down, the levels of c are held, and no table has the keys of a tail. Checking from the top down also finds keys
	// that another compaction is moving.
	o.lowest = !slices.ContainsFunc(o.in.levels[o.level+1:], func(l *treeLevel) bool {
		return len(overlapping(l.List(), c.tables())) > 0
	})
	// The scan doesn't report its error to the Tree. compact does that, after the files are no longer written.
	scan := &table.Scan{Reader: o.in.reader}
	o.spared = o.in.spare(c, scan)
	from := c.entries(scan)
	defer from.Close()
	err = o.write(c.keys.of(from), b)
	return cmp.Or(scan.Err, err)
}

// replace puts the tables in place of those of c.
func (o *output) replace(c compaction) error {
	if c.keys.to != nil { // later slices need the upper tables
		c.upper = nil
	}
	if len(o.tables)+len(c.tables()) == 0 {
		return nil
	}
	if err := o.in.commit(c.tables(), o); err != nil {
		return err
	}
	// Reads go from the top down, so the lower level must have the keys before the upper one loses them.
	if err := o.in.levels[o.level].Replace(c.lower, o.tables); err != nil {
		return err
	}
	table.Unpin(o.tables)
	return o.in.levels[o.level-1].Delete(c.upper)
}

// entries returns an iterator that merges the tables of c, and verifies each block as it reads it.
func (c compaction) entries(scan *table.Scan) y.Iterator {
	for _, pinned := range c.tables() {
		pinned.IncrRef()
	}
	var sources []y.Iterator // newest first
	for n := range slices.Backward(c.upper) {
		sources = append(sources, scan.Iterator(c.upper[n:n+1]))
	}
	if len(c.lower) > 0 {
		sources = append(sources, scan.Iterator(c.lower))
	}
	return sst.NewMergeIterator(sources, false)
}
