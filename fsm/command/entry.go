package command

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/settkv/sett/internal/codec"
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

// Staging holds the chunks of a big command until the last one completes it. Two limits bound it, and both depend on
// the log only. Beyond either limit the oldest command is dropped, and its last chunk then changes nothing. So a
// command that its leader gives up, or cannot complete in its term, does not leak memory.
const (
	maxStagedBytes   = MaxBytes + 16<<20
	maxStagedEntries = 100_000 // log entries between the first and the last chunk

	stagingVersion = 1
)

// Staging is a function of the log and is kept in memory. The label of a Raft snapshot contains it as of the snapshot's
// index, and Raft delivers the entries after that again. The zero value has no chunks.
type Staging struct {
	term    uint64           // of the newest entry
	staged  []*stagedCommand // of the current term only, in the order of their first chunks
	waiting int              // bytes
}

// stagedCommand is a big command whose last chunk has not arrived.
type stagedCommand struct {
	id    uint64 // of its chunks
	first uint64 // log index of its first chunk
	next  uint64 // sequence number expected
	parts [][]byte
	size  int // of all parts, in bytes
}

// Enter is called for each entry before its commands. It drops the chunks of earlier terms and the commands beyond the
// limits.
func (s *Staging) Enter(index, term uint64) {
	if term > s.term {
		*s = Staging{term: term}
	}
	for len(s.staged) > 0 && (s.waiting > maxStagedBytes || index-s.staged[0].first > maxStagedEntries) {
		s.drop(0)
	}
}

// Stage adds a chunk and keeps its bytes without a copy. With the last chunk it returns the parts of the command. ok is
// false if an earlier chunk is missing; the command is then dropped.
func (s *Staging) Stage(index uint64, en *Entry) (parts [][]byte, ok bool) {
	i := slices.IndexFunc(s.staged, func(st *stagedCommand) bool { return st.id == en.ChunkID })
	if i < 0 {
		if en.ChunkSeq != 0 {
			return nil, false
		}
		i = len(s.staged)
		s.staged = append(s.staged, &stagedCommand{id: en.ChunkID, first: index})
	}
	st := s.staged[i]
	if st.next != en.ChunkSeq || st.size+len(en.Chunk) > MaxBytes {
		s.drop(i)
		return nil, false
	}
	st.next++
	st.parts = append(st.parts, en.Chunk)
	st.size += len(en.Chunk)
	s.waiting += len(en.Chunk)
	if !en.ChunkLast {
		return nil, true
	}
	s.drop(i)
	return st.parts, true
}

func (s *Staging) drop(i int) {
	s.waiting -= s.staged[i].size
	s.staged = slices.Delete(s.staged, i, i+1)
}

// JoinParts returns a command that starts with cmd and continues in more. It joins the parts unless the command is a
// transaction, which is decoded without a copy.
func JoinParts(parts [][]byte) (cmd []byte, more [][]byte) {
	if c, err := Parse(parts[0]); err != nil || !c.inParts {
		return slices.Concat(parts...), nil
	}
	return parts[0], parts[1:]
}

// Encode encodes the chunks for the label of a snapshot.
func (s *Staging) Encode() []byte {
	e := codec.Encoder{Buf: make([]byte, 0, 16+s.waiting)}
	e.Byte(stagingVersion)
	e.Uvarint(s.term, uint64(len(s.staged)))
	for _, st := range s.staged {
		e.Uvarint(st.id, st.first, st.next, uint64(st.size))
		for _, p := range st.parts {
			e.Buf = append(e.Buf, p...)
		}
	}
	return e.Buf
}

// DecodeStaging decodes the output of Encode.
func DecodeStaging(b []byte) (*Staging, error) {
	d := codec.Decoder{Buf: b}
	d.Version(stagingVersion)
	s := &Staging{term: d.Uvarint()}
	for range d.Count(4) {
		st := &stagedCommand{id: d.Uvarint(), first: d.Uvarint(), next: d.Uvarint()}
		part := slices.Clone(d.Bytes())
		st.parts, st.size = [][]byte{part}, len(part)
		s.staged = append(s.staged, st)
		s.waiting += st.size
	}
	return s, d.End()
}

// String returns a description for people.
func (s *Staging) String() string {
	return fmt.Sprintf("%d, %d bytes, of term %d", len(s.staged), s.waiting, s.term)
}
