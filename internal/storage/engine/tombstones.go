package engine

import (
	"encoding/binary"
	"slices"
	"sort"
	"sync"
)

const (
	// minRangeEntries is the number of consecutive entries of deleted keys from which a scan remembers a range.
	minRangeEntries = 32
	// lookAfter is the number of such entries after which a scan first looks for a known range.
	lookAfter = 2
	// maxRanges, maxRangeBytes (the size of the ranges' bounds) and maxClaims limit the use of memory.
	maxRanges     = 1024
	maxRangeBytes = 1 << 20
	maxClaims     = 16
)

// tombstoneRanges caches ranges that contain many deleted keys and no existing one, so that scans can skip them.
// Badger keeps deleted keys until a compaction drops them; without the cache, reading the first key of a busy queue would
// pass millions of them. The cache is local to the process. It never changes the result of a scan.
// With it, finding and deleting the first key after 20 000 deleted ones takes 0.05 ms instead of 3.1.
type tombstoneRanges struct {
	mu   sync.Mutex
	list []tombstoneRange // ascending, disjoint
	// claims belong to scans that are passing deleted keys, or have passed them without proving a range.
	claims []*claim
	// seq is the sequence number of the newest commit that was given to cut.
	seq uint64
}

// tombstoneRange records that no key in [lo, hi) exists at sequence number since. This holds for later sequence numbers too,
// because cut removes each key that a later commit sets.
type tombstoneRange struct {
	lo, hi  string
	since   uint64
	entries int // entries that a scan had to pass here
}

// claim records that no commit after sequence number since has set a key in [lo, hi). If a reader at since or later
// finds no key there, the range is known to be empty, even if there were commits during the scan. Without claims, a
// scan that lasts longer than the time between two commits could never add a range.
type claim struct {
	lo, hi  string
	since   uint64
	reverse bool // the scan is descending
}

// tombstoneSpan describes the deleted keys that a scan passes between two existing keys.
type tombstoneSpan struct {
	entries int
	// Set once entries reaches minRangeEntries: the position where the span began, and the claim of the scan.
	start string
	claim *claim
}

// passLocked counts the entries of a deleted key. If a known range begins at the current position, it skips the range.
func (s *tombstoneSpan) passLocked(it *Iterator, entries int) {
	it.r.e.counters.passed.Add(uint64(entries))
	rs, before := &it.r.e.tombstones, s.entries
	s.entries += entries
	at := it.key
	switch {
	case s.entries/minRangeEntries > before/minRangeEntries:
		if s.claim == nil {
			s.start = string(it.from)
			s.claim = rs.claim(it.from, it.opt)
		}
		at = it.position()
	case before >= lookAfter || s.entries < lookAfter:
		return
	}
	if _, known := rs.jump(at, it.r.at.seq, it.opt.Reverse); known {
		it.placeLocked()
	}
}

// endLocked adds the span to the ranges if it was long enough. The span ends at it.key, which is the existing key
// that the scan found, or else the last deleted one.
func (s *tombstoneSpan) endLocked(it *Iterator) {
	if s.claim == nil {
		return
	}
	found := tombstoneRange{lo: s.start, hi: string(it.key), since: it.r.at.seq, entries: s.entries}
	if it.opt.Reverse {
		found.lo, found.hi = string(it.key)+"\x00", s.start
	}
	it.r.e.tombstones.learn(s.claim, found, it.r.e.floor())
}

// jump returns the position after the known ranges at from, for a scan at sequence number seq. ok is false if there is
// no range at from.
func (rs *tombstoneRanges) jump(from []byte, seq uint64, reverse bool) (to string, ok bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	step, at := 1, sort.Search(len(rs.list), func(i int) bool { return rs.list[i].hi > string(from) })
	if reverse {
		step, at = -1, sort.Search(len(rs.list), func(i int) bool { return rs.list[i].lo >= string(from) })-1
	}
	to = string(from)
	for ; at >= 0 && at < len(rs.list); at += step {
		r := &rs.list[at]
		if r.since > seq || to < r.lo || to > r.hi {
			break
		}
		ok = true
		if reverse {
			to = r.lo
		} else {
			to = r.hi
		}
	}
	return to, ok
}

