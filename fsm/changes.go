package fsm

import (
	"encoding/binary"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// Change blocks record which keys each revision changed, and which ended records and pieces to remove when its history
// is trimmed. A block covers several revisions; a revision that changes many keys fills several blocks. The ends of
// blocks depend on how Raft delivered the entries. Nothing else in the store does. A block without changes covers revisions
// that were skipped.
const (
	blockVersion = 1
	blockBytes   = 32 << 10
	// blockTime is the longest time that a block covers, in milliseconds of cluster time. Retention keeps or removes
	// whole blocks, and one delivery to a node that was down can span hours.
	blockTime = 5000
)

// change records how a revision changed one key.
type change struct {
	kind kv.EventType
	rev  kv.Revision
	key  string

	// replaced is the revision of the record that the change ended, 0 if there was none. replacedBytes is the size of
	// that record and of the pieces in ended.
	replaced      kv.Revision
	replacedBytes uint64
	// ended lists the pieces of the old record that the new one does not share.
	ended []run
}

// cost estimates the bytes of the store that the change occupies until it is trimmed: its own entry and what it ended.
func (c *change) cost() uint64 { return c.replacedBytes + uint64(len(c.key)) + 8 }

// The flags of a change; the two lowest bits are its kind.
const (
	changeKind     = 3
	changeReplaced = 1 << 2
	changePieces   = 1 << 3
	changeFlags    = 1<<4 - 1
)

func (e *encoder) change(c *change, from kv.Revision) {
	flags := byte(c.kind)
	if c.replaced != 0 {
		flags |= changeReplaced
	}
	if len(c.ended) > 0 {
		flags |= changePieces
	}
	e.byte(flags)
	e.uvarint(uint64(c.rev - from))
	e.string(c.key)
	if c.replaced != 0 {
		e.uvarint(uint64(c.rev-c.replaced), c.replacedBytes)
	}
	if len(c.ended) > 0 {
		e.uvarint(uint64(len(c.ended)))
		for _, u := range c.ended {
			e.uvarint(uint64(c.rev-u.rev), uint64(u.n), uint64(u.first), uint64(u.count))
		}
	}
}

func (d *decoder) change(from kv.Revision) change {
	flags := d.byte()
	c := change{kind: kv.EventType(flags & changeKind), rev: from + d.revision(), key: d.string()}
	if flags&^changeFlags != 0 || c.kind == 0 {
		d.fail()
	}
	if flags&changeReplaced != 0 {
		c.replaced, c.replacedBytes = c.rev-d.revision(), d.uvarint()
	}
	if flags&changePieces != 0 {
		for range d.count(4) {
			c.ended = append(c.ended, run{c.rev - d.revision(), uint32(d.uvarint()), uint32(d.uvarint()), uint32(d.uvarint())})
		}
	}
	return c
}

// The flags of a block, for a revision that spans several blocks. blockContinued is set if the block's first revision
// began in the previous block, and blockContinues if its last revision goes on in the next one.
const (
	blockContinued = 1 << iota
	blockContinues
	blockFlags = 1<<iota - 1
)

// block is a decoded change block with the revisions from to last. clock and written are the cluster clock and the
// total number of bytes written, both as of revision last.
type block struct {
	from, last kv.Revision
	part       uint32
	continued  bool
	continues  bool
	clock      uint64
	written    uint64
	changes    []change
}

func (d dataset) blockKey(last kv.Revision, part uint32) []byte {
	b := binary.BigEndian.AppendUint64(d.key(spaceChanges, 12), uint64(last))
	return binary.BigEndian.AppendUint32(b, part)
}

// blockWriter collects changes into blocks.
type blockWriter struct {
	body       encoder
	n          uint64
	from, last kv.Revision
	began      uint64      // cluster time of from
	clock      uint64      // cluster time of last
	written    uint64      // bytes written up to last
	cut        kv.Revision // last revision of the newest finished block
	part       uint32
	within     bool // that block ended within revision cut
}

// add appends a change. If the block is full, add first writes it to w. s is the state after the change.
func (bw *blockWriter) add(w *engine.Writer, c *change, s *state) {
	if bw.n > 0 && (len(bw.body.b)+len(c.key) > blockBytes || s.clock > bw.began+blockTime) {
		bw.end(w, s.set, c.rev == bw.last)
	}
	if bw.n == 0 {
		bw.from, bw.began = c.rev, s.clock
	}
	bw.body.change(c, bw.from)
	bw.last, bw.clock, bw.written = c.rev, s.clock, s.written
	bw.n++
}

// end writes the collected changes to w as a block of a data set. continues reports whether more changes of the last revision follow.
func (bw *blockWriter) end(w *engine.Writer, set dataset, continues bool) {
	if bw.n > 0 {
		bw.write(w, set, continues)
	}
}

// skip writes a block without changes for the revisions from from to that of s.
func (bw *blockWriter) skip(w *engine.Writer, from kv.Revision, s *state) {
	bw.end(w, s.set, false)
	bw.from, bw.last, bw.clock, bw.written = from, s.rev, s.clock, s.written
	bw.write(w, s.set, false)
}

func (bw *blockWriter) write(w *engine.Writer, set dataset, continues bool) {
	bw.part++
	if bw.cut != bw.last {
		bw.part = 0
	}
	e := encoder{b: make([]byte, 0, len(bw.body.b)+32)}
	e.byte(blockVersion)
	e.flags(bw.within, continues)
	e.uvarint(uint64(bw.last-bw.from), bw.clock, bw.written, bw.n)
	w.Set(set.blockKey(bw.last, bw.part), append(e.b, bw.body.b...))
	bw.cut, bw.within, bw.n, bw.body.b = bw.last, continues, 0, bw.body.b[:0]
}

// decodeBlock decodes a block, or only its head if changes is false.
func decodeBlock(k, v []byte, changes bool) (*block, error) {
	_, k = splitKey(k)
	if len(k) != 12 {
		return nil, errMalformed
	}
	b := &block{last: kv.Revision(binary.BigEndian.Uint64(k)), part: binary.BigEndian.Uint32(k[8:])}
	d := decoder{b: v}
	d.version(blockVersion)
	flags := d.flags(blockFlags)
	b.continued, b.continues = flags&blockContinued != 0, flags&blockContinues != 0
	b.from = b.last - d.revision()
	b.clock, b.written = d.uvarint(), d.uvarint()
	n := d.count(3)
	if changes && d.err == nil {
		b.changes = make([]change, 0, n)
		for range n {
			b.changes = append(b.changes, d.change(b.from))
		}
		return b, d.end()
	}
	return b, d.err
}

// blocks iterates over the change blocks, starting with the one that contains a revision. It fails if a block is
// missing.
type blocks struct {
	it    *engine.Iterator
	start kv.Revision
	head  bool // read heads only
	prev  *block
}

func (im *image) readBlocks(from kv.Revision) *blocks {
	set := im.state.set
	return &blocks{start: from, it: im.r.Scan(engine.ScanOptions{Start: set.blockKey(from, 0), End: set.end(spaceChanges)})}
}

// blockHead returns the block that contains rev without its changes, nil if there is none.
func (im *image) blockHead(rev kv.Revision) (*block, error) {
	bs := im.readBlocks(rev)
	defer bs.close()
	bs.head = true
	return bs.next()
}

// next returns the next block, nil at the end.
func (s *blocks) next() (*block, error) {
	if !s.it.Next() {
		if err := s.it.Err(); err != nil {
			return nil, err
		}
		if s.prev != nil && s.prev.continues {
			return nil, kv.Errorf(kv.CodeCorruption, "the last changes of revision %d are missing", s.prev.last)
		}
		return nil, nil
	}
	b, err := decodeBlock(s.it.Key(), s.it.Value(), !s.head)
	if err != nil {
		return nil, corrupt(err, "a change block cannot be read")
	}
	missing := b.continued && b.from >= s.start
	if p := s.prev; p != nil {
		missing = b.continued != p.continues || p.continues && b.from != p.last || !p.continues && b.from != p.last+1 ||
			b.last == p.last && b.part != p.part+1
	}
	if missing {
		return nil, kv.Errorf(kv.CodeCorruption, "changes before those of revision %d are missing", b.from)
	}
	s.prev = b
	return b, nil
}

func (s *blocks) close() { s.it.Close() }

// Retained returns the oldest revision that the history retention keeps. The retention keeps the state at cluster time
// ms and all later changes, but at most maxBytes of changed keys and values (0: no limit). The revisions of one change
// block are kept or compacted together.
func (f *FSM) Retained(ms, maxBytes uint64) (kv.Revision, error) {
	im, err := f.read()
	if err != nil {
		return 0, err
	}
	defer im.close()
	s := &im.state
	// Clocks and totals never decrease from block to block, so binary search works. lo may be the result, and
	// everything after hi is kept.
	lo, hi := s.compact, s.rev
	for lo < hi {
		b, err := im.blockHead(lo + (hi-lo+1)/2)
		if err == nil && b == nil {
			err = kv.Errorf(kv.CodeCorruption, "the changes up to revision %d are missing", hi)
		}
		if err != nil {
			return 0, f.failIfCorrupt(err)
		}
		if b.clock < ms || maxBytes > 0 && s.written-b.written > maxBytes {
			lo = min(hi, max(b.last, lo+1))
		} else {
			hi = max(lo, b.from-1)
		}
	}
	return lo, nil
}
