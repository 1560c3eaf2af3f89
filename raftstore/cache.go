package raftstore

import (
	"sync"

	"github.com/hashicorp/raft"
)

// entryOverhead is the memory of an entry besides its data and extensions, in bytes.
const entryOverhead = 128

// cache holds the newest entries of the log without a gap. Replication and the state machine read recent entries from it.
// It is bounded in bytes: raft's own LogCache bounds the number of entries, and drops all of them at each compaction.
type cache struct {
	limit int64

	mu      sync.RWMutex
	entries []raft.Log // entries[head:] are cached; entries[head] has index base
	head    int
	base    uint64
	bytes   int64
}

func entryBytes(l *raft.Log) int64 {
	return int64(len(l.Data)+len(l.Extensions)) + entryOverhead
}

// get copies the entry into out. The copy shares the entry's data, which nobody may change.
func (c *cache) get(index uint64, out *raft.Log) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	ok := index >= c.base && index-c.base < uint64(len(c.entries)-c.head)
	if ok {
		*out = c.entries[c.head+int(index-c.base)]
	}
	return ok
}

// append adds entries that continue the log. If they don't continue the cached entries, they replace them.
func (c *cache) append(logs []*raft.Log) {
	if c.limit <= 0 || len(logs) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.entries) - c.head; n == 0 || logs[0].Index != c.base+uint64(n) {
		c.clearLocked()
		c.base = logs[0].Index
	}
	for _, l := range logs {
		c.entries = append(c.entries, *l)
		c.bytes += entryBytes(l)
	}
	for c.bytes > c.limit && c.head < len(c.entries) {
		c.popLocked()
	}
}

// keep removes the entries outside b.
func (c *cache) keep(b bounds) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b.last == 0 {
		c.clearLocked()
	}
	for c.head < len(c.entries) && c.base < b.first {
		c.popLocked()
	}
	for n := len(c.entries); n > c.head && c.base+uint64(n-c.head)-1 > b.last; n = len(c.entries) {
		c.bytes -= entryBytes(&c.entries[n-1])
		c.entries[n-1] = raft.Log{}
		c.entries = c.entries[:n-1]
	}
}

func (c *cache) clearLocked() {
	c.entries, c.head, c.base, c.bytes = nil, 0, 0, 0
}

// popLocked removes the oldest entry. It moves the slice down once half of it is empty, so that its memory shrinks with
// the cache.
func (c *cache) popLocked() {
	c.bytes -= entryBytes(&c.entries[c.head])
	c.entries[c.head] = raft.Log{}
	c.head++
	c.base++
	if c.head >= 256 && c.head*2 >= len(c.entries) {
		n := copy(c.entries, c.entries[c.head:])
		clear(c.entries[n:])
		c.entries, c.head = c.entries[:n], 0
	}
}
