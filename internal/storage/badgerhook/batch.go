package badgerhook

import (
	"encoding/binary"
	"math"
	"reflect"
	"strconv"
	"sync"
	"unsafe"

	badger "github.com/dgraph-io/badger/v2"
)

// The marks of a transaction in the value log. A replay drops entries with txnBit unless an entry with txnEndBit follows.
const (
	txnBit    = 1 << 6
	txnEndBit = 1 << 7
	txnEndKey = "!badger!txn"
)

// request mirrors Badger's type of that name.
type request struct {
	entries []*badger.Entry
	_       []ValuePointer
	done    sync.WaitGroup
	_       error
	_       int32
}

var entryMetaOffset = func() uintptr {
	field[byte](reflect.ValueOf(new(badger.Entry)).Elem(), "meta") // checks the type
	f, _ := reflect.TypeFor[badger.Entry]().FieldByName("meta")
	return f.Offset
}()

// Batch is a transaction that only writes, for a managed database with a single writer. It writes the same bytes as a
// badger.Txn, which puts each entry into a map and passes them through three goroutines. If a key is written twice, the second
// entry wins.
//
// The zero Batch is empty. It can be used again after Reset, and then allocates nothing.
type Batch struct {
	entries []badger.Entry
	keys    []byte // of entries, each with space for its version; a full buffer is replaced and not grown
	bytes   int64  // as Badger estimates them
	request request
}

// versionBytes is the length of the version at the end of a stored key.
const versionBytes = 8

// Set adds an entry. The caller must not modify value until Write has returned.
func (b *Batch) Set(key, value []byte) { b.add(key, value, txnBit) }

// Delete adds a deletion.
func (b *Batch) Delete(key []byte) { b.add(key, nil, txnBit|DeletedBit) }

func (b *Batch) add(key, value []byte, meta byte) {
	n := len(key) + versionBytes
	if cap(b.keys)-len(b.keys) < n {
		b.keys = make([]byte, 0, max(n, 2*cap(b.keys), 1<<10))
	}
	at := len(b.keys)
	b.keys = append(b.keys, key...)[:at+n]
	b.entries = append(b.entries, badger.Entry{Key: b.keys[at : at+n : at+n], Value: value})
	*(*byte)(unsafe.Add(unsafe.Pointer(&b.entries[len(b.entries)-1]), entryMetaOffset)) = meta
	b.bytes += int64(n + len(value) + 2)
}

// Reset removes all entries.
func (b *Batch) Reset() {
	clear(b.entries)
	b.entries, b.keys, b.bytes = b.entries[:0], b.keys[:0], 0
}

// Write writes b at the given version. It must not be called concurrently with itself, with another write of the database or
// with badger.DB.Close. It may block forever once the database has failed. b needs a Reset afterwards.
func (h *DB) Write(b *Batch, version uint64) error {
	db := h.db
	b.add([]byte(txnEndKey), strconv.AppendUint(nil, version, 10), txnEndBit)
	if int64(len(b.entries)) >= db.MaxBatchCount() || b.bytes >= db.MaxBatchSize() {
		return badger.ErrTxnTooBig // a nearly full memtable has no space for it
	}
	r := &b.request
	r.entries = r.entries[:0]
	defer func() { clear(r.entries) }()
	for i := range b.entries {
		e := &b.entries[i]
		binary.BigEndian.PutUint64(e.Key[len(e.Key)-versionBytes:], math.MaxUint64-version)
		r.entries = append(r.entries, e)
	}
	r.done.Add(1)
	return writeRequests(db, []*request{r})
}
