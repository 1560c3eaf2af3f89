package fsm

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// Listing implements request.Listing.
type Listing struct {
	*Scanner
	whole  kv.Range
	newest kv.Revision
}

// List is like Scan without a delimiter. The range may be empty. It rejects a revision below that of the last
// EncodeCompactOnce, even if a pin keeps its history.
func (rd *Reader) List(q kv.Scan, rev kv.Revision) (*Listing, error) {
	s, err := rd.Scan(q, rev)
	if err != nil {
		return nil, err
	}
	if floor := rd.pub.Load().floor; rev != 0 && rev < floor {
		defer s.Close()
		return nil, s.im.Readable(rev, floor)
	}
	return &Listing{Scanner: s, whole: q.Range, newest: s.im.State.Rev}, nil
}

// Admit charges each value that Next reads to h, until the following call of Next. Only the node's own front ends
// have a hold. They modify no value, so they get those of the cache without a copy.
func (l *Listing) Admit(h *budget.Hold) { l.hold, l.im.Uncopied = h, h != nil }

// Newest implements request.Listing.
func (l *Listing) Newest() kv.Revision { return l.newest }

// Next implements request.Listing.
func (l *Listing) Next() bool {
	if !l.Scanner.Next() {
		return false
	}
	if it := &l.entry.Item; len(it.Value) <= mvcc.InlineBytes { // the iterator reuses its memory
		it.Value = slices.Clone(it.Value)
	}
	return true
}

const (
	// aheadSteps is how many keys Count passes before its range for each key in it.
	aheadSteps = 8
	// fewKeys is the step of a count. A range of no more keys gets no mark.
	fewKeys = 32
)

// Count implements request.Listing. It needs a mark at or before the start of the range: that of an earlier count, or the counter
// of a directory. It then counts the keys between the mark and the range, and those in the range, until either is done.
// So a directory costs no scan, and counting for every page of a list costs about one scan in all.
func (l *Listing) Count(ctx context.Context) (n uint64, err error) {
	if l.whole.Empty() {
		return 0, nil
	}
	from := l.rd.marks.before(mark{set: l.im.State.Set, rev: l.im.Rev, keys: l.whole})
	if directory, ok := directoryAround(l.whole); ok && (from == nil || from.keys.Start < directory) {
		whole, err := l.countDirectory(ctx, directory)
		if err != nil {
			return 0, l.rd.failIfCorrupt(err)
		}
		from = cmp.Or(whole, from)
	}
	if from != nil && from.keys == l.whole {
		return from.n, nil
	}
	if n, err = l.countFrom(ctx, from); err == nil && n > fewKeys {
		l.rd.marks.add(&mark{set: l.im.State.Set, rev: l.im.Rev, keys: l.whole, n: n})
	}
	return n, err
}

// directoryAround returns the counted directory that contains r and ends with it.
func directoryAround(r kv.Range) (directory string, ok bool) {
	if parent, ok := strings.CutSuffix(r.End, "0"); ok {
		directory = parent + "/"
	}
	return directory, kv.PrefixEnd(directory) == r.End && directory <= r.Start && kv.CheckDirectory(directory) == nil && !mvcc.Deep(directory)
}

// countDirectory takes the changes after the listing's revision back from a directory's counter. It returns nil if a scan of
// the directory is cheaper.
func (l *Listing) countDirectory(ctx context.Context, directory string) (*mark, error) {
	im := l.im
	c, err := (&mvcc.Directories{Set: im.State.Set}).At(im.Reader, directory)
	if err != nil {
		return nil, err
	}
	m := &mark{keys: kv.PrefixRange(directory), n: c.Keys}
	changes := 4*c.Keys + fewKeys // as many as take the time of the scan
	if uint64(im.State.Rev-im.Rev) > changes {
		return nil, nil
	}
	for part, err := range im.Changes(im.Rev + 1) {
		if err = cmp.Or(err, ctx.Err()); err != nil || part.Big || uint64(part.Len()) > changes {
			return nil, err
		}
		changes -= uint64(part.Len())
		for c := range part.In(m.keys) {
			if c.Kind != kv.EventPut {
				m.n++
			} else if c.Replaced == 0 {
				m.n--
			}
		}
	}
	return m, nil
}

// countFrom counts the listing's keys with the help of a mark before them, which may be nil.
func (l *Listing) countFrom(ctx context.Context, from *mark) (uint64, error) {
	inside := counter{l: l, keys: l.whole}
	defer inside.close()
	ahead := counter{l: l}
	defer ahead.close()
	if from != nil {
		ahead.keys = kv.Range{Start: from.keys.Start, End: l.whole.Start}
	}
	for ctx.Err() == nil {
		if from != nil && ahead.pass(aheadSteps*fewKeys) {
			return from.n - ahead.n, ahead.err
		}
		if inside.pass(fewKeys) {
			return inside.n, inside.err
		}
	}
	return 0, ctx.Err()
}

// counter counts a range at the revision of a listing, in steps.
type counter struct {
	l    *Listing
	keys kv.Range
	scan *Scanner
	n    uint64
	err  error
}

// pass counts up to n more keys, and reports whether the count has ended.
func (c *counter) pass(n int) (ended bool) {
	if c.scan == nil {
		im, err := c.l.rd.reopen(c.l.im.Rev, c.l.im.Rev)
		if c.err = err; err != nil {
			return true
		}
		im.Cached = true
		c.scan = c.l.rd.scanHeld(im, kv.Scan{Range: c.keys, KeysOnly: true})
	}
	for ; n > 0 && c.scan.Next(); n-- {
		c.n++
	}
	c.err = c.scan.Err()
	return n > 0
}

func (c *counter) close() {
	if c.scan != nil {
		c.scan.Close()
	}
}

// mark is the number of keys in a range, at a revision of a data set. That number never changes.
type mark struct {
	set  mvcc.DataSet
	rev  kv.Revision
	keys kv.Range
	n    uint64
}

// marks keeps the results of the last counts. It is safe for concurrent use.
type marks struct {
	mu   sync.Mutex
	last [128]*mark
	next int
}

func (ms *marks) add(m *mark) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.last[ms.next], ms.next = m, (ms.next+1)%len(ms.last)
}

// before returns the mark of the shortest range that contains that of want and has the same end, or nil.
func (ms *marks) before(want mark) (best *mark) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	for _, m := range &ms.last {
		if m != nil && m.rev == want.rev && m.set == want.set && m.keys.End == want.keys.End &&
			m.keys.Start <= want.keys.Start && (best == nil || m.keys.Start > best.keys.Start) {
			best = m
		}
	}
	return best
}
