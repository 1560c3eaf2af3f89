package mvcc

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"sync"

	"github.com/settkv/sett/kv"
)

const (
	// A segment ends with the revision that brings it to segmentBytes. It holds no revision that would bring it to
	// maxSegmentBytes.
	segmentBytes    = 256 << 10
	maxSegmentBytes = 4 * segmentBytes
	// indexBytes bounds the memory of all segments. Each counts as at least minSegmentBytes.
	indexBytes      = 16 << 20
	minSegmentBytes = 16 << 10
	// changeBytes is the memory of a change in a segment, without its key.
	changeBytes = 48
)

// ChangeIndex keeps the change blocks that were read last, decoded and ordered by key. So readers of the same revisions
// share one pass over the disk, and each pays only for the changes of its own range. The changes of a revision never change.
//
// The zero value is ready for use. It is safe for concurrent use.
type ChangeIndex struct {
	building sync.Mutex // makes readers that miss the same segment wait for the first

	mu       sync.Mutex
	base     kv.Revision // of the data set
	segments []*segment  // the most recently used one is last; they may overlap
}

// segment has the changes of the whole revisions from first to last, in their order. It is immutable, but for byKey.
type segment struct {
	first, last kv.Revision
	changes     []KeyChange
	bytes       int
	big         bool // it only marks its one revision as too big

	sort  sync.Once
	byKey []int32 // positions in changes
}

func (s *segment) full() bool { return s.big || s.bytes >= segmentBytes }

// Part is a run of consecutive changes.
type Part struct {
	// Last is the revision of the end of the part. If it is a big one, the next part may continue it.
	Last kv.Revision
	// Big marks an empty part before a revision that is too big for the index. Each reader decodes that one anew.
	Big bool

	of       *segment
	from, to int
}

// part returns the changes of the revisions from from to last.
func (s *segment) part(from, last kv.Revision) Part {
	at := func(rev kv.Revision) int {
		return sort.Search(len(s.changes), func(i int) bool { return s.changes[i].Rev >= rev })
	}
	return Part{Last: min(s.last, last), of: s, from: at(from), to: at(last + 1)}
}

// Len returns the number of changes in p.
func (p Part) Len() int { return p.to - p.from }

// In returns the changes of the keys in the ranges, in their order. The ranges must be sorted, and must not overlap.
func (p Part) In(ranges ...kv.Range) iter.Seq[*KeyChange] {
	return func(yield func(*KeyChange) bool) {
		changes := p.of.changes
		if found, few := p.search(ranges); few {
			for _, i := range found {
				if int(i) >= p.from && int(i) < p.to && !yield(&changes[i]) {
					return
				}
			}
			return
		}
		for i := p.from; i < p.to; i++ {
			key := changes[i].Key
			next := sort.Search(len(ranges)-1, func(k int) bool { return key < ranges[k].End })
			if next < len(ranges) && ranges[next].Contains(key) && !yield(&changes[i]) {
				return
			}
		}
	}
}

// search returns the positions of the segment's changes in ranges, ascending. few is false if a pass over p is cheaper.
func (p Part) search(ranges []kv.Range) (found []int32, few bool) {
	s := p.of
	if !s.full() { // it may grow, and would be sorted again and again
		return nil, false
	}
	s.sort.Do(func() {
		s.byKey = make([]int32, len(s.changes))
		for i := range s.byKey {
			s.byKey[i] = int32(i)
		}
		slices.SortFunc(s.byKey, func(a, b int32) int { return cmp.Compare(s.changes[a].Key, s.changes[b].Key) })
	})
	at := func(key string) int {
		return sort.Search(len(s.byKey), func(i int) bool { return s.changes[s.byKey[i]].Key >= key })
	}
	for _, r := range ranges {
		lo, hi := at(r.Start), len(s.byKey)
		if r.End != "" {
			hi = max(lo, at(r.End))
		}
		if 16*(len(found)+hi-lo) > p.Len() {
			return nil, false
		}
		found = append(found, s.byKey[lo:hi]...)
	}
	slices.Sort(found)
	return found, true
}

// Changes returns the changes from revision from to the newest one of the commit. The image must have an Index, and the
// history of from. An error ends the sequence.
func (im *Image) Changes(from kv.Revision) iter.Seq2[Part, error] {
	return func(yield func(Part, error) bool) {
		for from := from; from <= im.State.Rev; from++ {
			s, err := im.Index.segment(im, from)
			switch {
			case err != nil:
				yield(Part{}, err)
				return
			case s.big:
				if !yield(Part{Last: from - 1, Big: true, of: s}, nil) || !im.bigRevision(from, yield) {
					return
				}
			case !yield(s.part(from, im.State.Rev), nil):
				return
			default:
				from = s.last
			}
		}
	}
}

