package tree

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"os"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/skl"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
)

const (
	// loadMemtableBytes is the size of the memtables of Load. An entry may take 15 % of one.
	loadMemtableBytes = 4 << 20
	// loadPendingWrites is the number of batches that may wait for a memtable.
	loadPendingWrites = 2
)

// Load fills an empty database from a backup, with Badger's DB.Load, and makes it durable. The backup must have one
// version of each key, in ascending order, and small frames: Badger allocates any length that a frame claims. Load
// closes backup, at once if a table can't be written.
//
// The database must have no compactors and no other user. After an error the caller must close and delete it.
//
// DB.Load fills the memtables of a second database, which has no files, and they are flushed into this one. So the data
// is written once, without a write-ahead log and without compactions. And a failed DB.Load, after which a database
// hangs, leaves nothing behind.
func (t *Tree) Load(backup io.ReadCloser) error {
	defer backup.Close()
	in := t.open.Load()
	// The upper levels may be plain, so the first compaction would unpack compressed tables there.
	l := &loader{out: output{tree: t, in: in, level: deepLevel}}
	defer l.builder.Abandon()
	if err := l.out.prepare(&l.builder, in.options.Compression); err != nil {
		return err
	}
	l.builder.Wrote = func(*os.File) error { return nil } // no Raft log waits behind these tables
	opt := dbdir.BaseOptions("", loadMemtableBytes, in.options.Logger)
	memory, err := badger.OpenManaged(opt.WithInMemory(true).WithNumCompactors(0))
	if err != nil {
		return err
	}
	var flushErr error
	badgerhook.Attach(memory).TakeOverFlushes(func(task badgerhook.FlushTask) error {
		if flushErr == nil {
			flushErr = l.flush(task.Memtable)
		}
		if flushErr != nil {
			_ = backup.Close() // ends DB.Load
		}
		return nil // after an error, DB.Load and DB.Close would hang
	}, func() {})
	loadErr := memory.Load(backup, loadPendingWrites)
	closeErr := memory.Close() // flushes the last memtable, and waits for all flushes
	if err := cmp.Or(flushErr, loadErr, closeErr); err != nil {
		return err
	}
	return l.finish()
}

// loader writes memtables whose keys ascend. Their tables don't overlap, so it fills one level after the other.
type loader struct {
	out     output // has the tables of the level that is being filled
	builder table.Builder
	last    []byte // the newest key, without its version
}

// flush appends a memtable. A table may take several, so that well compressed data does not need more files.
func (l *loader) flush(memtable *skl.Skiplist) error {
	from := memtable.NewUniIterator(false)
	defer from.Close()
	for from.Rewind(); from.Valid(); from.Next() {
		key := y.ParseKey(from.Key())
		if bytes.Compare(key, l.last) <= 0 {
			return errors.New("the keys of the backup don't ascend")
		}
		l.last = append(l.last[:0], key...)
		if err := l.out.add(&l.builder, from.Key(), from.Value()); err != nil {
			return err
		}
		if l.builder.Size() < l.out.in.options.MaxTableSize {
			continue
		}
		if err := l.endTable(); err != nil {
			return err
		}
	}
	return nil
}

// endTable hands the table to its level, so that DB.Close closes it, and ends the level if no further table fits.
func (l *loader) endTable() error {
	o := &l.out
	if err := o.endTable(&l.builder); err != nil {
		return err
	}
	level, newest := o.in.levels[o.level], o.tables[len(o.tables)-1:]
	defer table.Unpin(newest)
	if err := level.Replace(nil, newest); err != nil {
		return err
	}
	size, limit := level.Bytes()
	if size+o.in.options.MaxTableSize <= limit || o.level == len(o.in.levels)-1 {
		return nil
	}
	return l.endLevel()
}

// endLevel puts the tables of the level into the manifest.
func (l *loader) endLevel() error {
	full := l.out
	if len(full.tables) == 0 {
		return nil
	}
	l.out = output{tree: full.tree, in: full.in, level: full.level + 1}
	if err := files.Sync(full.in.options.Dir); err != nil {
		return err
	}
	return full.in.commit(nil, &full)
}

func (l *loader) finish() error {
	if l.builder.Begun() {
		if err := l.endTable(); err != nil {
			return err
		}
	}
	return l.endLevel()
}
