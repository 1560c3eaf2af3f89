package badgerkit

import (
	"fmt"
	"time"

	"github.com/dgraph-io/badger/v2/skl"

	"github.com/settkv/sett/internal/base/files"
)

// flushTask has the fields of Badger's type of that name.
type flushTask struct {
	memtable *skl.Skiplist
	head     valuePointer
	_        [][]byte
}

// takeOverFlushes makes Badger send its full memtables to a goroutine of t. Badger's own goroutine stays at the former
// channel, and DB.Close waits for it.
func (t *Tree) takeOverFlushes(in *internals) {
	former, tasks := *in.flushes, make(chan flushTask, cap(*in.flushes))
	for range cap(former) + 2 { // waits for Badger's earlier flushes; it skips empty tasks
		former <- flushTask{}
	}
	*in.flushes = tasks
	go func() {
		var b builder
		for task := range tasks {
			if err := t.flush(in, task, &b); err != nil {
				// DB.Close now never returns, so the next start doesn't take the files for those of a clean close.
				t.fail(fmt.Errorf("write a memtable: %w", err))
				return
			}
			in.db.Lock()
			*in.full = (*in.full)[1:]
			in.db.Unlock()
			task.memtable.DecrRef()
			in.wakeCompactors()
		}
		close(former)
	}()
}

// flush writes a memtable as a table of level 0.
func (t *Tree) flush(in *internals, task flushTask, b *builder) error {
	if task.memtable.Empty() {
		return nil
	}
	// The table records the value-log offset at which a replay begins. Sync the log first: after a power cut, a log
	// that ends before that offset would count as corrupt.
	if !in.options.SyncWrites {
		if err := files.Sync(logPath(in.options.ValueDir, uint64(task.head.Fid))); err != nil {
			return err
		}
	}
	in.options.Logger.Debugf(FlushMessage, task.memtable.MemSize())
	if err := pushHead(in.db, task); err != nil {
		return err
	}
	from, out := task.memtable.NewUniIterator(false), output{tree: t, in: in}
	defer from.Close()
	from.Rewind()
	if err := out.write(from, b); err != nil {
		return err
	}
	if err := out.commit(nil); err != nil {
		return err
	}
	for !tryAddLevel0Table(in.levels[0].handler, out.tables[0]) { // only with Badger's limit on level 0, which BaseOptions turns off
		<-time.After(checkPeriod)
	}
	unpin(out.tables)
	return nil
}

// rotateMemtable hands a full memtable to the flush, and begins a new one. No write may be in progress.
//
// Badger would do the same at the next write, but it syncs the write-ahead log and allocates the memtable while reads and
// writes wait. Here the memtable is allocated in advance, and the flush syncs the log.
func (t *Tree) rotateMemtable() {
	in := t.open.Load()
	size := (*in.memtable).MemSize()
	if in.nextMemtable == nil && size > in.options.MaxTableSize/8*7 {
		in.allocateMemtable()
	}
	if size >= in.options.MaxTableSize {
		in.rotate()
	}
}

// Flush hands the memtable to the flush although it is not full, so that a replay begins after its entries. It does not
// wait for the flush. No write may be in progress.
func (t *Tree) Flush() {
	in := t.open.Load()
	if in.nextMemtable == nil {
		in.allocateMemtable()
	}
	in.rotate()
}

func (in *internals) allocateMemtable() {
	next := make(chan *skl.Skiplist, 1)
	in.nextMemtable = next
	go func() { next <- skl.NewSkiplist(arenaSize(*in.options)) }()
}

// rotate replaces the memtable by nextMemtable, unless too many wait for the flush.
func (in *internals) rotate() {
	next := <-in.nextMemtable
	in.db.Lock()
	defer in.db.Unlock()
	select {
	case *in.flushes <- flushTask{memtable: *in.memtable, head: *in.head}:
		*in.full, *in.memtable, in.nextMemtable = append(*in.full, *in.memtable), next, nil
		in.options.Logger.Debugf(RotationMessage)
	default: // Badger makes the write wait
		in.nextMemtable <- next
	}
}
