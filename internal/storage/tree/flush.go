package tree

import (
	"fmt"
	"time"

	"github.com/dgraph-io/badger/v2/skl"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
)

// Change sets a key, or deletes it if Value is nil.
type Change struct{ Key, Value []byte }

// Write commits changes to a managed database in one transaction, at the given version. If a key is changed twice, the
// second change wins. Write must not be called concurrently with itself, with another write of the database or with
// DB.Close. It may block forever once the database has failed.
func (t *Tree) Write(changes []Change, version uint64) (err error) {
	// Badger would replace a full memtable by itself, but it syncs the write-ahead log and allocates the memtable while
	// reads and writes wait. Here the memtable is allocated in advance, and the flush syncs the log.
	in := t.open.Load()
	switch size := in.db.MemtableBytes(); {
	case size >= in.options.MaxTableSize:
		t.Flush()
	case size > in.options.MaxTableSize/8*7:
		in.allocateMemtable()
	}
	txn := in.badger.NewTransactionAt(version, true)
	defer txn.Discard()
	for _, c := range changes {
		if c.Value == nil {
			err = txn.Delete(c.Key)
		} else {
			err = txn.Set(c.Key, c.Value)
		}
		if err != nil {
			return err
		}
	}
	return txn.CommitAt(version, nil)
}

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
	if err := out.write(without(from, tails), b); err != nil {
		return err
	}
	if err := in.commit(nil, out, deep); err != nil { // in one change, so that no transaction is divided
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
	return nil
}

// Flush hands the memtable to the flush, full or not, so that a replay begins after its entries. It does not wait for
// the flush, and does nothing if too many memtables wait for theirs. No write may be in progress.
func (t *Tree) Flush() {
	in := t.open.Load()
	in.allocateMemtable()
	next := <-in.nextMemtable
	if in.db.Rotate(next, func() { in.options.Logger.Debugf(RotationMessage) }) {
		in.nextMemtable = nil
	} else { // Badger makes the write wait
		in.nextMemtable <- next
	}
}

// allocateMemtable begins to allocate nextMemtable, unless there is one.
func (in *opened) allocateMemtable() {
	if in.nextMemtable == nil {
		next := make(chan *skl.Skiplist, 1)
		in.nextMemtable = next
		go func() { next <- in.db.NewMemtable() }()
	}
}