// claim returns a claim for a scan that passes deleted keys, beginning at from. Scans in the same direction share
// claims.
func (rs *tombstoneRanges) claim(from []byte, opt ScanOptions) *claim {
	c := &claim{lo: string(from), hi: string(opt.End), reverse: opt.Reverse}
	if opt.Reverse {
		c.lo, c.hi = string(opt.Start), string(from)
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, old := range rs.claims {
		if old.reverse == opt.Reverse && old.lo <= string(from) && string(from) <= old.hi {
			return old
		}
	}
	if len(rs.claims) == maxClaims {
		rs.claims = slices.Delete(rs.claims, 0, 1)
	}
	c.since = rs.seq
	rs.claims = append(rs.claims, c)
	return c
}

// learn adds the range found, in which a scan has found no key, as far as the claim c proves it. floor is the lowest
// sequence number that an open reader has.
func (rs *tombstoneRanges) learn(c *claim, found tombstoneRange, floor uint64) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	mine := slices.Index(rs.claims, c)
	if mine < 0 {
		// Another scan has used the claim, or it was dropped to make space. Commits since then have not cut it, and
		// may have set keys in its range.
		return
	}
	found.lo, found.hi = max(found.lo, c.lo), min(found.hi, c.hi)
	c.lo, c.hi = found.lo, found.hi
	if found.since < c.since {
		return // too old a reader; a later scan can use the claim
	}
	rs.claims = slices.Delete(rs.claims, mine, mine+1)
	// Known ranges are not replaced, because older readers can use them.
	at := sort.Search(len(rs.list), func(i int) bool { return rs.list[i].hi > found.lo })
	for ; at < len(rs.list) && rs.list[at].lo <= found.lo; at++ {
		found.lo = rs.list[at].hi
	}
	if at < len(rs.list) {
		found.hi = min(found.hi, rs.list[at].lo)
	}
	if found.lo >= found.hi {
		return
	}
	rs.list = slices.Insert(rs.list, at, found)
	rs.join(floor)
	rs.bound()
}

// bound removes the ranges with the fewest entries until the others fit the limits.
func (rs *tombstoneRanges) bound() {
	for {
		cheapest, bytes := 0, 0
		for i := range rs.list {
			bytes += len(rs.list[i].lo) + len(rs.list[i].hi)
			if rs.list[i].entries < rs.list[cheapest].entries {
				cheapest = i
			}
		}
		if len(rs.list) <= maxRanges && bytes <= maxRangeBytes {
			return
		}
		rs.list = slices.Delete(rs.list, cheapest, cheapest+1)
	}
}

// join merges adjacent ranges that all open readers can use. since of the merged range is the highest of its parts.
func (rs *tombstoneRanges) join(floor uint64) {
	joined := rs.list[:1]
	for _, r := range rs.list[1:] {
		last := &joined[len(joined)-1]
		if last.hi == r.lo && max(last.since, r.since) <= floor {
			last.hi, last.since, last.entries = r.hi, max(last.since, r.since), last.entries+r.entries
		} else {
			joined = append(joined, r)
		}
	}
	clear(rs.list[len(joined):])
	rs.list = joined
}

// cut removes the keys that a commit sets from all ranges and claims. seq is the commit's sequence number. cut must be
// called before the commit is visible.
func (rs *tombstoneRanges) cut(keys []writtenKey, seq uint64) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.seq = seq
	if len(rs.list) == 0 && len(rs.claims) == 0 {
		return
	}
	for _, k := range keys {
		if k.deleted {
			continue
		}
		for _, c := range rs.claims {
			c.cut(k.key)
		}
		at := sort.Search(len(rs.list), func(i int) bool { return rs.list[i].hi > string(k.key) })
		if at == len(rs.list) || rs.list[at].lo > string(k.key) {
			continue
		}
		before, behind := rs.list[at], rs.list[at]
		before.hi, behind.lo = string(k.key), string(k.key)+"\x00"
		before.entries = rs.list[at].before(string(k.key))
		behind.entries -= before.entries
		parts := slices.DeleteFunc([]tombstoneRange{before, behind}, func(r tombstoneRange) bool { return r.lo >= r.hi || r.entries < minRangeEntries })
		rs.list = slices.Replace(rs.list, at, at+1, parts...)
		rs.bound()
	}
}

// before estimates how many of the range's entries lie before key. It assumes that the keys are evenly distributed.
func (r *tombstoneRange) before(key string) int {
	same := 0
	for same < len(r.lo) && r.lo[same] == r.hi[same] {
		same++
	}
	number := func(k string) float64 {
		var b [8]byte
		copy(b[:], k[same:])
		return float64(binary.BigEndian.Uint64(b[:]))
	}
	lo, hi := number(r.lo), number(r.hi)
	return int(float64(r.entries) * (number(key) - lo) / max(hi-lo, 1))
}

// cut shortens the claim so that it excludes key. It keeps the part where the scan begins.
func (c *claim) cut(key []byte) {
	switch {
	case string(key) < c.lo || string(key) >= c.hi:
	case c.reverse:
		c.lo = string(key) + "\x00"
	default:
		c.hi = string(key)
	}
}
