package format1

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math"
	"time"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/recovery"
	"github.com/settkv/sett/kv"
)

// The first bytes of the keys in the data store.
const (
	spaceRecords = 'd'
	spaceChanges = 'e'
	spaceResults = 'i'
	spacePieces  = 'p'
)

// The flags of a record.
const (
	flagExpires = 1 << iota
	flagPieces
)

// headPart is the number of the part that completes a revision.
const headPart = math.MaxUint32

// head is the state that the data store keeps with a revision.
type head struct {
	revision kv.Revision
	// index is the log entry that created the revision, and command the position in that entry, from 1.
	index, command uint64
	keys           uint64
}

// records iterates over the keys of the data store at its newest revision.
type records struct {
	db   *badger.DB
	txn  *badger.Txn
	it   *badger.Iterator
	head head

	entry kv.BackupEntry
	read  uint64 // number of keys so far
	err   error
}

func openRecords(opt badger.Options) (*records, error) {
	r := &records{}
	if err := recovery.Guard(opt, func() (err error) {
		r.db, err = badger.OpenManaged(opt)
		return err
	}); err != nil {
		return nil, err
	}
	var err error
	if r.head, err = newestHead(r.db); err != nil {
		return nil, errors.Join(err, r.db.Close())
	}
	// A revision without a head is incomplete. A read at the newest head doesn't see it.
	r.txn = r.db.NewTransactionAt(uint64(r.head.revision), false)
	r.it = r.txn.NewIterator(badger.IteratorOptions{Prefix: []byte{spaceRecords}})
	r.it.Rewind()
	return r, nil
}

// newestHead returns the head of the newest complete revision, or the zero head if nothing was ever written.
func newestHead(db *badger.DB) (head, error) {
	txn := db.NewTransactionAt(math.MaxUint64, false)
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{Reverse: true})
	defer it.Close()
	for it.Seek([]byte{spaceChanges + 1}); it.ValidForPrefix([]byte{spaceChanges}); it.Next() {
		key := it.Item().Key()
		if len(key) != 1+8+4 { // those of format 2 are longer
			return head{}, corrupt("the changes of a revision have a malformed key")
		}
		if binary.BigEndian.Uint32(key[9:]) != headPart {
			continue
		}
		h := head{revision: kv.Revision(binary.BigEndian.Uint64(key[1:]))}
		value, err := it.Item().ValueCopy(nil)
		if err != nil {
			return head{}, err
		}
		d := codec.Decoder{Buf: value}
		v := d.Byte()
		d.Byte() // whether a digest follows
		h.index = d.Uvarint()
		d.Uvarint() // term
		h.command = d.Uvarint()
		d.Uvarint() // clock
		d.Uvarint() // oldest revision
		h.keys = d.Uvarint()
		if d.Err != nil || v != version {
			return head{}, corrupt("revision %d cannot be read", h.revision)
		}
		return h, nil
	}
	return head{}, nil
}

// Next implements kv.Backup. After the last key it compares the number of keys with that in the head.
func (r *records) Next() bool {
	if r.err != nil {
		return false
	}
	if !r.it.Valid() {
		if r.read != r.head.keys {
			r.err = corrupt("revision %d has %d keys, but %d were found", r.head.revision, r.head.keys, r.read)
		}
		return false
	}
	r.entry.Item, r.err = r.decode(r.it.Item())
	r.read++
	r.it.Next()
	return r.err == nil
}

// decode returns the key of a record with its whole value, which it verifies against the record's hash.
func (r *records) decode(record *badger.Item) (kv.Item, error) {
	it := kv.Item{Key: string(record.Key()[1:]), ModRevision: kv.Revision(record.Version())}
	b, err := record.ValueCopy(nil)
	if err != nil {
		return it, err
	}
	d := codec.Decoder{Buf: b}
	v, flags := d.Byte(), d.Byte()
	it.CreateRevision, it.Version = d.Revision(), d.Uvarint()
	if flags&flagExpires != 0 {
		it.ExpiresAt = time.UnixMilli(int64(d.Uvarint())).UTC()
	}
	it.ContentType = d.Text()
	hash, size := d.Take(sha256.Size), d.Uvarint()
	if d.Err != nil || v != version || size > kv.MaxValueBytesBound {
		return it, corrupt("the record of key %.200q cannot be read", it.Key)
	}
	it.Value = d.Buf
	if flags&flagPieces != 0 {
		if it.Value, err = r.join(it.Key, size); err != nil {
			return it, err
		}
	}
	if sum := sha256.Sum256(it.Value); !bytes.Equal(sum[:], hash) {
		return it, corrupt("the value of key %.200q does not match its hash", it.Key)
	}
	return it, nil
}

// join reads the pieces of a value of size bytes.
func (r *records) join(key string, size uint64) ([]byte, error) {
	value := make([]byte, 0, size)
	for i := uint32(0); uint64(len(value)) < size; i++ {
		piece, err := r.txn.Get(binary.BigEndian.AppendUint32(append([]byte{spacePieces}, key...), i))
		if errors.Is(err, badger.ErrKeyNotFound) {
			return nil, corrupt("piece %d of the value of key %.200q is missing", i, key)
		}
		if err == nil {
			err = piece.Value(func(b []byte) error {
				value = append(value, b...)
				return nil
			})
		}
		if err != nil {
			return nil, err
		}
	}
	return value, nil
}

// has reports whether a keyspace of the data store has a key.
func (r *records) has(space byte, key []byte) (bool, error) {
	_, err := r.txn.Get(append([]byte{space}, key...))
	if errors.Is(err, badger.ErrKeyNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Entry implements kv.Backup.
func (r *records) Entry() *kv.BackupEntry { return &r.entry }

// Err implements kv.Backup.
func (r *records) Err() error { return r.err }

// Close implements kv.Backup. It is idempotent.
func (r *records) Close() {
	r.it.Close()
	r.txn.Discard()
	_ = r.db.Close() // nothing was written
}
