package raftstore

import (
	"errors"
	"reflect"

	raftbadger "github.com/BBVA/raft-badger"
	badger "github.com/dgraph-io/badger/v2"
	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/storage/recovery"
)

// inner has the methods of raftbadger.BadgerStore that this layer uses. Tests wrap it to inject faults.
type inner interface {
	raft.LogStore
	Set(key, val []byte) error
	Get(key []byte) ([]byte, error)
	Close() error
}

// openInner opens raft-badger with the options opt. raft-badger's own value-log collector stays off: its goroutine never
// ends, keeps the database reachable after Close, and can read tables that Close has unmapped.
func openInner(opt badger.Options) (inner, *badger.DB, error) {
	var store *raftbadger.BadgerStore
	err := recovery.Guard(opt, func() (err error) {
		private := opt // New changes the options that it is given
		// Invariant (synced before acknowledged): NoSync stays off.
		store, err = raftbadger.New(raftbadger.Options{Path: opt.Dir, BadgerOptions: &private, NoSync: false, ValueLogGC: false})
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	db, err := handle(store)
	if err != nil {
		return nil, nil, errors.Join(err, store.Close())
	}
	return portable{store, db}, db, nil
}

// portable is a BadgerStore that also reads the entries of a build with another go-msgpack (see DecodeEntry).
type portable struct {
	*raftbadger.BadgerStore
	db *badger.DB
}

func (p portable) GetLog(index uint64, out *raft.Log) error {
	if err := p.BadgerStore.GetLog(index, out); err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	return getEntry(p.db, index, out)
}

// handle returns the unexported database handle of a BadgerStore. Without it, the value log could be collected only with
// a changed copy of the library. The field is checked by name and type, so that a version of the library with another
// struct fails at every open, and not later in unexpected ways. The handle serves value-log collection, statistics and
// read-only scans. It never writes entries.
func handle(store *raftbadger.BadgerStore) (*badger.DB, error) {
	f := reflect.ValueOf(store).Elem().FieldByName("conn")
	if !f.IsValid() || f.Type() != reflect.TypeFor[*badger.DB]() || f.IsNil() {
		return nil, errors.New("this version of raft-badger has no field conn of type *badger.DB, which value-log collection needs; build with v1.0.2")
	}
	return (*badger.DB)(f.UnsafePointer()), nil
}
