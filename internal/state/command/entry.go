package command

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/settkv/sett/internal/state/codec"
)

// The entry format. A Raft entry is
//
//	version byte, kind byte, stamp uvarint, origin (8 bytes), body
//
// where stamp is the leader's cluster time in milliseconds (0: no stamp) and origin names the process that proposed
// the entry. Numbers are unsigned varints unless said otherwise; byte strings are length-prefixed.
const (
	entryVersion = 2

	entryBatch = 1 // body: count, then count length-prefixed commands
	EntryChunk = 2 // body: id (8 bytes), sequence number, last byte, data
)

// Entry is a decoded Raft entry.
type Entry struct {
	Kind   byte
	Stamp  uint64
	Origin uint64

	Commands [][]byte // batch

	ChunkID   uint64 // chunk
	ChunkSeq  uint64
	ChunkLast bool
	Chunk     []byte
}

func beginEntry(kind byte, stamp, origin uint64, size int) codec.Encoder {
	b := binary.AppendUvarint(append(make([]byte, 0, size), entryVersion, kind), stamp)
	return codec.Encoder{Buf: binary.BigEndian.AppendUint64(b, origin)}
}

// EncodeBatch encodes an entry with several whole commands.
func EncodeBatch(stamp, origin uint64, cmds [][]byte) []byte {
	size := 24
	for _, c := range cmds {
		size += len(c) + binary.MaxVarintLen32
	}
	e := beginEntry(entryBatch, stamp, origin, size)
	e.Uvarint(uint64(len(cmds)))
	for _, c := range cmds {
		e.Bytes(c)
	}
	return e.Buf
}

// EncodeChunk encodes an entry with one chunk of a big command. The chunk fields of en describe it.
func EncodeChunk(en Entry) []byte {
	e := beginEntry(EntryChunk, en.Stamp, en.Origin, len(en.Chunk)+40)
	e.Buf = binary.BigEndian.AppendUint64(e.Buf, en.ChunkID)
	e.Uvarint(en.ChunkSeq)
	e.Bool(en.ChunkLast)
	e.Bytes(en.Chunk)
	return e.Buf
}

// DecodeEntry decodes an entry. Its commands and its chunk are slices of b.
func DecodeEntry(b []byte) (Entry, error) {
	d := codec.Decoder{Buf: b}
	if len(b) > 0 && b[0] == 1 {
		return Entry{}, errors.New("the entry has format 1, which an earlier version of sett wrote: run sett node upgrade on the data directory")
	}
	d.Version(entryVersion)
	en := Entry{Kind: d.Byte(), Stamp: d.Uvarint(), Origin: d.Uint64()}
	switch en.Kind {
	case entryBatch:
		n := d.Count(1)
		en.Commands = make([][]byte, 0, n)
		for range n {
			en.Commands = append(en.Commands, d.Bytes())
		}
	case EntryChunk:
		en.ChunkID, en.ChunkSeq, en.ChunkLast, en.Chunk = d.Uint64(), d.Uvarint(), d.Bool(), d.Bytes()
	default:
		d.Fail()
	}
	if err := d.End(); err != nil {
		return Entry{}, fmt.Errorf("decode entry: %w", err)
	}
	return en, nil
}

// DescribeEntry returns a description of a log entry's data for people.
func DescribeEntry(data []byte) string {
	en, err := DecodeEntry(data)
	if err != nil {
		return err.Error()
	}
	text := fmt.Sprintf("at %d by %x:", en.Stamp, en.Origin)
	if en.Kind == EntryChunk {
		return text + fmt.Sprintf(" chunk %d of %x, last %t, %d bytes", en.ChunkSeq, en.ChunkID, en.ChunkLast, len(en.Chunk))
	}
	for _, cmd := range en.Commands {
		text += " " + Describe(cmd) + ";"
	}
	return text
}
