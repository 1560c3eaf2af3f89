package mvcc

import (
	"crypto/sha256"
	"slices"
	"sync"

	"github.com/settkv/sett/kv"
)

const (
	// hotEighths is the part of the caches' memory that HotValues may borrow.
	hotEighths = 5
	// hotOverheadBytes estimates the memory of a value's entry in the map.
	hotOverheadBytes = 128
	// A full cache admits one of hotAdmitEvery values, so that reads of much data copy and displace little.
	hotAdmitEvery = 16
)

// Lender has the memory that the caches of the data share. The engine implements it.
type Lender interface {
	CacheBytes() int64
	BorrowCache(bytes int64)
}

// HotValues keeps current values that lie in one piece. It finds them by their hash, so no entry is ever stale.
//
// It keeps nothing before the first Reset. It is safe for concurrent use.
type HotValues struct {
	mu           sync.RWMutex
	values       map[[sha256.Size]byte][]byte
	lender       Lender
	bytes, limit int64
	since        kv.Revision
	offers       uint
}

// mayBeHot reports whether r, which may be nil, has a value of the kind that HotValues keeps.
func mayBeHot(r *Record) bool { return r != nil && r.InPieces() && r.Size < PieceBytes }

// Reset forgets all values, and borrows from lender in future. Readers of commits before revision since can't add
// values any more, because theirs may be erased.
func (h *HotValues) Reset(lender Lender, since kv.Revision) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.bytes > 0 {
		h.growLocked(-h.bytes)
	}
	h.values, h.since = map[[sha256.Size]byte][]byte{}, since
	h.lender, h.limit = lender, lender.CacheBytes()/8*hotEighths
}

// Get returns the value of r, or nil.
//
// Invariant (private values): the result is the cache's own memory. Callers of public packages get copies.
func (h *HotValues) Get(r *Record) []byte {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.values[r.Hash]
}

// Replace follows the change of a key from old to cur. Either may be nil. fresh has the pieces that the change wrote.
func (h *HotValues) Replace(old, cur *Record, fresh Fresh) {
	if mayBeHot(old) && (cur == nil || cur.Hash != old.Hash) {
		h.mu.Lock()
		h.dropLocked(old.Hash)
		h.mu.Unlock()
	}
	if mayBeHot(cur) && fresh[cur.LastPiece()] != nil {
		h.offer(cur, fresh[cur.LastPiece()], cur.Mod)
	}
}

// offer may keep a copy of v, the value of a record that is current at revision rev.
func (h *HotValues) offer(r *Record, v []byte, rev kv.Revision) {
	h.mu.Lock()
	defer h.mu.Unlock()
	size := int64(len(v)) + hotOverheadBytes
	if rev < h.since || size > h.limit || h.values[r.Hash] != nil {
		return
	}
	h.offers++
	if h.bytes+size > h.limit && h.offers%hotAdmitEvery != 0 {
		return
	}
	v = slices.Clone(v)
	h.values[r.Hash] = v
	h.growLocked(int64(cap(v)) + hotOverheadBytes)
	for h.bytes > h.limit {
		for hash := range h.values { // a random one
			h.dropLocked(hash)
			break
		}
	}
}

func (h *HotValues) dropLocked(hash [sha256.Size]byte) {
	if v, ok := h.values[hash]; ok {
		delete(h.values, hash)
		h.growLocked(-int64(cap(v)) - hotOverheadBytes)
	}
}

func (h *HotValues) growLocked(bytes int64) {
	h.bytes += bytes
	h.lender.BorrowCache(bytes)
}

// hotValue is Value through the cache.
func (im *Image) hotValue(r *Record) ([]byte, error) {
	switch v := im.Hot.Get(r); {
	case v != nil && im.Uncopied:
		return slices.Clip(v), nil
	case v != nil:
		return slices.Clone(v), nil
	}
	v, err := im.join(r)
	if err == nil && r.End == 0 {
		im.Hot.offer(r, v, im.State.Rev)
	}
	return v, err
}
