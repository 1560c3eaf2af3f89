package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/kv"
)

// The file votes has the second copy of the stable values. All numbers are little endian:
//
//	magic (8 bytes), format version (4), length of the part between this field and the checksum (4),
//	sequence number (8), number of values (4),
//	per value, in the order of the keys: length of the key (4), key, length of the value (4), value,
//	CRC-32C of everything before it (4)
const (
	votesName = "votes"
	// maxVotesBytes bounds the file. raft stores three short values in it.
	maxVotesBytes = 1 << 20
)

var votesFormat = framing.Format{Magic: "SETTVOTE", Version: 1, Name: votesName}

// votes is the content of the file.
type votes struct {
	seq    uint64 // number of writes so far
	values map[string][]byte
}

// with returns v after one more write.
func (v votes) with(key, val []byte) votes {
	next := votes{seq: v.seq + 1, values: make(map[string][]byte)}
	maps.Copy(next.values, v.values)
	next.values[string(key)] = slices.Clone(val)
	return next
}

func (v votes) encode() []byte {
	le := binary.LittleEndian
	b := le.AppendUint64(votesFormat.Begin(), v.seq)
	b = le.AppendUint32(b, uint32(len(v.values)))
	for _, key := range slices.Sorted(maps.Keys(v.values)) {
		b = le.AppendUint32(b, uint32(len(key)))
		b = append(b, key...)
		b = le.AppendUint32(b, uint32(len(v.values[key])))
		b = append(b, v.values[key]...)
	}
	return framing.Seal(b)
}

// decodeVotes decodes the result of encode. Every error matches ErrCorrupt, except for a valid file in an unknown format.
func decodeVotes(b []byte) (votes, error) {
	payload, err := votesFormat.Unseal(b)
	if errors.Is(err, kv.ErrUnknownVersion) {
		return votes{}, fmt.Errorf("%w: %w", ErrVotesFormat, err)
	}
	if err != nil {
		return votes{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	d := codec.Decoder{Buf: payload}
	v := votes{seq: d.Little64(), values: make(map[string][]byte)}
	n := d.Little32()
	for i := uint32(0); i < n && d.Err == nil; i++ {
		key := string(d.Bytes32())
		v.values[key] = slices.Clone(d.Bytes32())
	}
	if d.Err != nil || uint32(len(v.values)) != n || len(d.Buf) > 0 {
		return votes{}, fmt.Errorf("%w: the values are truncated, duplicated or followed by extra bytes", ErrCorrupt)
	}
	return v, nil
}

// readVotes returns the content of the votes file at path. It changes nothing. If there is no file, the error matches
// os.ErrNotExist.
func readVotes(path string) (votes, error) {
	info, err := os.Stat(path)
	if err != nil {
		return votes{}, err
	}
	if info.Size() > maxVotesBytes {
		return votes{}, fmt.Errorf("%s: %w: it has %d bytes", path, ErrCorrupt, info.Size())
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return votes{}, err
	}
	v, err := decodeVotes(b)
	if err != nil {
		return votes{}, fmt.Errorf("%s: %w", path, err)
	}
	return v, nil
}

// PeekVotes returns the stable values in the file votes of the store in dir. It opens no database and changes nothing.
func PeekVotes(dir string) (map[string][]byte, error) {
	v, err := readVotes(filepath.Join(dir, votesName))
	return v.values, err
}
