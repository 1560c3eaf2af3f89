package remote

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/settkv/sett/kv"
)

// Entry describes the last entry of a key in a source, without its value.
type Entry struct {
	Key string
	Facts
}

// Facts is the part of an Entry that has a fixed size.
type Facts struct {
	Deleted, Claim bool
	// Unfit is set if the destination can't store the item.
	Unfit                       bool
	CreateRevision, ModRevision kv.Revision
	ExpiresMS                   int64 // 0 means never
	Lease                       kv.LeaseID
	ValueBytes                  int64
	Content                     digest // of the content type and the value
}

// digest is a SHA-256 in words, which package binary encodes faster than bytes.
type digest [sha256.Size / 8]uint64

func digestOf(name string, data []byte) (d digest) {
	h := sha256.New()
	fmt.Fprintf(h, "%d %s", len(name), name)
	h.Write(data)
	_, _ = binary.Decode(h.Sum(nil), binary.BigEndian, d[:]) // the sizes are equal
	return d
}

// add adds an entry to the digest of a source. The order of the entries has no effect.
func (d *digest) add(key string, f Facts) {
	for i, word := range digestOf(key, encode(f)) {
		d[i] += word
	}
}

func encode[T Facts | planned](record T) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, record) // both types have a fixed size
	return b
}

func factsOf(e *kv.BackupEntry) Facts {
	it := &e.Item
	return Facts{
		Deleted: e.Deleted, Claim: it.IsClaim(), CreateRevision: it.CreateRevision, ModRevision: it.ModRevision,
		ExpiresMS: expiry(it), Lease: it.Lease, ValueBytes: int64(len(it.Value)),
		Content: digestOf(it.ContentType, it.Value),
	}
}

func expiry(it *kv.Item) int64 {
	if it.ExpiresAt.IsZero() {
		return 0
	}
	return it.ExpiresAt.UnixMilli()
}

// Expired reports whether the key's time has ended before now.
func (e *Entry) Expired(now time.Time) bool { return e.ExpiresMS != 0 && e.ExpiresMS < now.UnixMilli() }

// SameContent reports whether it has the entry's value and content type.
func (e *Entry) SameContent(it *kv.Item) bool { return e.Content == digestOf(it.ContentType, it.Value) }

// Kind is a kind of difference, as seen from the live data.
type Kind uint8

// The kinds of difference.
const (
	Same    Kind = iota
	Added        // only the source has the key
	Changed      // value, content type, expiry or lease differ
	Deleted      // only the live data has the key
)

// Differ compares e with the live item, which is nil if the key is absent. An expired entry counts as deleted.
//
// Invariant (one holder): claims are no differences. Restored ones would have equal fences, and the holder of a deleted
// one would go on.
func (e *Entry) Differ(live *kv.Item, now time.Time) Kind {
	switch gone := e.Deleted || e.Claim || e.Expired(now); {
	case live == nil && gone, live != nil && live.IsClaim():
		return Same
	case live == nil:
		return Added
	case gone:
		return Deleted
	case e.ExpiresMS != expiry(live) || e.Lease != live.Lease || !e.SameContent(live):
		return Changed
	}
	return Same
}
