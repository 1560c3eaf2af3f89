package integrity

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"sync"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// The digest is a set hash of all keys (see LtHash), updated with each change. Each element is a SHA-256 of
// length-prefixed fields.
const (
	DigestBytes = 2 * LtHashBytes

	checkpointVersion = 1
)

// hashText returns the short form of h that users see.
func hashText(h *LtHash) string {
	sum := sha256.Sum256(h[:])
	return hex.EncodeToString(sum[:])
}

// Digest is the pair of set hashes: full covers every attribute, content only key,
// value, content type, expiry and lease.
type Digest struct {
	full, content LtHash
	buf           [1 << 10]byte // for elements
	// Base is the first revision of the data set. Restored records have that revision, but count with revision 0,
	// because they are hashed before it is known.
	Base kv.Revision
}

// Replace replaces the key's record old by cur; nil means that the key is absent.
func (g *Digest) Replace(key string, old, cur *mvcc.Record) {
	if old == cur {
		return
	}
	if old != nil {
		content, full := g.elements(key, old)
		g.content.Remove(&content)
		g.full.Remove(&full)
	}
	if cur != nil {
		content, full := g.elements(key, cur)
		g.content.Add(&content)
		g.full.Add(&full)
	}
}

// Append appends both hashes to b.
func (g *Digest) Append(b []byte) []byte { return append(append(b, g.full[:]...), g.content[:]...) }

// Equal reports whether both hashes are equal.
func (g *Digest) Equal(o *Digest) bool { return g.full == o.full && g.content == o.content }

// Report returns the digest as users see it.
func (g *Digest) Report(rev kv.Revision) kv.Digest {
	return kv.Digest{Revision: rev, Hash: hashText(&g.full), ContentHash: hashText(&g.content)}
}

// elements returns the elements of a record in the content hash and in the full hash.
func (g *Digest) elements(key string, r *mvcc.Record) (content, full [sha256.Size]byte) {
	hash := r.ValueHash()
	e := codec.Encoder{Buf: g.buf[:0]}
	e.Text("sett content 1")
	e.Text(key)
	e.Uvarint(r.Size)
	e.Buf = append(e.Buf, hash[:]...)
	e.Text(r.ContentType)
	e.Uvarint(r.Expires)
	if r.Lease != 0 {
		e.Lease(r.Lease)
	}
	content = sha256.Sum256(e.Buf)
	e.Buf = e.Buf[:0]
	e.Text("sett full 1")
	e.Buf = append(e.Buf, content[:]...)
	for _, rev := range []kv.Revision{r.Create, r.Mod} {
		if rev <= g.Base {
			rev = 0
		}
		e.Uvarint(uint64(rev))
	}
	e.Uvarint(r.Version)
	return content, sha256.Sum256(e.Buf)
}

// Checkpoint is the stored digest of a revision. A start adds the changes since then.
type Checkpoint struct {
	Rev    kv.Revision
	Digest Digest
}

// Encode returns the stored form of the checkpoint.
func (c *Checkpoint) Encode() []byte {
	e := codec.Encoder{Buf: make([]byte, 0, DigestBytes+16)}
	e.Byte(checkpointVersion)
	e.Uvarint(uint64(c.Rev))
	return c.Digest.Append(e.Buf)
}

// DecodeCheckpoint decodes the output of Encode.
func DecodeCheckpoint(b []byte) (*Checkpoint, error) {
	d := codec.Decoder{Buf: b}
	d.Version(checkpointVersion)
	c := &Checkpoint{Rev: d.Revision()}
	DecodeDigest(&d, &c.Digest)
	return c, d.End()
}

