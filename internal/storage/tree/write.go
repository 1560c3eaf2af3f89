package tree

import (
	"encoding/binary"
	"math"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/skl"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// Change sets a key, or deletes it if Value is nil.
type Change struct{ Key, Value []byte }

// Write commits changes to a managed database in one transaction, at the given version. If a key is changed twice, the
// second change wins. Write must not be called concurrently with itself, with another write of the database or with
// DB.Close. It may block forever once the database has failed.
func (t *Tree) Write(changes []Change, version uint64) (err error) {
	// Badger would replace a full memtable by itself, but it syncs the write-ahead log and allocates the memtable while
	// reads and writes wait. Here the memtable is allocated in advance, and the flush syncs the log.
	t.MakeSpace() // if there is none, Badger makes the write wait
	txn := t.open.Load().badger.NewTransactionAt(version, true)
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

// MakeSpace calls Flush if the memtable is full, and reports whether there is space for a transaction.
func (t *Tree) MakeSpace() bool {
	t.writes.Add(1)
	in := t.open.Load()
	switch size := in.db.Memtable().MemSize(); {
	case size >= in.options.MaxTableSize:
		return t.Flush()
	case size > in.options.MaxTableSize/8*7:
		in.allocateMemtable()
	}
	return true
}

// EndLog prepares the database for Insert. After the next flush, DropLog deletes all entries of the write-ahead log.
// Write must not be called any more: a replay would bring back its changes without the inserted ones before them.
func (t *Tree) EndLog() error { return t.open.Load().db.EmptyLog(dbdir.LogHeaderBytes) }

// Insert is Write without the write-ahead log, and never blocks. A crash loses the transactions that no flush has
// written, each as a whole. MakeSpace must have returned true since the last Insert.
func (t *Tree) Insert(changes []Change, version uint64) error {
	in := t.open.Load()
	memtable := in.db.Memtable()
	size := memtable.MemSize()
	for _, c := range changes {
		size += int64(len(c.Key) + len(c.Value) + entryOverheadBytes)
	}
	// A memtable can exceed its size by 30 %. Beyond that, Badger ends the process.
	if size > in.options.MaxTableSize/4*5 {
		return badger.ErrTxnTooBig
	}
	key := make([]byte, 0, 256)
	for _, c := range changes {
		v := y.ValueStruct{Value: c.Value}
		if c.Value == nil {
			v.Meta = badgerhook.DeletedBit
		}
		key = binary.BigEndian.AppendUint64(append(key[:0], c.Key...), math.MaxUint64-version)
		memtable.Put(key, v)
	}
	return nil
}

// entryOverheadBytes bounds what an entry takes in a memtable besides its key and value: a node with its alignment,
// the version, and the flags.
const entryOverheadBytes = skl.MaxNodeSize + 20
