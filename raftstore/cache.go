package raftstore

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// entryOverhead is the memory of an entry besides its data and extensions, in bytes.
const entryOverhead = 128

// Beyond minCacheBytes, an append drops the entries that are older than maxCacheAge. Only a follower that lags still
// needs them, and each byte in the cache costs two of the process's memory.
const (
	minCacheBytes = 1 << 20
	maxCacheAge   = 500 * time.Millisecond
)

type cachedEntry struct {
	raft.Log
	added time.Time
}

// cache holds the newest entries of the log without a gap. Replication and the state machine read recent entries from it.
// It is bounded in bytes: raft's own LogCache bounds the number of entries, and drops all of them at each compaction.
type cache struct {
	limit int64

	mu      sync.RWMutex
	entries []cachedEntry
	bytes   int64
}

func entryBytes(l *raft.Log) int64 {
	return int64(len(l.Data)+len(l.Extensions)) + entryOverhead
}

// get copies the entry into out. The copy shares the entry's data, which nobody may change.
func (c *cache) get(index uint64, out *raft.Log) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	ok := len(c.entries) > 0 && index >= c.entries[0].Index && index <= c.entries[len(c.entries)-1].Index
	if ok {
		*out = c.entries[index-c.entries[0].Index].Log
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
	if n := len(c.entries); n == 0 || logs[0].Index != c.entries[n-1].Index+1 {
		c.entries, c.bytes = nil, 0
	}
	now := time.Now()
	for _, l := range logs {
		c.entries = append(c.entries, cachedEntry{*l, now})
		c.bytes += entryBytes(l)
	}
	for c.bytes > c.limit || c.bytes > minCacheBytes && now.Sub(c.entries[0].added) > maxCacheAge {
		c.popLocked()
	}
}

// keep removes the entries outside b.
func (c *cache) keep(b bounds) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b.last == 0 {
		c.entries, c.bytes = nil, 0
	}
	for len(c.entries) > 0 && c.entries[0].Index < b.first {
		c.popLocked()
	}
	for n := len(c.entries); n > 0 && c.entries[n-1].Index > b.last; n = len(c.entries) {
		c.bytes -= entryBytes(&c.entries[n-1].Log)
		c.entries[n-1] = cachedEntry{}
		c.entries = c.entries[:n-1]
	}
}

// popLocked removes the oldest entry. A later append frees its slot, when it moves the others to a new array.
func (c *cache) popLocked() {
	c.bytes -= entryBytes(&c.entries[0].Log)
	c.entries[0] = cachedEntry{}
	c.entries = c.entries[1:]
}
