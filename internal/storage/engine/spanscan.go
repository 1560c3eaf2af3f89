package engine

import (
	"bytes"
	"slices"
)

// ScanCached is Scan for a range that is likely to be read again, also after commits have changed it. It may respond
// from memory, so it does not show that the disk still has the values. It may return some more keys before it notices
// that the reader is closed. With Reverse or KeysOnly it equals Scan.
func (r *Reader) ScanCached(opt ScanOptions) *Iterator {
	it := r.Scan(opt)
	if r.e.spans.limit > 0 && !opt.Reverse && !opt.KeysOnly {
		it.spans = &spanScan{it: it, cache: &r.e.spans, end: it.opt.End, moved: true}
	}
	return it
}

// spanScan reads a range part by part. A part lies in one span, or in the gap between two.
type spanScan struct {
	it    *Iterator // its End is that of the part
	cache *spanCache
	end   []byte // of the range
	moved bool   // the next part begins at the iterator's position

	how  source
	rows []spanRow // the rest of a part in memory
	key  string    // of the last of its results
	// In a gap, the scan has found rows of gapBytes from gapStart on.
	gapStart string
	gapBytes int
}

func (s *spanScan) next() (found bool, err error) {
	it := s.it
	if s.moved {
		s.moved = false
		s.how, s.rows = fromMemory, nil
		it.opt.End = it.position()
	}
	for {
		if len(s.rows) > 0 {
			s.key = s.rows[0].key
			it.key, it.passed = append(it.key[:0], s.key...), true
			it.stored = append(it.stored[:0], s.rows[0].value...)
			it.value, s.rows = it.stored, s.rows[1:]
			return true, nil
		}
		if s.how != fromMemory {
			if found, err := s.nextInTree(); found || err != nil {
				return found, err
			}
		}
		if bytes.Compare(it.opt.End, s.end) >= 0 {
			return false, nil
		}
		if err := s.begin(string(it.opt.End)); err != nil {
			return false, err
		}
	}
}

// begin starts the part at the key from.
func (s *spanScan) begin(from string) error {
	it, r := s.it, s.it.r
	if err := r.pending.wait(); err != nil {
		return err
	}
	if err := r.enter(); err != nil {
		return err
	}
	if s.how == fromMemory { // otherwise the cursor is there
		it.from = append(it.from[:0], from...)
		it.passed, it.placed = false, false
	}
	r.mu.Unlock()
	how, found, rows := s.cache.find(from, r.at.seq)
	it.opt.End = s.end
	if how != fromGap && found.hi < string(s.end) {
		it.opt.End = []byte(found.hi)
	} else if how == fromGap && found != nil && found.lo < string(s.end) {
		it.opt.End = []byte(found.lo)
	}
	if how == fromLoad {
		how, rows = s.load(found)
	}
	if how == fromMemory {
		s.rows = rows[searchRows(rows, []byte(from)):searchRows(rows, it.opt.End)]
	}
	s.how = how
	s.gapStart, s.gapBytes = from, 0
	return nil
}

// load reads the rows of a span. It returns fromTree if they are too big, or after an error. The scan then meets the
// error itself if it lies in its range.
func (s *spanScan) load(found *span) (how source, rows []spanRow) {
	it := s.it.r.Scan(ScanOptions{Start: []byte(found.lo), End: []byte(found.hi)})
	defer it.Close()
	size, limit := 0, 2*s.cache.spanBytes
	for size <= limit && it.Next() {
		row := spanRow{string(it.Key()), string(it.Value())}
		rows, size = append(rows, row), size+row.bytes()
	}
	if it.Err() != nil {
		return fromTree, nil
	}
	s.cache.fill(found, slices.Clone(rows), size, it.r.at.seq) // without spare capacity
	if size > limit {
		return fromTree, nil
	}
	return fromMemory, rows
}

// nextInTree reads the next key of the part from the tree.
func (s *spanScan) nextInTree() (found bool, err error) {
	it := s.it
	found, err = it.next()
	if !found {
		s.addSpan(it.opt.End)
		return false, err
	}
	if s.gapBytes >= s.cache.spanBytes {
		s.addSpan(it.key)
	}
	s.gapBytes += len(it.key) + len(it.value) + spanRowOverheadBytes
	return true, nil
}

// addSpan offers the range that the scan has passed in a gap, up to end.
func (s *spanScan) addSpan(end []byte) {
	if s.how == fromGap {
		hi := string(end)
		s.cache.add(s.gapStart, hi, s.gapBytes)
		s.gapStart = hi
	}
	s.gapBytes = 0
}

// seek ends the part, because the iterator has a new position.
func (s *spanScan) seek() { s.moved, s.gapBytes = true, 0 }

func (s *spanScan) close() {
	if s.gapBytes > s.cache.spanBytes/16 { // the end of a page is worth a span, the first key of a queue is not
		s.addSpan(s.it.position())
	}
	s.rows = nil
}
