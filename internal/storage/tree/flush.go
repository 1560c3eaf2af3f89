package tree

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/dgraph-io/badger/v2/skl"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
)

// takeOverFlushes makes Badger pass its full memtables to t.
func (t *Tree) takeOverFlushes(in *opened) {
	var b table.Builder
	in.db.TakeOverFlushes(func(task badgerhook.FlushTask) error {
		err := t.flush(in, task, &b)
		if err != nil {
			_ = t.failed(fmt.Errorf("write a memtable: %w", err))
		}
		return err
	}, in.wakeCompactors)
}

// flush writes a memtable as a table of level 0, and its tails as tables of deepLevel.
func (t *Tree) flush(in *opened, task badgerhook.FlushTask, b *table.Builder) error {
	if task.Memtable.Empty() {
		return nil
	}
	// The table records the value-log offset at which a replay begins. Sync the log first: after a power cut, a log
	// that ends before that offset would count as corrupt.
	if !in.options.SyncWrites {
		if err := files.Sync(dbdir.LogPath(in.options.ValueDir, uint64(task.Head.Fid))); err != nil {
			return err
		}
	}
	in.options.Logger.Debugf(FlushMessage, task.Memtable.MemSize())
	if err := in.db.StoreHead(task); err != nil {
		return err
	}
	tails, err := t.tails(in, task.Memtable)
	if err != nil {
		return err
	}
	from := task.Memtable.NewUniIterator(false)
	defer from.Close()
	out := &output{tree: t, in: in, flushes: true}
	deep := &output{tree: t, in: in, flushes: true, level: deepLevel, lowest: true}
	for _, tail := range tails {
		if err := deep.write(tail.of(from), b); err != nil {
			return err
		}
	}
	var joined []*sst.Table
	if (len(tails) > 0 || t.FlushesEarly) && t.affords(0) {
		var release func()
		joined, release = in.holdRemnant(in.joinBytes(task.Memtable.MemSize()))
		defer release()
	}
	if err := out.writeRemnant(task.Memtable, tails, joined, b); err != nil {
		return err
	}
	if err := in.commit(joined, out, deep); err != nil { // in one change, so that no transaction is divided
		return err
	}
	if err := in.levels[deepLevel].Replace(nil, deep.tables); err != nil {
		return err
	}
	table.Unpin(deep.tables)
	for !in.levels[0].TryAdd(out.tables[0]) { // only with Badger's limit on level 0, which BaseOptions turns off
		<-time.After(10 * time.Millisecond)
	}
	table.Unpin(out.tables)
	return in.levels[0].Delete(joined)
}

// holdRemnant returns the newest table of level 0 if it is smaller than limit and in no compaction, and keeps
// compactions from it until release. It does not wait for a compaction.
//
// Little remains of a memtable without its tails. If each remnant became a table, every few of them would make a
// compaction rewrite all of level 1, and the remnants that arrive meanwhile would start the next one. So a flush joins
// its remnant with the last one. The same holds for a memtable that is flushed early.
func (in *opened) holdRemnant(limit int64) (remnant []*sst.Table, release func()) {
	in.joining.Lock()
	if all := in.levels[0].List(); len(all) > 0 {
		if last := all[len(all)-1]; last.ID() > in.claimed && last.Size() < limit {
			return []*sst.Table{last}, in.joining.Unlock
		}
	}
	in.joining.Unlock()
	return nil, func() {}
}

// joinBytes returns the size below which a table of level 0 is worth joining with a memtable of the given size.
//
// Each join rewrites the table, and each new table costs its share of the next compaction. If tables grow to s bytes,
// a flush costs s/2 + share*memtable/s on average, which is least at s = sqrt(2*share*memtable). With 30 MB on the
// levels 0 and 1 and a compaction at three tables, flushes of 2 KB are joined up to 200 KB.
func (in *opened) joinBytes(memtable int64) int64 {
	full := in.options.MaxTableSize
	upper, _ := in.fileBytes()
	share := max(full/tailShare, upper/int64(in.options.NumLevelZeroTables))
	cheapest := int64(math.Sqrt(2 * float64(share) * float64(memtable)))
	return min(cheapest, max(full-memtable, full/tailShare))
}

// claim is choose, and keeps flushes from joining the chosen tables.
func (in *opened) claim(j job) compaction {
	if j.level > 0 {
		return in.choose(j)
	}
	in.joining.Lock()
	defer in.joining.Unlock()
	c := in.choose(j)
	for _, t := range c.upper {
		in.claimed = max(in.claimed, t.ID())
	}
	return c
}

// writeRemnant writes a memtable without its tails, together with the joined tables.
func (o *output) writeRemnant(memtable *skl.Skiplist, tails []span, joined []*sst.Table, b *table.Builder) (err error) {
	defer dbdir.CatchPanic(&err)
	scan := &table.Scan{Reader: o.in.reader}
	sources := []y.Iterator{memtable.NewUniIterator(false)} // newest first
	if len(joined) > 0 {
		sources = append(sources, compaction{upper: joined}.entries(scan))
	}
	from := sst.NewMergeIterator(sources, false)
	defer from.Close()
	err = o.write(without(from, tails), b)
	return cmp.Or(scan.Err, err)
}

// Flush hands the memtable to the flush, unless it is empty, so that a replay begins after its entries. It does not
// wait for the flush. It returns false and does nothing if too many memtables wait for theirs. No write may be in
// progress.
func (t *Tree) Flush() bool {
	in := t.open.Load()
	if in.db.Memtable().Empty() {
		return true
	}
	in.allocateMemtable()
	next := <-in.nextMemtable
	if !in.db.Rotate(next, func() { in.options.Logger.Debugf(RotationMessage) }) {
		in.nextMemtable <- next
		return false
	}
	in.nextMemtable = nil
	return true
}

// MemtableEmpty reports whether Flush has nothing to do. No write may be in progress.
func (t *Tree) MemtableEmpty() bool { return t.open.Load().db.Memtable().Empty() }

// Flushes counts the memtables that were handed to the flush, and those of them that are in tables. They are written in
// order. So begun is also the number of the current memtable, which is durable once done is greater.
func (t *Tree) Flushes() (begun, done uint64) { return t.open.Load().db.Flushes() }

// allocateMemtable begins to allocate nextMemtable, unless there is one.
func (in *opened) allocateMemtable() {
	if in.nextMemtable == nil {
		next := make(chan *skl.Skiplist, 1)
		in.nextMemtable = next
		go func() { next <- in.db.NewMemtable() }()
	}
}
