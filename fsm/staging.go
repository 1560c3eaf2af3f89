package fsm

import "slices"

// Staging holds the chunks of a big command until the last one completes it. Two limits bound it, and both depend on
// the log only. Beyond either limit the oldest command is dropped, and its last chunk then changes nothing. So a
// command that its leader gives up, or cannot complete in its term, does not leak memory.
const (
	maxStagedBytes   = MaxCommandBytes + 16<<20
	maxStagedEntries = 100_000 // log entries between the first and the last chunk

	stagingVersion = 1
)

// staging is a function of the log and is kept in memory. The label of a Raft snapshot contains it as of the snapshot's
// index, and Raft delivers the entries after that again.
type staging struct {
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

func newStaging() *staging { return &staging{staged: map[uint64]*stagedCommand{}} }

// enter is called for each entry before its commands. It drops the chunks of earlier terms and the commands beyond the
// limits.
func (s *staging) enter(index, term uint64) {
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

// stage adds a chunk and keeps its bytes without a copy. With the last chunk it returns the parts of the command. ok is
// false if an earlier chunk is missing; the command is then dropped.
func (s *staging) stage(index uint64, en *entry) (parts [][]byte, ok bool) {
	st := s.staged[en.chunkID]
	if st == nil {
		if en.chunkSeq != 0 {
			return nil, false
		}
		st = &stagedCommand{first: index}
		s.staged[en.chunkID] = st
		s.oldest = append(s.oldest, en.chunkID)
	}
	if st.next != en.chunkSeq || st.size+len(en.chunk) > MaxCommandBytes {
		s.drop(en.chunkID)
		return nil, false
	}
	st.next++
	st.parts = append(st.parts, en.chunk)
	st.size += len(en.chunk)
	s.waiting += len(en.chunk)
	if !en.chunkLast {
		return nil, true
	}
	s.drop(en.chunkID)
	return st.parts, true
}

// joinParts returns a command that starts with cmd and continues in more. It joins the parts unless the command is a
// transaction, which is decoded without a copy.
func joinParts(parts [][]byte) (cmd []byte, more [][]byte) {
	if c, err := parseCommand(parts[0]); err != nil || !c.inParts {
		return slices.Concat(parts...), nil
	}
	return parts[0], parts[1:]
}

func (s *staging) drop(id uint64) {
	st := s.staged[id]
	if st == nil {
		return
	}
	delete(s.staged, id)
	s.waiting -= st.size
	s.oldest = slices.DeleteFunc(s.oldest, func(v uint64) bool { return v == id })
}

func (s *staging) encode() []byte {
	e := encoder{b: make([]byte, 0, 16+s.waiting)}
	e.byte(stagingVersion)
	e.uvarint(s.term, uint64(len(s.oldest)))
	for _, id := range s.oldest {
		st := s.staged[id]
		e.uvarint(id, st.first, st.next, uint64(st.size))
		for _, p := range st.parts {
			e.b = append(e.b, p...)
		}
	}
	return e.b
}

func decodeStaging(b []byte) (*staging, error) {
	d := decoder{b: b}
	d.version(stagingVersion)
	s := newStaging()
	s.term = d.uvarint()
	for range d.count(4) {
		id := d.uvarint()
		st := &stagedCommand{first: d.uvarint(), next: d.uvarint()}
		part := slices.Clone(d.bytes())
		st.parts, st.size = [][]byte{part}, len(part)
		s.staged[id] = st
		s.oldest = append(s.oldest, id)
		s.waiting += st.size
	}
	return s, d.end()
}
