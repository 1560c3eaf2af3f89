package table

// recentBlocks is the number of blocks in a Recent. Concurrent clients write neighbouring keys a few blocks apart.
const recentBlocks = 8

// Recent keeps the blocks that a series of gets has verified last. Neighbouring keys then need one read together. It keeps
// no further blocks while the users of the Reader hold much memory.
//
// The zero value is ready for use with one Reader, and must be released. A Recent is not safe for concurrent use.
type Recent struct {
	reader *Reader
	slots  [recentBlocks]recentBlock
}

type recentBlock struct {
	name  uint64 // its cacheKey; 0 if there is no block
	block block
	buf   *buffer
	held  int64 // the share of Reader.Held
}

// block returns block i of t. It is valid until the next call, and may refer to buf. r may be nil.
func (r *Recent) block(t *liveTable, i int, buf *buffer) (block, error) {
	if r == nil {
		return t.block(i, buf)
	}
	name, s := t.cacheKey(uint32(i)), &r.slots[(t.table.ID()+uint64(i))%recentBlocks]
	if s.name == name {
		return s.block, nil
	}
	// A scan gets big values one by one, usually from consecutive blocks. Otherwise each block would wait for the disk.
	if i%aheadBlocks == 1 && r.slots[(t.table.ID()+uint64(i-1))%recentBlocks].name == name-1 {
		t.readAhead(i, false)
	}
	if s.buf == nil {
		if r.reader.Held.Load() > MaxHeldBytes/2 { // the rest is for cursors
			return t.block(i, buf)
		}
		s.buf = newBuffer()
	}
	var err error
	if s.block, err = t.block(i, s.buf); err != nil {
		name = 0
	}
	held := s.buf.held(s.block)
	r.reader.Held.Add(held - s.held)
	s.name, s.held = name, held
	return s.block, err
}

// Release frees the blocks. r may be nil, and may be used again.
func (r *Recent) Release() {
	if r == nil {
		return
	}
	for _, s := range r.slots {
		if s.buf != nil {
			r.reader.Held.Add(-s.held)
			s.buf.release()
		}
	}
	*r = Recent{}
}
