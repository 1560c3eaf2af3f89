package raftstore

import (
	"bytes"
	"encoding/binary"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/hashicorp/go-msgpack/codec"
	codec2 "github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// entryPrefix is the first byte of raft-badger's keys of entries.
const entryPrefix = 0x00

// entryKey returns the key of an entry.
func entryKey(index uint64) []byte { return binary.BigEndian.AppendUint64([]byte{entryPrefix}, index) }

// decodeEntry decodes a stored entry. out shares no memory with stored.
//
// raft-badger encodes with the version of go-msgpack that the program's modules select. v0.5.5 and v1.1.5 write the
// time of an entry differently, and neither reads the other's form. v2 reads both, but is slower to set up.
func decodeEntry(stored []byte, out *raft.Log) error {
	if codec.NewDecoder(bytes.NewBuffer(stored), &codec.MsgpackHandle{}).Decode(out) == nil {
		return nil
	}
	*out = raft.Log{}
	return codec2.NewDecoder(bytes.NewBuffer(stored), &codec2.MsgpackHandle{}).Decode(out)
}

// getEntry reads an entry as raft-badger does, but decodes it with Decode.
func getEntry(db *badger.DB, index uint64, out *raft.Log) error {
	return db.View(func(txn *badger.Txn) error {
		item, err := txn.Get(entryKey(index))
		if err != nil {
			return err
		}
		return item.Value(func(stored []byte) error { return decodeEntry(stored, out) })
	})
}