// Advance adds the changes up to the newest revision of im to the digest of c, and returns how many keys they changed.
func (c *Checkpoint) Advance(im *mvcc.Image) (keys int, err error) {
	c.Digest.Base = im.State.Base
	if c.Rev == im.Rev {
		return 0, nil
	}
	if c.Rev < im.State.Trimmed || c.Rev > im.Rev {
		return 0, kv.Errorf(kv.CodeCorruption, "the digest of revision %d does not fit the history from %d to %d", c.Rev, im.State.Trimmed, im.Rev)
	}
	w := im.Walk(context.Background(), c.Rev)
	defer w.Close()
	err = w.Differences(func(key string, before, after *mvcc.Record) {
		c.Digest.Replace(key, before, after)
		keys++
	})
	return keys, err
}

// DecodeDigest reads what Append has written into g.
func DecodeDigest(d *codec.Decoder, g *Digest) {
	d.Hash(g.full[:])
	d.Hash(g.content[:])
}

// Tally is the number of keys of a revision, and their full set hash. A tally of the data that was read from disk must
// equal the tally that was updated with each change. Unlike a checksum, it also shows records that are missing or stale.
type Tally struct {
	Rev    kv.Revision
	Keys   uint64
	Digest Digest // without the content hash, whose elements are part of those of the full hash
	// Generation tells data sets and databases apart, for Tallies.
	Generation uint64
}

// NewTally returns a tally without keys for the image's revision.
func NewTally(im *mvcc.Image) *Tally { return &Tally{Rev: im.Rev, Digest: Digest{Base: im.State.Base}} }

// Replace replaces the key's record old by cur; nil means that the key is absent.
func (t *Tally) Replace(key string, old, cur *mvcc.Record) {
	g := &t.Digest
	if old != nil {
		_, element := g.elements(key, old)
		g.full.Remove(&element)
		t.Keys--
	}
	if cur != nil {
		_, element := g.elements(key, cur)
		g.full.Add(&element)
		t.Keys++
	}
}

// AddItem adds a key as a client receives it. It hashes the value itself and does not trust a stored hash.
func (t *Tally) AddItem(it *kv.Item) {
	rec := mvcc.RecordOf(it)
	if rec.InPieces() {
		rec.Hash = mvcc.HashValue(it.Value)
	}
	t.Replace(it.Key, nil, rec)
}

// Undo takes the changes of w back. t must be the tally of the revision at which w ends.
func (t *Tally) Undo(w *mvcc.Walk) error {
	t.Rev = w.From
	return w.Differences(func(key string, before, after *mvcc.Record) { t.Replace(key, after, before) })
}

// Match returns a corruption error if t, the tally of the data that was read, differs from want.
func (t *Tally) Match(want *Tally) error {
	if t.Keys != want.Keys || t.Digest.full != want.Digest.full {
		return digestMismatch(t.Keys, want.Keys, want.Rev)
	}
	return nil
}

func digestMismatch(read, keys uint64, rev kv.Revision) error {
	return kv.Errorf(kv.CodeCorruption, "the data store holds %d keys that do not match the digest of its %d keys at revision %d", read, keys, rev)
}

// keptTallies is the number of backups whose tallies a node keeps. Each series of incremental backups needs one.
const keptTallies = 8

// Tallies keeps the tallies of the last backups in memory. An incremental backup reads only changes, so it can be
// compared with the digest only if the tally of its base is known.
type Tallies struct {
	mu   sync.Mutex
	list []*Tally // oldest first; immutable
}

// Keep records the tally of a backup. It drops the tallies of other generations.
func (b *Tallies) Keep(t *Tally) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.list = slices.DeleteFunc(b.list, func(o *Tally) bool { return o.Generation != t.Generation || o.Rev == t.Rev })
	b.list = append(slices.Delete(b.list, 0, max(0, len(b.list)+1-keptTallies)), t)
}

// Find returns a copy of the tally of revision rev, or nil if it is not known.
func (b *Tallies) Find(rev kv.Revision, generation uint64) *Tally {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.IndexFunc(b.list, func(t *Tally) bool { return t.Rev == rev && t.Generation == generation })
	if i < 0 {
		return nil
	}
	return new(*b.list[i])
}
