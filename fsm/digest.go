package fsm

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/storage/lthash"
	"github.com/settkv/sett/kv"
)

// The digest is a set hash of all keys (see package lthash), updated with each change. Each element is a SHA-256 of
// length-prefixed fields.
const (
	digestBytes = 2 * lthash.Size

	// checkpointChanges is the number of changed keys after which the digest is stored again. It bounds the keys that a
	// start has to read.
	checkpointChanges = 1024
	checkpointVersion = 1
)

// hashText returns the short form of h that users see.
func hashText(h *lthash.Hash) string {
	sum := sha256.Sum256(h[:])
	return hex.EncodeToString(sum[:])
}

// digest is the pair of set hashes: full covers every attribute, content only key,
// value, content type, expiry and lease.
type digest struct {
	full, content lthash.Hash
	buf           [1 << 10]byte // for elements
	// base is the first revision of the data set. Restored records have that revision, but count with revision 0,
	// because they are hashed before it is known.
	base kv.Revision
}

// add adds a key's record to the digest.
func (g *digest) add(key string, r *record) {
	content, full := g.elements(key, r)
	g.content.Add(&content)
	g.full.Add(&full)
}

// replace replaces the key's record old by cur; nil means that the key is absent.
func (g *digest) replace(key string, old, cur *record) {
	if old == cur {
		return
	}
	if old != nil {
		content, full := g.elements(key, old)
		g.content.Remove(&content)
		g.full.Remove(&full)
	}
	if cur != nil {
		g.add(key, cur)
	}
}

func (g *digest) append(b []byte) []byte { return append(append(b, g.full[:]...), g.content[:]...) }

func (d *decoder) digest(g *digest) {
	d.hash(g.full[:])
	d.hash(g.content[:])
}

// equal reports whether both hashes are equal.
func (g *digest) equal(o *digest) bool { return g.full == o.full && g.content == o.content }

func (g *digest) report(rev kv.Revision) kv.Digest {
	return kv.Digest{Revision: rev, Hash: hashText(&g.full), ContentHash: hashText(&g.content)}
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
