package table

import (
	"bytes"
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
	limit  int64
	missed []atomic.Uint64 // names of blocks that were not found, each at its hash

	mu     sync.RWMutex
	blocks map[uint64]block
	order  []uint64 // the names in blocks, oldest first
	bytes  int64
}

// newBlockCache returns a cache of about limit bytes, or nil if limit is 0.
func newBlockCache(limit int64) *blockCache {
	if limit == 0 {
		return nil
	}
	return &blockCache{limit: limit, missed: make([]atomic.Uint64, limit/dbdir.BlockBytes+1), blocks: make(map[uint64]block)}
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
	for c.bytes += b.bytes(); c.bytes > c.limit; c.order = c.order[1:] {
		c.bytes -= c.blocks[c.order[0]].bytes()
		delete(c.blocks, c.order[0])
	}
}

// bytes returns the memory of a cached block.
func (b block) bytes() int64 { return int64(cap(b.entries) + cap(b.offsets)) }
