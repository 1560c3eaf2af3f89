package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/settkv/sett/kv"
)

// Values longer than inlineBytes are stored in pieces of pieceBytes; only the last piece may be shorter. A piece is
// never rewritten. An append writes a new last piece under another name and shares the others, so its cost does not
// depend on the size of the value.

// run names pieces of a value that were written together: count pieces, starting with piece first of the value. rev is
// the revision that wrote them, and n numbers the values in pieces that the revision wrote.
type run struct {
	rev          kv.Revision
	n            uint32
	first, count uint32
}

func (r run) piece(i uint32) pieceName { return pieceName{r.rev, r.n, r.first + i} }

type pieceName struct {
	rev  kv.Revision
	n, i uint32
}

func (d dataset) pieceKey(p pieceName) []byte {
	b := binary.BigEndian.AppendUint64(d.key(spacePieces, 16), uint64(p.rev))
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, p.n), p.i)
}

func splitPieceKey(k []byte) (p pieceName, ok bool) {
	_, k = splitKey(k)
	if len(k) != 16 {
		return p, false
	}
	return pieceName{kv.Revision(binary.BigEndian.Uint64(k)), binary.BigEndian.Uint32(k[8:]), binary.BigEndian.Uint32(k[12:])}, true
}

func piecesOf(size uint64) uint32 { return uint32((size + pieceBytes - 1) / pieceBytes) }

func pieceOf(b []byte, i uint32) []byte {
	at := int(i) * pieceBytes
	return b[at:min(at+pieceBytes, len(b))]
}

// chain is the hash of a value's complete pieces, computed piece by piece. The hash of the value is that of the chain
// and the rest. So an append need not read the complete pieces.
type chain [sha256.Size]byte

func (c chain) add(piece []byte) chain {
	h := sha256.New()
	h.Write(c[:])
	h.Write(piece)
	return chain(h.Sum(nil))
}

// take adds the complete pieces at the beginning of b and returns the rest of b.
func (c chain) take(b []byte) (chain, []byte) {
	for len(b) >= pieceBytes {
		c, b = c.add(b[:pieceBytes]), b[pieceBytes:]
	}
	return c, b
}

// hashValue returns the hash of a value that is stored in pieces.
func hashValue(v []byte) [sha256.Size]byte {
	c, rest := chain{}.take(v)
	return c.add(rest)
}

// fresh contains the pieces that were written since the image was opened.
type fresh map[pieceName][]byte

// store appends data to r in new pieces. r must have complete pieces only. n numbers the values in pieces that revision
// rev writes.
func (f fresh) store(r *record, data []byte, rev kv.Revision, n uint32) {
	first := uint32(r.size / pieceBytes)
	added := run{rev: rev, n: n, first: first, count: piecesOf(uint64(len(data)))}
	for i := range added.count {
		f[added.piece(i)] = pieceOf(data, i)
	}
	var rest []byte
	r.runs = append(slices.Clip(r.runs), added)
	r.size += uint64(len(data))
	r.chain, rest = r.chain.take(data)
	r.hash = r.chain.add(rest)
}

// complete returns a record with the complete pieces of r, to which more can be appended.
func (r *record) complete() record {
	keep := uint32(r.size / pieceBytes)
	out := record{size: uint64(keep) * pieceBytes, chain: r.chain}
	for _, u := range r.runs {
		if u.first < keep {
			u.count = min(u.count, keep-u.first)
			out.runs = append(out.runs, u)
		}
	}
	return out
}

// ended returns the pieces of r that next does not share, and their size in bytes. next may be nil. Two records share
// pieces only at the beginning of their values.
func (r *record) ended(next *record) (runs []run, bytes uint64) {
	for i, u := range r.runs {
		if next != nil && i < len(next.runs) && next.runs[i].rev == u.rev && next.runs[i].n == u.n {
			shared := next.runs[i].count
			u.first, u.count = u.first+shared, u.count-shared
		}
		if u.count > 0 {
			runs = append(runs, u)
			bytes += min(uint64(u.count)*pieceBytes, r.size-uint64(u.first)*pieceBytes)
		}
	}
	return runs, bytes
}

// value returns a record's whole value, which must not be modified.
func (im *image) value(r *record) ([]byte, error) {
	switch {
	case !r.inPieces():
		return r.value, nil
	case im.values != nil && r.size >= sharedBytes:
		return im.values.load(r, im.join)
	}
	return im.join(r)
}

// item returns a record with its whole value, which must not be modified.
func (im *image) item(key string, r *record) (*kv.Item, error) {
	it := r.item(key)
	v, err := im.value(r)
	if v != nil {
		it.Value = v
	}
	return it, err
}

// join reads all pieces of a value.
func (im *image) join(r *record) ([]byte, error) {
	var v []byte
	if r.size > pieceBytes || im.fresh != nil { // a fresh piece is a part of its command
		v = make([]byte, 0, r.size)
	}
	for _, u := range r.runs {
		for i := range u.count {
			b, err := im.piece(u.piece(i))
			switch {
			case err != nil:
				return nil, err
			case v == nil: // the only piece needs no copy
				v = slices.Clip(b)
			default:
				v = append(v, b...)
			}
		}
	}
	if uint64(len(v)) != r.size {
		return nil, kv.Errorf(kv.CodeCorruption, "the pieces of a value of %d bytes have %d", r.size, len(v))
	}
	return v, nil
}

func (im *image) piece(p pieceName) ([]byte, error) {
	if b, ok := im.fresh[p]; ok {
		return b, nil
	}
	b, found, err := im.r.Get(im.state.set.pieceKey(p))
	if err == nil && !found {
		err = kv.Errorf(kv.CodeCorruption, "piece %d of a value is missing", p.i)
	}
	return b, err
}
