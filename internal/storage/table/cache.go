package table

import (
	"bytes"
	"cmp"
	"sync"
	"sync/atomic"

	"github.com/settkv/sett/internal/storage/dbdir"
)

// blockCache keeps verified blocks that are read often. A block is cached only at its second miss within a short time,
// so scans and random reads of a large data set neither evict hot blocks nor allocate. Eviction is first in, first out,
// which also removes the blocks of replaced tables.
//
// A nil blockCache keeps nothing. It is safe for concurrent use.
type blockCache struct {
	limit  int64           // of the blocks and the borrowed memory together
	most   int64           // of the blocks alone
	missed []atomic.Uint64 // names of blocks that were not found, each at its hash

	mu       sync.RWMutex
	blocks   map[uint64]block
	order    []uint64 // the names in blocks, oldest first
	bytes    int64    // of the blocks
	borrowed int64    // by other caches
}

// newBlockCache returns a cache of about limit bytes, or nil if limit is 0. Unless most is 0, the blocks take no
// more than that, and the rest is only for BorrowCache.
func newBlockCache(limit, most int64) *blockCache {
	if limit == 0 {
		return nil
	}
	most = min(cmp.Or(most, limit), limit)
	missed := make([]atomic.Uint64, most/dbdir.BlockBytes+1)
	return &blockCache{limit: limit, most: most, missed: missed, blocks: make(map[uint64]block)}
}

// get returns the block with the given name. The caller must not modify it.
func (c *blockCache) get(name uint64) (b block, found bool) {
	if c == nil {
		return block{}, false
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	b, found = c.blocks[name]
	return b, found
}

// offer reports a miss of get. It caches a copy of b at the second miss, so that a scan does not evict hot blocks. name
// must not be 0.
func (c *blockCache) offer(name uint64, b block) {
	const golden = 0x9e3779b97f4a7c15 // spreads neighbouring names
	if c == nil || c.missed[(name*golden>>32)%uint64(len(c.missed))].Swap(name) != name {
		return
	}
	b = block{entries: bytes.Clone(b.entries), offsets: bytes.Clone(b.offsets)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, found := c.blocks[name]; found {
		return
	}
	c.blocks[name], c.order = b, append(c.order, name)
	c.bytes += b.bytes()
	c.evictLocked()
}

// BorrowCache takes memory from the cache of blocks for another cache. A negative number gives it back.
func (r *Reader) BorrowCache(bytes int64) {
	if c := r.cache; c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.borrowed += bytes
		c.evictLocked()
	}
}

// evictLocked evicts the blocks that exceed the limits.
func (c *blockCache) evictLocked() {
	for ; c.bytes > min(c.most, c.limit-c.borrowed) && len(c.order) > 0; c.order = c.order[1:] {
		c.bytes -= c.blocks[c.order[0]].bytes()
		delete(c.blocks, c.order[0])
	}
}

// bytes returns the memory of a cached block.
func (b block) bytes() int64 { return int64(cap(b.entries) + cap(b.offsets)) }

// recentBlocks is the number of blocks in a Recent. Concurrent clients write neighbouring keys a few blocks apart.
const recentBlocks = 8

// Recent keeps the blocks that a series of gets has verified last. Neighbouring keys then need one read together. It keeps
// no further blocks while the users of the Reader hold much memory.
//
// The zero value is ready for use with one Reader, and must be released. A Recent is not safe for concurrent use.
type Recent struct {
	reader *Reader
	slots  [recentBlocks]recentBlock
}

type recentBlock struct {
	name  uint64 // its cacheKey; 0 if there is no block
	block block
	buf   *buffer
	held  int64 // the share of Reader.Held
}

// block returns block i of t. It is valid until the next call, and may refer to buf. r may be nil.
func (r *Recent) block(t *liveTable, i int, buf *buffer) (block, error) {
	if r == nil {
		return t.block(i, buf)
	}
	name, s := t.cacheKey(uint32(i)), &r.slots[(t.table.ID()+uint64(i))%recentBlocks]
	if s.name == name {
		return s.block, nil
	}
	// A scan gets big values one by one, usually from consecutive blocks. Otherwise each block would wait for the disk.
	if i%aheadBlocks == 1 && r.slots[(t.table.ID()+uint64(i-1))%recentBlocks].name == name-1 {
		t.readAhead(i, false)
	}
	if s.buf == nil {
		if r.reader.Held.Load() > MaxHeldBytes/2 { // the rest is for cursors
			return t.block(i, buf)
		}
		s.buf = newBuffer()
	}
	var err error
	if s.block, err = t.block(i, s.buf); err != nil {
		name = 0
	}
	held := s.buf.held(s.block)
	r.reader.Held.Add(held - s.held)
	s.name, s.held = name, held
	return s.block, err
}

// Release frees the blocks. r may be nil, and may be used again.
func (r *Recent) Release() {
	if r == nil {
		return
	}
	for _, s := range r.slots {
		if s.buf != nil {
			r.reader.Held.Add(-s.held)
			s.buf.release()
		}
	}
	*r = Recent{}
}
