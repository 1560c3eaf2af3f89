package engine

import (
	"slices"
	"sort"
	"sync"

	"github.com/google/btree"
)

const (
	// The spans take at most one of spanShare parts of Config.BlockCacheBytes.
	spanShare = 8
	// spanBytes is the size of the rows of a new span. A span is dropped when it has twice as much.
	spanBytes = 24 << 10
	// These estimate the memory of a span and of one of its rows, besides keys and values.
	spanOverheadBytes    = 160
	spanRowOverheadBytes = 56
	// maxUnreadWrites is the number of writes without a scan after which a span has cost more than it would save.
	maxUnreadWrites = 128
)

// spanCache keeps ranges of keys that Reader.ScanCached has read twice. The first scan only adds the bounds of a span.
// From then on commits record their writes in it, so that the second scan can tell whether it has the newest rows.
//
// It is safe for concurrent use.
// Repeated scans of twice its capacity take 110 ns for a key instead of 200. At 15 times its capacity, they take 240
// ns instead of 230.
// A span has about 24 KiB, and is dropped after 128 writes without a scan. A full cache evicts at one of 16 misses, so
// repeated lists of too much data keep a part of it.
type spanCache struct {
	limit, spanBytes int
	borrow           func(bytes int64) // see Engine.BorrowCache

	mu    sync.Mutex
	spans *btree.BTreeG[*span] // disjoint
	probe span                 // for searches
	// written is the sequence number of the newest commit that has begun to write.
	written         uint64
	bytes, borrowed int
	offers          uint
	hand            string // where the next eviction begins
}

// span is the range of keys [lo, hi). Its bounds never change; spanCache.mu guards the rest.
//
// Invariant (fresh spans): no commit after seq has written in the range. If the span is loaded, rows has all its keys
// as of seq. So only readers at seq or later may use or load the rows.
type span struct {
	lo, hi   string
	seq      uint64
	rows     []spanRow
	rowBytes int // an estimate unless loaded
	// writes counts the writes since a scan took rows. That scan may still read them, so the first write copies them.
	writes int
	loaded bool
	used   bool // since the last eviction passed it
}

type spanRow struct{ key, value string }

func (r spanRow) bytes() int { return len(r.key) + len(r.value) + spanRowOverheadBytes }

// searchRows returns the index of the first row at or after key.
func searchRows(rows []spanRow, key []byte) int {
	return sort.Search(len(rows), func(i int) bool { return rows[i].key >= string(key) })
}

func (s *span) bytes() int {
	n := len(s.lo) + len(s.hi) + spanOverheadBytes
	if s.loaded {
		n += s.rowBytes
	}
	return n
}

// write applies a change to the rows.
func (s *span) write(k writtenKey) {
	if s.writes == 0 {
		s.rows = slices.Clone(s.rows)
	}
	i := searchRows(s.rows, k.key)
	if i < len(s.rows) && s.rows[i].key == string(k.key) {
		s.rowBytes -= s.rows[i].bytes()
	} else {
		s.rows = slices.Insert(s.rows, i, spanRow{key: string(k.key)})
	}
	if k.deleted {
		s.rows = slices.Delete(s.rows, i, i+1)
		return
	}
	s.rows[i].value = string(k.value)
	s.rowBytes += s.rows[i].bytes()
}

// CacheBytes returns the memory that all caches of the data share: Config.BlockCacheBytes, or its default.
func (e *Engine) CacheBytes() int64 { return max(0, e.cfg.BlockCacheBytes) }

// BorrowCache takes memory from the cache of blocks for another cache. A negative number gives it back.
func (e *Engine) BorrowCache(bytes int64) { e.tree.BorrowCache(bytes) }

func (c *spanCache) init(e *Engine) {
	c.limit = int(e.CacheBytes() / spanShare)
	c.spanBytes = spanBytes
	c.borrow = e.BorrowCache
	c.spans = btree.NewG(16, func(a, b *span) bool { return a.hi < b.hi })
}

// afterLocked returns the first span that ends after key, or nil.
func (c *spanCache) afterLocked(key string) (found *span) {
	c.probe.hi = key
	c.spans.AscendGreaterOrEqual(&c.probe, func(s *span) bool {
		if s.hi != key {
			found = s
		}
		return found == nil
	})
	return found
}

// source says how a scan reads a part of its range.
type source int

const (
	fromGap    source = iota // from the tree, and it adds spans
	fromTree                 // from the tree
	fromLoad                 // by loading the span
	fromMemory               // from the rows of the span
)