// bigRevision yields the changes of a revision that no segment holds, block by block. It reports whether yield wants more.
func (im *Image) bigRevision(rev kv.Revision, yield func(Part, error) bool) bool {
	bs := im.ReadBlocks(rev)
	defer bs.Close()
	for {
		b, err := bs.Next()
		if b == nil {
			yield(Part{}, cmp.Or(err, ErrMissing(rev)))
			return false
		}
		s := &segment{last: rev}
		s.add(b, rev)
		if !yield(s.part(rev, rev), nil) {
			return false
		}
		if b.Last > rev || !b.continues {
			return true
		}
	}
}

// ErrMissing returns the error for a store that lacks the changes of rev.
func ErrMissing(rev kv.Revision) error {
	return kv.Errorf(kv.CodeCorruption, "the changes of revision %d are missing", rev)
}

// add appends the changes of b from revision from on.
func (s *segment) add(b *Block, from kv.Revision) {
	for i := range b.Changes {
		if c := &b.Changes[i]; c.Rev >= from {
			s.changes, s.bytes = append(s.changes, c.KeyChange), s.bytes+changeBytes+len(c.Key)
		}
	}
}

// segment returns a segment with revision rev.
func (x *ChangeIndex) segment(im *Image, rev kv.Revision) (*segment, error) {
	if s := x.find(im, rev); s != nil {
		return s, nil
	}
	x.building.Lock()
	defer x.building.Unlock()
	if s := x.find(im, rev); s != nil {
		return s, nil
	}
	s, before := &segment{first: rev, last: rev - 1}, x.find(im, rev-1)
	if before != nil && before.last == rev-1 && !before.full() {
		// Its readers don't see what is appended. It grows only here, and only once, because it leaves the index.
		s.first, s.changes, s.bytes = before.first, before.changes, before.bytes
	} else {
		before = nil
	}
	if err := s.read(im, rev); err != nil {
		return nil, err
	}
	if s.last < rev {
		s, before = &segment{first: rev, last: rev, big: true}, nil
	}
	x.keep(im, s, before)
	return s, nil
}

// read appends whole revisions from rev on.
func (s *segment) read(im *Image, rev kv.Revision) error {
	bs := im.ReadBlocks(rev)
	defer bs.Close()
	for continues := false; s.last < im.State.Rev && (continues || !s.full()) && s.bytes < maxSegmentBytes; {
		b, err := bs.Next()
		if b == nil || b.From > s.last+1 {
			return cmp.Or(err, ErrMissing(s.last+1))
		}
		s.add(b, rev)
		if s.last, continues = b.Last, b.continues; continues {
			s.last--
		}
	}
	if whole := s.part(0, s.last).to; whole < len(s.changes) {
		s.changes = slices.Clone(s.changes[:whole]) // frees the keys of the big revision
	}
	return nil
}

// find returns the segment with revision rev, or nil.
func (x *ChangeIndex) find(im *Image, rev kv.Revision) *segment {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i, s := range slices.Backward(x.segments) {
		if s.first <= rev && rev <= s.last && x.base == im.State.Base {
			x.segments = append(slices.Delete(x.segments, i, i+1), s)
			return s
		}
	}
	return nil
}

// keep adds s in place of a segment that it extends. It drops those that were compacted, and the least recently used ones.
func (x *ChangeIndex) keep(im *Image, s, extended *segment) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.segments = append(slices.DeleteFunc(x.segments, func(old *segment) bool {
		return old == extended || old.last < im.State.Compact || x.base != im.State.Base
	}), s)
	x.base = im.State.Base
	bytes := 0
	for i, s := range slices.Backward(x.segments) {
		if bytes += max(s.bytes, minSegmentBytes); bytes > indexBytes {
			x.segments = slices.Delete(x.segments, 0, i+1)
			return
		}
	}
}

const (
	// recentChanges bounds the changes that changedSince reads, and recentKeys those of its range.
	recentChanges = 16 << 10
	recentKeys    = 1024
)

// changedSince returns the keys of r that have changed after the image's revision, ascending. ok is false if finding them
// would take long, or has failed.
func (im *Image) changedSince(r kv.Range) (keys []string, ok bool) {
	if im.Index == nil || im.State.Rev-im.Rev > recentChanges/4 {
		return nil, false
	}
	read := 0
	for part, err := range im.Changes(im.Rev + 1) {
		if read += part.Len(); err != nil || part.Big || read > recentChanges {
			return nil, false
		}
		for c := range part.In(r) {
			if keys = append(keys, c.Key); len(keys) > recentKeys {
				return nil, false
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys), true
}
