package fsm

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"sync"

	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

const (
	// markKeys is the number of keys between two marks, unless the marks of a range would exceed rangeMarkBytes.
	markKeys       = 128
	rangeMarkBytes = 1 << 20
	// allMarkBytes and maxCountedRanges bound the cache.
	allMarkBytes     = 8 << 20
	maxCountedRanges = 256
)

// Listing implements kv.Listing.
type Listing struct {
	*Scanner
	whole  kv.Range
	newest kv.Revision
}

// List is like Scan without a delimiter. The range may be empty. It rejects a revision below that of the last
// EncodeCompactOnce, even if a pin keeps its history.
func (f *FSM) List(q kv.Scan, rev kv.Revision) (*Listing, error) {
	s, err := f.Scan(q, rev)
	if err != nil {
		return nil, err
	}
	if floor := f.pub.Load().floor; rev != 0 && rev < floor {
		defer s.Close()
		return nil, s.im.Readable(rev, floor)
	}
	return &Listing{Scanner: s, whole: q.Range, newest: s.im.State.Rev}, nil
}

// Newest implements kv.Listing.
func (l *Listing) Newest() kv.Revision { return l.newest }

// Next implements kv.Listing.
func (l *Listing) Next() bool {
	if !l.Scanner.Next() {
		return false
	}
	if it := &l.entry.Item; len(it.Value) <= mvcc.InlineBytes { // the iterator reuses its memory
		it.Value = slices.Clone(it.Value)
	}
	return true
}

// Count implements kv.Listing. If the range is a directory at the newest revision, Count reads the directory's counter.
// Otherwise it scans only up to the next cached mark, so counting for every page of a list costs about one scan in all.
func (l *Listing) Count(ctx context.Context) (uint64, error) {
	if directory, ok := l.whole.Prefix(); ok && l.im.Newest() && kv.CheckDirectory(directory) == nil {
		c, err := (&mvcc.Directories{Set: l.im.State.Set}).At(l.im.Reader, directory)
		if err != nil {
			return 0, l.f.failIfCorrupt(err)
		}
		return c.Keys, nil
	}
	id := countID{set: l.im.State.Set, rev: l.im.Rev, end: l.whole.End}
	known := l.f.counts.get(id)
	i := sort.Search(len(known), func(i int) bool { return known[i].key >= l.whole.Start })
	next := mark{key: id.end}
	if i < len(known) {
		next = known[i]
	}
	n, added, err := l.countUpTo(ctx, next)
	if err == nil && i == 0 && len(added) > 0 {
		l.f.counts.put(id, append(added, known...))
	}
	return n, err
}

// countUpTo scans from the start of the range to next. It returns the number of keys in the range, and marks for the
// part that it has scanned.
func (l *Listing) countUpTo(ctx context.Context, next mark) (n uint64, added marks, err error) {
	im, err := l.f.reopen(l.im.Rev, l.im.Rev)
	if err != nil {
		return 0, nil, err
	}
	s := l.f.scanHeld(im, kv.Scan{Range: kv.Range{Start: l.whole.Start, End: next.key}, KeysOnly: true})
	defer s.Close()
	for stride, size := uint64(markKeys), 0; s.Next(); n++ {
		if n%markKeys == 0 && ctx.Err() != nil {
			return 0, nil, ctx.Err()
		}
		if n == 0 || n%stride != 0 {
			continue
		}
		added = append(added, mark{key: s.entry.Item.Key, keys: n}) // until the end of the scan: the keys before it
		if size += added[len(added)-1:].bytes(); size > cmp.Or(l.f.counts.rangeBytes, rangeMarkBytes) {
			stride *= 2
			added = slices.DeleteFunc(added, func(m mark) bool { return m.keys%stride != 0 })
			size = added.bytes()
		}
	}
	n += next.keys
	for i := range added {
		added[i].keys = n - added[i].keys
	}
	return n, added, s.Err()
}

// mark is a key with the number of keys from it to the end of a range.
type mark struct {
	key  string
	keys uint64
}

// marks are in the order of their keys.
type marks []mark

func (ms marks) bytes() (n int) {
	for _, m := range ms {
		n += len(m.key) + 32
	}
	return n
}

// countID names the ranges that share marks. The keys of a revision never change, so marks are never invalidated.
type countID struct {
	set mvcc.DataSet
	rev kv.Revision
	end string
}

type countedRange struct {
	id    countID
	marks marks // immutable
	bytes int
}

// counts caches the marks of the ranges that were counted last. It is safe for concurrent use.
type counts struct {
	rangeBytes int // replaces rangeMarkBytes in tests

	mu     sync.Mutex
	ranges []countedRange // the most recently used one is last
	bytes  int
}

func (c *counts) get(id countID) marks {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.removeLocked(id)
	if r.marks != nil {
		c.addLocked(r)
	}
	return r.marks
}

func (c *counts) put(id countID, ms marks) {
	r := countedRange{id: id, marks: ms, bytes: len(id.end) + ms.bytes()}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(id)
	c.addLocked(r)
	for c.bytes > allMarkBytes || len(c.ranges) > maxCountedRanges {
		c.removeLocked(c.ranges[0].id)
	}
}

func (c *counts) addLocked(r countedRange) { c.ranges, c.bytes = append(c.ranges, r), c.bytes+r.bytes }

func (c *counts) removeLocked(id countID) (r countedRange) {
	if i := slices.IndexFunc(c.ranges, func(r countedRange) bool { return r.id == id }); i >= 0 {
		r = c.ranges[i]
		c.ranges, c.bytes = slices.Delete(c.ranges, i, i+1), c.bytes-r.bytes
	}
	return r
}
