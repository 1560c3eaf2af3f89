package mvcc

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// Record is the state of a key at a revision.
type Record struct {
	Create, Mod kv.Revision
	Version     uint64
	ContentType string
	Expires     uint64     // cluster milliseconds, 0: never
	Lease       kv.LeaseID // 0: none
	Size        uint64     // of the value, in bytes
	PutVersion  uint64     // see kv.Item; the digest ignores it, because older versions copy a job without it

	Value []byte // nil if the value lies in pieces
	// For a value in pieces, Runs names the pieces in order, Chain is the hash of the complete ones, and Hash that of
	// the value. They allow a change of the key without reading the value.
	Runs  []Run
	Chain Chain
	Hash  [sha256.Size]byte

	// End is the revision that replaced or deleted the record; 0 for a current one.
	End kv.Revision
}

// The flags of a record. A record with a flag that this version doesn't know is rejected.
const (
	flagExpires = 1 << iota
	flagContentType
	flagPieces
	flagEnded
	flagLease
	flagPutVersion // needs the fifth feature level
	recordFlags    = 1<<iota - 1
)

// InPieces reports whether the value is stored outside the record.
func (r *Record) InPieces() bool { return r.Size > InlineBytes }

// ValueHash returns the hash of the value. The size of the value alone decides how it is computed.
func (r *Record) ValueHash() [sha256.Size]byte {
	if r.InPieces() || r.Value == nil && r.Size > 0 {
		return r.Hash
	}
	return sha256.Sum256(r.Value)
}

// HasValue reports whether the value equals v. A value in pieces is compared by its hash.
func (r *Record) HasValue(v []byte) bool {
	switch {
	case r.Size != uint64(len(v)):
		return false
	case r.InPieces():
		return r.Hash == HashValue(v)
	}
	return bytes.Equal(r.Value, v)
}

// DropValue frees the value. The record is then good for the digest only.
func (r *Record) DropValue() { r.Hash, r.Value = r.ValueHash(), nil }

// Cost estimates the size of the record in the data store in bytes, without pieces.
func (r *Record) Cost(key string) uint64 { return uint64(len(key)) + uint64(len(r.Value)) + 48 }

// Append appends the stored form of r to dst: version, flags, mod, mod−create, number of changes; depending on the
// flags, the expiry, the content type, end−mod, the lease and the put version; and then the value, or its size,
// runs and hashes.
func (r *Record) Append(dst []byte) []byte {
	e := codec.Encoder{Buf: dst}
	e.Byte(recordVersion)
	e.Flags(r.Expires != 0, r.ContentType != "", r.InPieces(), r.End != 0, r.Lease != 0, r.PutVersion != 0)
	e.Uvarint(uint64(r.Mod), uint64(r.Mod-r.Create), r.Version)
	if r.Expires != 0 {
		e.Uvarint(r.Expires)
	}
	if r.ContentType != "" {
		e.Text(r.ContentType)
	}
	if r.End != 0 {
		e.Uvarint(uint64(r.End - r.Mod))
	}
	if r.Lease != 0 {
		e.Lease(r.Lease)
	}
	if r.PutVersion != 0 {
		e.Uvarint(r.PutVersion)
	}
	if !r.InPieces() {
		return append(e.Buf, r.Value...)
	}
	e.Uvarint(r.Size, uint64(len(r.Runs)))
	for _, u := range r.Runs {
		e.Uvarint(uint64(r.Mod-u.Rev), uint64(u.N), uint64(u.Count))
	}
	if r.Size >= PieceBytes {
		e.Buf = append(e.Buf, r.Chain[:]...)
	}
	return append(e.Buf, r.Hash[:]...)
}

// DecodeRecord decodes a record. Its value is a slice of b.
func DecodeRecord(b []byte) (*Record, error) { return new(Record).decode(b) }

