package mvcc

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"runtime"
	"slices"
	"sync"
	"unsafe"
	"weak"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// Values longer than InlineBytes are stored in pieces of PieceBytes; only the last piece may be shorter. A piece is
// never rewritten. An append writes a new last piece under another name and shares the others, so its cost does not
// depend on the size of the value.

// Run names pieces of a value that were written together: Count pieces, starting with piece First of the value. Rev is
// the revision that wrote them, and N numbers the values in pieces that the revision wrote.
type Run struct {
	Rev          kv.Revision
	N            uint32
	First, Count uint32
}

// Piece returns the name of the run's piece i, from 0.
func (r Run) Piece(i uint32) PieceName { return PieceName{r.Rev, r.N, r.First + i} }

// PiecesIn returns the names of the pieces of runs, in order.
func PiecesIn(runs []Run) iter.Seq[PieceName] {
	return func(yield func(PieceName) bool) {
		for _, u := range runs {
			for i := range u.Count {
				if !yield(u.Piece(i)) {
					return
				}
			}
		}
	}
}

// PieceName names piece I of value number N of revision Rev.
type PieceName struct {
	Rev  kv.Revision
	N, I uint32
}

// PieceKey returns the key of a piece.
func (d DataSet) PieceKey(p PieceName) []byte {
	b := binary.BigEndian.AppendUint64(d.key(SpacePieces, 16), uint64(p.Rev))
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, p.N), p.I)
}

// SplitPieceKey is the inverse of PieceKey.
func SplitPieceKey(k []byte) (p PieceName, ok bool) {
	_, k = SplitKey(k)
	if len(k) != 16 {
		return p, false
	}
	return PieceName{kv.Revision(binary.BigEndian.Uint64(k)), binary.BigEndian.Uint32(k[8:]), binary.BigEndian.Uint32(k[12:])}, true
}

// PiecesOf returns the number of pieces that hold size bytes.
func PiecesOf(size uint64) uint32 { return uint32((size + PieceBytes - 1) / PieceBytes) }

// PieceOf returns piece i of b.
func PieceOf(b []byte, i uint32) []byte {
	at := int(i) * PieceBytes
	return b[at:min(at+PieceBytes, len(b))]
}

// Chain is the hash of a value's complete pieces, computed piece by piece. The hash of the value is that of the chain
// and the rest. So an append need not read the complete pieces.
type Chain [sha256.Size]byte

func (c Chain) add(piece []byte) Chain {
	h := sha256.New()
	h.Write(c[:])
	h.Write(piece)
	return Chain(h.Sum(nil))
}

// take adds the complete pieces at the beginning of b and returns the rest of b.
func (c Chain) take(b []byte) (Chain, []byte) {
	for len(b) >= PieceBytes {
		c, b = c.add(b[:PieceBytes]), b[PieceBytes:]
	}
	return c, b
}

// Hashes are those of a value that is stored in pieces; see Record.
type Hashes struct {
	Chain Chain
	Hash  [sha256.Size]byte
}

// HashesOf returns the hashes of v.
func HashesOf(v []byte) Hashes { return Chain{}.with(v) }

// with returns the hashes of a value that has the complete pieces of c, and then more.
func (c Chain) with(more []byte) Hashes {
	c, rest := c.take(more)
	return Hashes{c, c.add(rest)}
}

// HashValue returns the hash of a value that is stored in pieces.
func HashValue(v []byte) [sha256.Size]byte { return HashesOf(v).Hash }

// Fresh contains the pieces that were written since the image was opened.
type Fresh map[PieceName][]byte

// Store appends data to r in new pieces. r must have complete pieces only. n numbers the values in pieces that revision
// rev writes. h has the hashes of the resulting value, or is nil.
func (f Fresh) Store(r *Record, data []byte, h *Hashes, rev kv.Revision, n uint32) {
	if h == nil {
		h = new(r.Chain.with(data))
	}
	first := uint32(r.Size / PieceBytes)
	added := Run{Rev: rev, N: n, First: first, Count: PiecesOf(uint64(len(data)))}
	for i := range added.Count {
		f[added.Piece(i)] = PieceOf(data, i)
	}
	r.Runs = append(slices.Clip(r.Runs), added)
	r.Size += uint64(len(data))
	r.Chain, r.Hash = h.Chain, h.Hash
}

// LastPiece returns the name of the last piece of a value in pieces.
func (r *Record) LastPiece() PieceName {
	last := r.Runs[len(r.Runs)-1]
	return last.Piece(last.Count - 1)
}

// Complete returns a record with the complete pieces of r, to which more can be appended.
func (r *Record) Complete() Record {
	keep := uint32(r.Size / PieceBytes)
	out := Record{Size: uint64(keep) * PieceBytes, Chain: r.Chain}
	for _, u := range r.Runs {
		if u.First < keep {
			u.Count = min(u.Count, keep-u.First)
			out.Runs = append(out.Runs, u)
		}
	}
	return out
}

