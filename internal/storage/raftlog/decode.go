package raftlog

import (
	"bytes"
	"encoding/binary"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/hashicorp/go-msgpack/codec"
	codec2 "github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// Prefix is the first byte of raft-badger's keys of entries.
const Prefix = 0x00

// Key returns the key of an entry.
func Key(index uint64) []byte { return binary.BigEndian.AppendUint64([]byte{Prefix}, index) }

// Decode decodes a stored entry. out shares no memory with stored.
//
// raft-badger encodes with the version of go-msgpack that the program's modules select. v0.5.5 and v1.1.5 write the
// time of an entry differently, and neither reads the other's form. v2 reads both, but is slower to set up.
func Decode(stored []byte, out *raft.Log) error {
	if codec.NewDecoder(bytes.NewBuffer(stored), &codec.MsgpackHandle{}).Decode(out) == nil {
		return nil
	}
	*out = raft.Log{}
	return codec2.NewDecoder(bytes.NewBuffer(stored), &codec2.MsgpackHandle{}).Decode(out)
}

// Get reads an entry as raft-badger does, but decodes it with Decode.
func Get(db *badger.DB, index uint64, out *raft.Log) error {
	return db.View(func(txn *badger.Txn) error {
		item, err := txn.Get(Key(index))
		if err != nil {
			return err
		}
		return item.Value(func(stored []byte) error { return Decode(stored, out) })
	})
}