// find tells a reader at sequence number seq how to read from key on. With fromGap, s is the next span, or nil.
func (c *spanCache) find(key string, seq uint64) (how source, s *span, rows []spanRow) {
	c.mu.Lock()
	defer c.unlock()
	switch s = c.afterLocked(key); {
	case s == nil || s.lo > key:
		return fromGap, s, nil
	case s.seq > seq:
	case s.loaded:
		s.used, s.writes = true, 0
		return fromMemory, s, s.rows
	case c.admitsLocked():
		return fromLoad, s, nil
	}
	return fromTree, s, nil
}

// add may add a span without rows, in which a scan has found rowBytes. It takes the place of small neighbours.
func (c *spanCache) add(lo, hi string, rowBytes int) {
	c.mu.Lock()
	defer c.unlock()
	if lo >= hi || rowBytes > 2*c.spanBytes || !c.admitsLocked() {
		return
	}
	next := c.afterLocked(lo)
	if next != nil && next.lo < hi { // another scan has added it
		return
	}
	s := &span{lo: lo, hi: hi, seq: c.written, rowBytes: rowBytes}
	previous, _ := c.spans.Get(&span{hi: lo})
	for _, n := range [...]*span{previous, next} {
		if n != nil && n.lo <= hi && s.rowBytes+n.rowBytes <= c.spanBytes {
			s.lo = min(s.lo, n.lo)
			s.hi = max(s.hi, n.hi)
			s.rowBytes += n.rowBytes
			c.dropLocked(n)
		}
	}
	c.spans.ReplaceOrInsert(s)
	c.bytes += s.bytes()
}

// fill gives s the rows that a reader at sequence number seq has read. It drops s if they are too big.
func (c *spanCache) fill(s *span, rows []spanRow, rowBytes int, seq uint64) {
	c.mu.Lock()
	defer c.unlock()
	switch {
	case c.afterLocked(s.lo) != s || s.loaded || s.seq > seq:
	case rowBytes > 2*c.spanBytes:
		c.dropLocked(s)
	default:
		s.rows = rows
		s.rowBytes = rowBytes
		s.writes = 0
		s.loaded, s.used = true, true
		c.bytes += rowBytes
	}
}

// update is like rowCache.update.
func (c *spanCache) update(keys []writtenKey, seq uint64) {
	c.mu.Lock()
	defer c.unlock()
	c.written = seq
	if c.bytes == 0 {
		return
	}
	first, _ := c.spans.Min()
	last, _ := c.spans.Max()
	for _, k := range keys {
		if string(k.key) < first.lo || string(k.key) >= last.hi {
			continue
		}
		s := c.afterLocked(string(k.key))
		if s == nil || s.lo > string(k.key) {
			continue
		}
		if s.loaded {
			c.bytes -= s.rowBytes
			s.write(k)
			c.bytes += s.rowBytes
		}
		s.seq = seq
		s.writes++
		// A queue would leave a trail of empty spans. The next scan adds one for all of them.
		if s.writes > maxUnreadWrites || s.rowBytes > 2*c.spanBytes || s.loaded && len(s.rows) == 0 {
			c.dropLocked(s)
		}
	}
}

// admitsLocked reports whether there is space for another span. A full cache evicts slowly, so that repeated scans of
// more data than fits keep one part of it, and copy nothing.
func (c *spanCache) admitsLocked() bool {
	if c.bytes+2*c.spanBytes <= c.limit {
		return true
	}
	c.offers++
	if c.offers%admitEvery == 0 {
		c.evictLocked()
	}
	return false
}

// evictLocked passes the next span in the order of keys, and drops it unless it was used since the last pass.
func (c *spanCache) evictLocked() {
	s := c.afterLocked(c.hand)
	if s == nil {
		c.hand = ""
		return
	}
	if !s.used {
		c.dropLocked(s)
	}
	c.hand, s.used = s.hi, false
}

func (c *spanCache) dropLocked(s *span) {
	c.spans.Delete(s)
	c.bytes -= s.bytes()
}

// unlock brings the cache within its limit, borrows its memory, and releases mu.
func (c *spanCache) unlock() {
	for c.bytes > c.limit {
		c.evictLocked()
	}
	if c.bytes != c.borrowed {
		c.borrow(int64(c.bytes - c.borrowed))
		c.borrowed = c.bytes
	}
	c.mu.Unlock()
}