// Ended returns the pieces of r that next does not share, and their size in bytes. next may be nil. Two records share
// pieces only at the beginning of their values.
func (r *Record) Ended(next *Record) (runs []Run, bytes uint64) {
	for i, u := range r.Runs {
		if next != nil && i < len(next.Runs) && next.Runs[i].Rev == u.Rev && next.Runs[i].N == u.N {
			shared := next.Runs[i].Count
			u.First, u.Count = u.First+shared, u.Count-shared
		}
		if u.Count > 0 {
			runs = append(runs, u)
			bytes += min(uint64(u.Count)*PieceBytes, r.Size-uint64(u.First)*PieceBytes)
		}
	}
	return runs, bytes
}

// Value returns a record's whole value, which must not be modified.
func (im *Image) Value(r *Record) ([]byte, error) {
	switch {
	case !r.InPieces():
		return r.Value, nil
	case im.Cached && im.Hot != nil && mayBeHot(r):
		return im.hotValue(r)
	case im.Shared != nil && (r.Size >= sharedBytes || im.Replayed && r.Size >= replayedBytes):
		return im.Shared.load(r, im.join)
	}
	return im.join(r)
}

// Item returns a record with its whole value, which must not be modified.
func (im *Image) Item(key string, r *Record) (*kv.Item, error) {
	it := r.Item(key)
	v, err := im.Value(r)
	if v != nil {
		it.Value = v
	}
	return it, err
}

// cutItem is like Item for a value in pieces, but returns only its first InlineBytes. It reads one piece.
func (im *Image) cutItem(key string, r *Record) (*kv.Item, error) {
	it := r.Item(key)
	first, err := im.Piece(r.Runs[0].Piece(0))
	it.Value = first[:min(len(first), InlineBytes)]
	it.OmittedBytes = int(r.Size) - len(it.Value)
	return it, err
}

// join reads all pieces of a value.
func (im *Image) join(r *Record) ([]byte, error) {
	var v []byte
	if r.Size > PieceBytes || im.Fresh != nil { // a fresh piece is a part of its command
		v = make([]byte, 0, r.Size)
	}
	for p := range PiecesIn(r.Runs) {
		b, err := im.Piece(p)
		switch {
		case err != nil:
			return nil, err
		case v == nil: // the only piece needs no copy
			v = slices.Clip(b)
		default:
			v = append(v, b...)
		}
	}
	if uint64(len(v)) != r.Size {
		return nil, kv.Errorf(kv.CodeCorruption, "the pieces of a value of %d bytes have %d", r.Size, len(v))
	}
	return v, nil
}

// Piece returns the bytes of a piece, which must not be modified.
func (im *Image) Piece(p PieceName) ([]byte, error) {
	if b, ok := im.Fresh[p]; ok {
		return b, nil
	}
	b, found, err := im.Reader.Get(im.State.Set.PieceKey(p))
	if err == nil && !found {
		err = kv.Errorf(kv.CodeCorruption, "piece %d of a value is missing", p.I)
	}
	return b, err
}

const (
	// sharedBytes is the size from which concurrent readers of a value share its memory.
	sharedBytes = 256 << 10
	// replayedBytes is that size for watchers that read the history. They share it to save time: after a stall they are all
	// at the same revision, and must read faster than clients write.
	replayedBytes = 4 << 10
)

// SharedValues holds the big values that are being read, by their hash. Hundreds of slow clients can read or watch
// the same key. The garbage collector frees a value when its last reader has finished.
type SharedValues struct {
	mu sync.Mutex
	m  map[[sha256.Size]byte]*sharedValue
}

type sharedValue struct {
	mu    sync.Mutex         // held while the value is read from disk
	first weak.Pointer[byte] // written with both locks held
}

// load returns the value of r. It calls read only if no other reader has the value.
func (s *SharedValues) load(r *Record, read func(*Record) ([]byte, error)) ([]byte, error) {
	s.mu.Lock()
	v := s.m[r.Hash]
	if v == nil {
		v = &sharedValue{}
		if s.m == nil {
			s.m = make(map[[sha256.Size]byte]*sharedValue)
		}
		s.m[r.Hash] = v
	}
	s.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	if first := v.first.Value(); first != nil {
		return unsafe.Slice(first, r.Size), nil
	}
	b, err := read(r)
	if err != nil {
		s.forget(r.Hash)
		return nil, err
	}
	s.mu.Lock()
	v.first = weak.Make(&b[0])
	s.mu.Unlock()
	runtime.AddCleanup(&b[0], s.forget, r.Hash)
	return b, nil
}

// forget removes a value that has no reader.
func (s *SharedValues) forget(hash [sha256.Size]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.m[hash]; v != nil && v.first.Value() == nil {
		delete(s.m, hash)
	}
}

// Memory returns what the value of r takes when it is read for a client.
func (r *Record) Memory() budget.Value {
	v := budget.Value{Bytes: int64(r.Size)}
	if r.Size >= sharedBytes {
		v.Shared = r.Hash
	}
	return v
}
