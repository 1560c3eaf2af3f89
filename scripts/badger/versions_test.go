package badger

import (
	"io"
	"iter"
	"testing"

	v2 "github.com/dgraph-io/badger/v2"
	v3 "github.com/dgraph-io/badger/v3"
	v4 "github.com/dgraph-io/badger/v4"
)

type entry struct {
	key, value []byte
	userMeta   byte
	expiresAt  uint64
	deleted    bool
}

// database is an open database of any version.
type database struct {
	common
	write func(iter.Seq[entry])
	// live yields the keys that are neither deleted nor expired, in order.
	live iter.Seq[entry]
}

type common interface {
	Backup(w io.Writer, since uint64) (uint64, error)
	Load(r io.Reader, maxPendingWrites int) error
	Close() error
}

func openV2(t *testing.T, dir string) database {
	db, err := v2.Open(v2.DefaultOptions(dir).WithLogger(nil))
	must(t, err)
	write := writer(t, db.NewWriteBatch, func(e entry) *v2.Entry {
		return &v2.Entry{Key: e.key, Value: e.value, UserMeta: e.userMeta, ExpiresAt: e.expiresAt}
	})
	return database{db, write, reader(t, db.NewTransaction)}
}

func openV3(t *testing.T, dir string) database {
	db, err := v3.Open(v3.DefaultOptions(dir).WithLogger(nil))
	must(t, err)
	write := writer(t, db.NewWriteBatch, func(e entry) *v3.Entry {
		return &v3.Entry{Key: e.key, Value: e.value, UserMeta: e.userMeta, ExpiresAt: e.expiresAt}
	})
	return database{db, write, reader(t, db.NewTransaction)}
}

func openV4(t *testing.T, dir string) database {
	db, err := v4.Open(v4.DefaultOptions(dir).WithLogger(nil))
	must(t, err)
	write := writer(t, db.NewWriteBatch, func(e entry) *v4.Entry {
		return &v4.Entry{Key: e.key, Value: e.value, UserMeta: e.userMeta, ExpiresAt: e.expiresAt}
	})
	return database{db, write, reader(t, db.NewTransaction)}
}

type batch[Entry any] interface {
	SetEntry(Entry) error
	Delete(key []byte) error
	Flush() error
}

func writer[E any, B batch[E]](t *testing.T, begin func() B, convert func(entry) E) func(iter.Seq[entry]) {
	return func(entries iter.Seq[entry]) {
		b := begin()
		for e := range entries {
			if e.deleted {
				must(t, b.Delete(e.key))
			} else {
				must(t, b.SetEntry(convert(e)))
			}
		}
		must(t, b.Flush())
	}
}

type transaction[Options, Iterator any] interface {
	NewIterator(Options) Iterator
	Discard()
}

type iterator[I item] interface {
	Rewind()
	Valid() bool
	Next()
	Item() I
	Close()
}

type item interface {
	KeyCopy([]byte) []byte
	ValueCopy([]byte) ([]byte, error)
	UserMeta() byte
	ExpiresAt() uint64
}

func reader[O any, I item, It iterator[I], T transaction[O, It]](t *testing.T, begin func(bool) T) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		txn := begin(false)
		defer txn.Discard()
		var options O
		it := txn.NewIterator(options)
		defer it.Close()
		for it.Rewind(); it.Valid(); it.Next() {
			i := it.Item()
			value, err := i.ValueCopy(nil)
			must(t, err)
			if !yield(entry{key: i.KeyCopy(nil), value: value, userMeta: i.UserMeta(), expiresAt: i.ExpiresAt()}) {
				return
			}
		}
	}
}
