package command

import (
	"fmt"
	"slices"

	"github.com/settkv/sett/internal/state/codec"
)

// Staging holds the chunks of a big command until the last one completes it. Two limits bound it, and both depend on
// the log only. Beyond either limit the oldest command is dropped, and its last chunk then changes nothing. So a
// command that its leader gives up, or cannot complete in its term, does not leak memory.
const (
	maxStagedBytes   = MaxBytes + 16<<20
	maxStagedEntries = 100_000 // log entries between the first and the last chunk

	stagingVersion = 1
)

// Staging is a function of the log and is kept in memory. The label of a Raft snapshot contains it as of the snapshot's
// index, and Raft delivers the entries after that again.
type Staging struct {
	term    uint64                    // of the newest entry
	staged  map[uint64]*stagedCommand // by chunk id, of the current term only
	oldest  []uint64                  // their ids in the order of their first chunks
	waiting int                       // bytes
}

// stagedCommand is a big command whose last chunk has not arrived.
type stagedCommand struct {
	first uint64 // log index of its first chunk
	next  uint64 // sequence number expected
	parts [][]byte
	size  int // of all parts, in bytes
}

// NewStaging returns a Staging without chunks.
func NewStaging() *Staging { return &Staging{staged: map[uint64]*stagedCommand{}} }

// Enter is called for each entry before its commands. It drops the chunks of earlier terms and the commands beyond the
// limits.
func (s *Staging) Enter(index, term uint64) {
	if term > s.term {
		s.term = term
		s.staged, s.oldest, s.waiting = map[uint64]*stagedCommand{}, nil, 0
	}
	for len(s.oldest) > 0 {
		id := s.oldest[0]
		if s.waiting <= maxStagedBytes && index-s.staged[id].first <= maxStagedEntries {
			break
		}
		s.drop(id)
	}
}

// Stage adds a chunk and keeps its bytes without a copy. With the last chunk it returns the parts of the command. ok is
// false if an earlier chunk is missing; the command is then dropped.
func (s *Staging) Stage(index uint64, en *Entry) (parts [][]byte, ok bool) {
	st := s.staged[en.ChunkID]
	if st == nil {
		if en.ChunkSeq != 0 {
			return nil, false
		}
		st = &stagedCommand{first: index}
		s.staged[en.ChunkID] = st
		s.oldest = append(s.oldest, en.ChunkID)
	}
	if st.next != en.ChunkSeq || st.size+len(en.Chunk) > MaxBytes {
		s.drop(en.ChunkID)
		return nil, false
	}
	st.next++
	st.parts = append(st.parts, en.Chunk)
	st.size += len(en.Chunk)
	s.waiting += len(en.Chunk)
	if !en.ChunkLast {
		return nil, true
	}
	s.drop(en.ChunkID)
	return st.parts, true
}

// JoinParts returns a command that starts with cmd and continues in more. It joins the parts unless the command is a
// transaction, which is decoded without a copy.
func JoinParts(parts [][]byte) (cmd []byte, more [][]byte) {
	if c, err := Parse(parts[0]); err != nil || !c.inParts {
		return slices.Concat(parts...), nil
	}
	return parts[0], parts[1:]
}

func (s *Staging) drop(id uint64) {
	st := s.staged[id]
	if st == nil {
		return
	}
	delete(s.staged, id)
	s.waiting -= st.size
	s.oldest = slices.DeleteFunc(s.oldest, func(v uint64) bool { return v == id })
}

// Encode encodes the chunks for the label of a snapshot.
func (s *Staging) Encode() []byte {
	e := codec.Encoder{Buf: make([]byte, 0, 16+s.waiting)}
	e.Byte(stagingVersion)
	e.Uvarint(s.term, uint64(len(s.oldest)))
	for _, id := range s.oldest {
		st := s.staged[id]
		e.Uvarint(id, st.first, st.next, uint64(st.size))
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
	s := NewStaging()
	s.term = d.Uvarint()
	for range d.Count(4) {
		id := d.Uvarint()
		st := &stagedCommand{first: d.Uvarint(), next: d.Uvarint()}
		part := slices.Clone(d.Bytes())
		st.parts, st.size = [][]byte{part}, len(part)
		s.staged[id] = st
		s.oldest = append(s.oldest, id)
		s.waiting += st.size
	}
	return s, d.End()
}

// String returns a description for people.
func (s *Staging) String() string {
	return fmt.Sprintf("%d, %d bytes, of term %d", len(s.staged), s.waiting, s.term)
}
