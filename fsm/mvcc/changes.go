package mvcc

import (
	"encoding/binary"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// Change blocks record which keys each revision changed, and which ended records and pieces to remove when its history
// is trimmed. A block covers several revisions; a revision that changes many keys fills several blocks. The ends of
// blocks depend on how Raft delivered the entries. Nothing else in the store does. A block without changes covers revisions
// that were skipped.
const (
	blockVersion = 1
	blockBytes   = 32 << 10
	// BlockTime is the longest time that a block covers, in milliseconds of cluster time. Retention keeps or removes
	// whole blocks, and one delivery to a node that was down can span hours.
	BlockTime = 5000
)

// KeyChange says how a revision changed one key.
type KeyChange struct {
	Kind kv.EventType
	Rev  kv.Revision
	Key  string
	// Replaced is the revision of the record that the change ended, 0 if there was none.
	Replaced kv.Revision
}

// Change is a KeyChange with what its trim frees.
type Change struct {
	KeyChange
	// ReplacedBytes is the size of the replaced record and of the pieces in Ended.
	ReplacedBytes uint64
	// Ended lists the pieces of the old record that the new one does not share.
	Ended []Run
}

// Cost estimates the bytes of the store that the change occupies until it is trimmed: its own entry and what it ended.
func (c *Change) Cost() uint64 { return c.ReplacedBytes + uint64(len(c.Key)) + 8 }

// The flags of a change; the two lowest bits are its kind.
const (
	changeKind     = 3
	changeReplaced = 1 << 2
	changePieces   = 1 << 3
	changeSigned   = 1 << 4 // needs the third feature level; see attribution.go
	changeFlags    = 1<<5 - 1
)

// The flags of a block, for a revision that spans several blocks. blockContinued is set if the block's first revision
// began in the previous block, and blockContinues if its last revision goes on in the next one.
const (
	blockContinued = 1 << iota
	blockContinues
	blockFlags = 1<<iota - 1
)

// Block is a decoded change block with the revisions From to Last. Clock and Written are the cluster clock and the
// total number of bytes written, both as of revision Last.
type Block struct {
	From, Last kv.Revision
	part       uint32
	continued  bool
	continues  bool
	Clock      uint64
	Written    uint64
	Changes    []Change
	signatures []signature
}

// BlockKey returns the key of one of the blocks that end with revision last.
func (d DataSet) BlockKey(last kv.Revision, part uint32) []byte {
	b := binary.BigEndian.AppendUint64(d.key(SpaceChanges, 12), uint64(last))
	return binary.BigEndian.AppendUint32(b, part)
}

// BlockWriter collects changes into blocks.
type BlockWriter struct {
	// Author makes the changes that are added next. It is nil below the third feature level.
	Author *request.Author
	// Delay is the time in milliseconds by which the source of a standby made them earlier.
	Delay uint64

	signer     signer
	body       codec.Encoder
	n          uint64
	from, last kv.Revision
	began      uint64      // cluster time of from
	clock      uint64      // cluster time of last
	written    uint64      // bytes written up to last
	cut        kv.Revision // last revision of the newest finished block
	part       uint32
	within     bool // that block ended within revision cut
}

// Add appends a change. If the block is full, Add first writes it to w. s is the state after the change.
func (bw *BlockWriter) Add(w *engine.Writer, c *Change, s *State) {
	if bw.n > 0 && (len(bw.body.Buf)+len(c.Key) > blockBytes || s.Clock > bw.began+BlockTime) {
		bw.End(w, s.Set, c.Rev == bw.last)
	}
	if bw.n == 0 {
		bw.from, bw.began, bw.signer.names = c.Rev, s.Clock, bw.signer.names[:0]
	}
	signed := bw.signer.differs(bw.Author, s.Clock, bw.Delay)
	if encodeChange(&bw.body, c, bw.from, signed); signed {
		bw.signer.encode(&bw.body, bw.Author, s.Clock, bw.Delay)
	}
	bw.last, bw.clock, bw.written = c.Rev, s.Clock, s.Written
	bw.n++
}

// End writes the collected changes to w as a block of a data set. continues reports whether more changes of the last revision follow.
func (bw *BlockWriter) End(w *engine.Writer, set DataSet, continues bool) {
	if bw.n > 0 {
		bw.write(w, set, continues)
	}
}

// Skip writes a block without changes for the revisions from from to that of s.
func (bw *BlockWriter) Skip(w *engine.Writer, from kv.Revision, s *State) {
	bw.End(w, s.Set, false)
	bw.from, bw.last, bw.clock, bw.written = from, s.Rev, s.Clock, s.Written
	bw.write(w, s.Set, false)
}

func (bw *BlockWriter) write(w *engine.Writer, set DataSet, continues bool) {
	bw.part++
	if bw.cut != bw.last {
		bw.part = 0
	}
	e := codec.Encoder{Buf: make([]byte, 0, len(bw.body.Buf)+32)}
	e.Byte(blockVersion)
	e.Flags(bw.within, continues)
	e.Uvarint(uint64(bw.last-bw.from), bw.clock, bw.written, bw.n)
	w.Set(set.BlockKey(bw.last, bw.part), append(e.Buf, bw.body.Buf...))
	bw.cut, bw.within, bw.n, bw.body.Buf = bw.last, continues, 0, bw.body.Buf[:0]
}

// DecodeBlock decodes a block, or only its head if changes is false.
func DecodeBlock(k, v []byte, changes bool) (*Block, error) {
	_, k = SplitKey(k)
	if len(k) != 12 {
		return nil, codec.ErrMalformed
	}
	b := &Block{Last: kv.Revision(binary.BigEndian.Uint64(k)), part: binary.BigEndian.Uint32(k[8:])}
	d := codec.Decoder{Buf: v}
	d.Version(blockVersion)
	flags := d.Flags(blockFlags)
	b.continued, b.continues = flags&blockContinued != 0, flags&blockContinues != 0
	b.From = b.Last - d.Revision()
	b.Clock, b.Written = d.Uvarint(), d.Uvarint()
	n := d.Count(3)
	if changes && d.Err == nil {
		b.Changes = make([]Change, 0, n)
		var s signer
		for range n {
			c, signed := decodeChange(&d, b.From)
			if b.Changes = append(b.Changes, c); signed {
				b.signatures = append(b.signatures, s.decode(&d, c.Rev))
			}
		}
		return b, d.End()
	}
	return b, d.Err
}

// Blocks iterates over the change blocks, starting with the one that contains a revision. It fails if a block is
// missing.
type Blocks struct {
	it    *engine.Iterator
	start kv.Revision
	head  bool // read heads only
	prev  *Block
}

// ReadBlocks returns the blocks from the one that contains revision from.
func (im *Image) ReadBlocks(from kv.Revision) *Blocks {
	set := im.State.Set
	return &Blocks{start: from, it: im.Reader.Scan(engine.ScanOptions{Start: set.BlockKey(from, 0), End: set.end(SpaceChanges)})}
}

// blockHead returns the block that contains rev without its changes, nil if there is none.
func (im *Image) blockHead(rev kv.Revision) (*Block, error) {
	bs := im.ReadBlocks(rev)
	defer bs.Close()
	bs.head = true
	return bs.Next()
}

// Next returns the next block, nil at the end.
func (s *Blocks) Next() (*Block, error) {
	if !s.it.Next() {
		if err := s.it.Err(); err != nil {
			return nil, err
		}
		if s.prev != nil && s.prev.continues {
			return nil, kv.Errorf(kv.CodeCorruption, "the last changes of revision %d are missing", s.prev.Last)
		}
		return nil, nil
	}
	b, err := DecodeBlock(s.it.Key(), s.it.Value(), !s.head)
	if err != nil {
		return nil, codec.Corrupt(err, "a change block cannot be read")
	}
	missing := b.continued && b.From >= s.start
	if p := s.prev; p != nil {
		missing = b.continued != p.continues || p.continues && b.From != p.Last || !p.continues && b.From != p.Last+1 ||
			b.Last == p.Last && b.part != p.part+1
	}
	if missing {
		return nil, kv.Errorf(kv.CodeCorruption, "changes before those of revision %d are missing", b.From)
	}
	s.prev = b
	return b, nil
}

// Close releases the iterator.
func (s *Blocks) Close() { s.it.Close() }

// Retained returns the oldest revision after which all changes are from cluster time ms on, and take at most maxBytes.
// Each revision counts for its keys and values, and for revisionBytes.
func (im *Image) Retained(ms, maxBytes, revisionBytes uint64) (kv.Revision, error) {
	s := &im.State
	// Clocks and totals never decrease from block to block, so binary search works. lo may be the result, and
	// everything after hi is kept.
	lo, hi := s.Compact, s.Rev
	for lo < hi {
		b, err := im.blockHead(lo + (hi-lo+1)/2)
		if err == nil && b == nil {
			err = kv.Errorf(kv.CodeCorruption, "the changes up to revision %d are missing", hi)
		}
		if err != nil {
			return 0, err
		}
		if b.Clock < ms || maxBytes > 0 && s.Written-b.Written+uint64(s.Rev-b.Last)*revisionBytes > maxBytes {
			lo = min(hi, max(b.Last, lo+1))
		} else {
			hi = max(lo, b.From-1)
		}
	}
	return lo, nil
}

func encodeChange(e *codec.Encoder, c *Change, from kv.Revision, signed bool) {
	flags := byte(c.Kind)
	if signed {
		flags |= changeSigned
	}
	if c.Replaced != 0 {
		flags |= changeReplaced
	}
	if len(c.Ended) > 0 {
		flags |= changePieces
	}
	e.Byte(flags)
	e.Uvarint(uint64(c.Rev - from))
	e.Text(c.Key)
	if c.Replaced != 0 {
		e.Uvarint(uint64(c.Rev-c.Replaced), c.ReplacedBytes)
	}
	if len(c.Ended) > 0 {
		e.Uvarint(uint64(len(c.Ended)))
		for _, u := range c.Ended {
			e.Uvarint(uint64(c.Rev-u.Rev), uint64(u.N), uint64(u.First), uint64(u.Count))
		}
	}
}

func decodeChange(d *codec.Decoder, from kv.Revision) (c Change, signed bool) {
	flags := d.Byte()
	c = Change{KeyChange: KeyChange{Kind: kv.EventType(flags & changeKind), Rev: from + d.Revision(), Key: d.Text()}}
	d.FailIf(flags&^changeFlags != 0 || c.Kind == 0)
	if flags&changeReplaced != 0 {
		c.Replaced, c.ReplacedBytes = c.Rev-d.Revision(), d.Uvarint()
	}
	if flags&changePieces != 0 {
		for range d.Count(4) {
			c.Ended = append(c.Ended, Run{c.Rev - d.Revision(), uint32(d.Uvarint()), uint32(d.Uvarint()), uint32(d.Uvarint())})
		}
	}
	return c, flags&changeSigned != 0
}

// WrittenAt estimates how many bytes were written up to revision rev.
func (im *Image) WrittenAt(rev kv.Revision) (uint64, error) {
	b, err := im.blockHead(rev)
	if b == nil {
		return im.State.Written, err
	}
	return b.Written, nil
}
