package fsm

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/bits"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// The digest is a set hash of all keys, updated with each change: LtHash (Lewi, Kim, Maykov, Weis: "Securing Update
// Propagation with Homomorphic Hashing", 2019) with 1024 lanes of 16 bits. Each element is hashed with SHA-256 over
// length-prefixed fields. The result is the key of AES-256 in counter mode, whose key stream is the element's vector.
// The hash of a set is the lane-wise sum of its elements' vectors. So the cost of adding or removing an element does
// not depend on the size of the set, and the order of the elements does not matter.
const (
	laneWords   = 1024 * 2 / 8 // 64-bit words of four lanes
	vectorBytes = laneWords * 8
	digestBytes = 2 * vectorBytes

	// checkpointChanges is the number of changed keys after which the digest is stored again. It bounds the keys that a
	// start has to read.
	checkpointChanges = 1024
	checkpointVersion = 1
)

// setHash is one LtHash state: four 16-bit lanes in each word.
type setHash [laneWords]uint64

const (
	laneMask = 0x7fff7fff7fff7fff
	laneHigh = 0x8000800080008000
)

var zeroVector [vectorBytes]byte

// vector computes the vector of an element into buf.
func vector(element *[sha256.Size]byte, buf *[vectorBytes]byte) {
	block, err := aes.NewCipher(element[:])
	if err != nil {
		panic(err) // the key length is fixed
	}
	var iv [aes.BlockSize]byte
	cipher.NewCTR(block, iv[:]).XORKeyStream(buf[:], zeroVector[:])
}

func (h *setHash) add(element *[sha256.Size]byte, buf *[vectorBytes]byte) {
	vector(element, buf)
	for i := range h {
		x, y := h[i], binary.LittleEndian.Uint64(buf[i*8:])
		// Lane-wise addition modulo 2^16: the carry out of each lane is dropped.
		h[i] = ((x & laneMask) + (y & laneMask)) ^ ((x ^ y) & laneHigh)
	}
}

func (h *setHash) remove(element *[sha256.Size]byte, buf *[vectorBytes]byte) {
	vector(element, buf)
	for i := range h {
		x, y := h[i], binary.LittleEndian.Uint64(buf[i*8:])
		h[i] = ((x | laneHigh) - (y & laneMask)) ^ ((x ^ ^y) & laneHigh)
	}
}

func (h *setHash) sum() string {
	b := make([]byte, 0, vectorBytes)
	for _, w := range h {
		b = binary.LittleEndian.AppendUint64(b, w)
	}
	s := sha256.Sum256(b)
	return hex.EncodeToString(s[:])
}

// digest is the pair of set hashes: full covers every attribute, content only key,
// value, content type, expiry and lease.
type digest struct {
	full, content setHash
	buf           [vectorBytes]byte
	// base is the first revision of the data set. Restored records have that revision, but count with revision 0,
	// because they are hashed before it is known.
	base kv.Revision
}

// add adds a key's record to the digest.
func (g *digest) add(key string, r *record) {
	content, full := g.elements(key, r)
	g.content.add(&content, &g.buf)
	g.full.add(&full, &g.buf)
}

// replace replaces the key's record old by cur; nil means that the key is absent.
func (g *digest) replace(key string, old, cur *record) {
	if old == cur {
		return
	}
	if old != nil {
		content, full := g.elements(key, old)
		g.content.remove(&content, &g.buf)
		g.full.remove(&full, &g.buf)
	}
	if cur != nil {
		g.add(key, cur)
	}
}

func (g *digest) append(b []byte) []byte {
	for _, h := range []*setHash{&g.full, &g.content} {
		for _, w := range h {
			b = binary.LittleEndian.AppendUint64(b, w)
		}
	}
	return b
}

func (d *decoder) digest(g *digest) {
	for _, h := range []*setHash{&g.full, &g.content} {
		for i := range h {
			h[i] = bits.ReverseBytes64(d.uint64()) // little-endian
		}
	}
}

// equal reports whether both hashes are equal.
func (g *digest) equal(o *digest) bool { return g.full == o.full && g.content == o.content }

func (g *digest) report(rev kv.Revision) kv.Digest {
	return kv.Digest{Revision: rev, Hash: g.full.sum(), ContentHash: g.content.sum()}
}

// elements returns the elements of a record in the content hash and in the full hash.
func (g *digest) elements(key string, r *record) (content, full [sha256.Size]byte) {
	hash := r.valueHash()
	e := encoder{b: g.buf[:0]}
	e.string("sett content 1")
	e.string(key)
	e.uvarint(r.size)
	e.b = append(e.b, hash[:]...)
	e.string(r.contentType)
	e.uvarint(r.expires)
	if r.lease != 0 {
		e.lease(r.lease)
	}
	content = sha256.Sum256(e.b)
	e.b = e.b[:0]
	e.string("sett full 1")
	e.b = append(e.b, content[:]...)
	for _, rev := range []kv.Revision{r.create, r.mod} {
		if rev <= g.base {
			rev = 0
		}
		e.uvarint(uint64(rev))
	}
	e.uvarint(r.version)
	return content, sha256.Sum256(e.b)
}

// checkpoint is the stored digest of a revision. A start adds the changes since then.
type checkpoint struct {
	rev    kv.Revision
	digest digest
}

func (c *checkpoint) encode() []byte {
	e := encoder{b: make([]byte, 0, digestBytes+16)}
	e.byte(checkpointVersion)
	e.uvarint(uint64(c.rev))
	return c.digest.append(e.b)
}

func decodeCheckpoint(b []byte) (*checkpoint, error) {
	d := decoder{b: b}
	d.version(checkpointVersion)
	c := &checkpoint{rev: d.revision()}
	d.digest(&c.digest)
	return c, d.end()
}

// loadDigest loads the digest from its checkpoint and adds the changes up to the newest revision.
func (f *FSM) loadDigest(im *image, cp *checkpoint) error {
	f.digest, f.covered, f.uncovered = &cp.digest, cp.rev, 0
	f.digest.base = im.state.base
	if cp.rev == im.rev {
		return nil
	}
	if cp.rev < im.state.trimmed || cp.rev > im.rev {
		return kv.Errorf(kv.CodeCorruption, "the digest of revision %d does not fit the history from %d to %d", cp.rev, im.state.trimmed, im.rev)
	}
	changed := map[string]struct{}{}
	bs := im.readBlocks(cp.rev + 1)
	defer bs.close()
	at := cp.rev
	for {
		b, err := bs.next()
		if err != nil {
			return err
		}
		if b == nil {
			break
		}
		if b.from > at+1 {
			return fmt.Errorf("%w: the changes of revision %d are missing", ErrLostData, at+1)
		}
		at = b.last
		for i := range b.changes {
			if c := &b.changes[i]; c.rev > cp.rev {
				changed[c.key] = struct{}{}
			}
		}
	}
	if at != im.rev {
		return fmt.Errorf("%w: the newest revision is %d, the changes end at %d", ErrLostData, im.rev, at)
	}
	before := *im
	before.rev = cp.rev
	for key := range changed {
		old, err := before.record(key)
		if err != nil {
			return err
		}
		cur, err := im.record(key)
		if err != nil {
			return err
		}
		f.digest.replace(key, old, cur)
	}
	f.uncovered = len(changed)
	return nil
}

// checkpoint adds the digest to the transaction w.
func (f *FSM) checkpoint(w *engine.Writer) {
	w.Set(metadataKey(metaDigest), (&checkpoint{f.state.rev, *f.digest}).encode())
	f.covered, f.uncovered = f.state.rev, 0
}