// decode overwrites r, and reuses the memory of its runs.
func (r *Record) decode(b []byte) (*Record, error) {
	d := codec.Decoder{Buf: b}
	d.Version(recordVersion)
	flags := d.Flags(recordFlags)
	*r = Record{Mod: d.Revision(), Runs: r.Runs[:0]}
	r.Create, r.Version = r.Mod-d.Revision(), d.Uvarint()
	if flags&flagExpires != 0 {
		r.Expires = d.Uvarint()
	}
	if flags&flagContentType != 0 {
		r.ContentType = d.Text()
	}
	if flags&flagEnded != 0 {
		r.End = r.Mod + d.Revision()
	}
	if flags&flagLease != 0 {
		r.Lease = d.Lease()
	}
	if flags&flagPutVersion != 0 {
		r.PutVersion = d.Uvarint()
	}
	if flags&flagPieces == 0 {
		r.Value, r.Size = d.Buf, uint64(len(d.Buf))
		d.FailIf(r.Size > InlineBytes)
	} else {
		r.Size = d.Uvarint()
		next := uint32(0)
		for range d.Count(3) {
			u := Run{Rev: r.Mod - d.Revision(), N: uint32(d.Uvarint()), First: next, Count: uint32(d.Uvarint())}
			r.Runs = append(r.Runs, u)
			next += u.Count
		}
		if r.Size >= PieceBytes {
			d.Hash(r.Chain[:])
		}
		d.Hash(r.Hash[:])
		d.FailIf(len(d.Buf) != 0 || !r.InPieces() || next != PiecesOf(r.Size))
	}
	if d.Err != nil {
		return nil, fmt.Errorf("decode record: %w", d.Err)
	}
	return r, nil
}

// Item returns the key as clients see it. Value is nil if the value lies in pieces and was not read.
func (r *Record) Item(key string) *kv.Item {
	it := new(kv.Item)
	r.Fill(it, key)
	return it
}

// Fill is Item with an item to overwrite.
func (r *Record) Fill(it *kv.Item, key string) {
	*it = kv.Item{
		Key: key, Value: r.Value, CreateRevision: r.Create, ModRevision: r.Mod, Version: r.Version,
		ContentType: r.ContentType, ExpiresAt: codec.TimeOf(r.Expires), Lease: r.Lease, PutVersion: r.PutVersion,
	}
	if it.Value == nil && !r.InPieces() {
		it.Value = []byte{}
	}
}

// RecordOf returns the record of an item. It holds the whole value, however long that is.
func RecordOf(it *kv.Item) *Record {
	return &Record{
		Create: it.CreateRevision, Mod: it.ModRevision, Version: it.Version, ContentType: it.ContentType,
		Expires: codec.Millis(it.ExpiresAt), Lease: it.Lease, Size: uint64(len(it.Value)), Value: it.Value,
		PutVersion: it.PutVersion,
	}
}

// RecordWriter adds records to commits. The zero value is ready for use.
type RecordWriter struct{ buf []byte }

func (rw *RecordWriter) set(w *engine.Writer, key []byte, r *Record) {
	rw.buf = r.Append(rw.buf[:0])
	w.Set(key, rw.buf)
}

// Replace makes cur the current record of a key in place of the stored record old, and updates the indexes of expiries
// and of attached keys. Either record may be nil.
func (rw *RecordWriter) Replace(w *engine.Writer, set DataSet, key string, old, cur *Record) {
	switch {
	case cur != nil:
		rw.set(w, set.CurrentKey(key), cur)
	case old != nil:
		w.Delete(set.CurrentKey(key))
	}
	reindex(w, key, expiryOf(old), expiryOf(cur), set.ExpiryKey)
	reindex(w, key, LeaseOf(old), LeaseOf(cur), set.AttachedKey)
}

// reindex moves the entry of a key in an index from was to is. 0 means that the key has none.
func reindex[T uint64 | kv.LeaseID](w *engine.Writer, key string, was, is T, entry func(T, string) []byte) {
	if was != is && was != 0 {
		w.Delete(entry(was, key))
	}
	if was != is && is != 0 {
		w.Set(entry(is, key), nil)
	}
}

func expiryOf(r *Record) uint64 {
	if r == nil {
		return 0
	}
	return r.Expires
}

// End adds the record that revision rev has replaced or deleted to the history of its key.
func (rw *RecordWriter) End(w *engine.Writer, set DataSet, key string, old *Record, rev kv.Revision) {
	ended := *old
	ended.End = rev
	rw.set(w, set.HistoryKey(key, old.Mod), &ended)
}

// WritePieces writes the pieces of r that revision rev has put into f, and returns their size.
func (d DataSet) WritePieces(w *engine.Writer, f Fresh, r *Record, rev kv.Revision) (bytes uint64) {
	for p := range PiecesIn(r.Runs) {
		if p.Rev == rev {
			w.Set(d.PieceKey(p), f[p])
			bytes += uint64(len(f[p]))
		}
	}
	return bytes
}

// Admit reserves memory in h for the value of r. The caller must have finished with the previous value of h.
func (r *Record) Admit(h *budget.Hold) error {
	if r.Size > budget.FreeBytes/2 {
		return h.Next(r.Memory())
	}
	h.Drop()
	return nil
}
