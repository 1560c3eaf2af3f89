package engine

import "slices"

// ScanCached is Scan for a range that is likely to be read again, also after commits have changed it. It may respond
// from memory, so it does not show that the disk still has the values. It may return some more keys before it notices
// that the reader is closed. With Reverse or KeysOnly it equals Scan.
func (r *Reader) ScanCached(opt ScanOptions) *Iterator {
	it := r.Scan(opt)
	if r.e.spans.limit > 0 && !opt.Reverse && !opt.KeysOnly {
		it.spans = &spanScan{out: it, cache: &r.e.spans, tree: r.Scan(opt)}
	}
	return it
}

// spanScan reads a range part by part. A part lies in one span, or in the gap between two.
type spanScan struct {
	out   *Iterator // gets the results
	cache *spanCache
	tree  *Iterator // its End is that of the part
	key   string    // of the last result

	how  source
	end  string    // of the part
	rows []spanRow // the rest of a part in memory
	// In a gap, the scan has found rows of gapBytes from gapStart on.
	gapStart string
	gapBytes int
}

func (s *spanScan) next() (found bool, err error) {
	if out := s.out; !out.placed {
		out.placed = true
		s.how = fromMemory
		s.rows = nil
		s.end = string(out.position())
	}
	for {
		if len(s.rows) > 0 {
			s.key = s.rows[0].key
			s.out.key, s.out.passed = append(s.out.key[:0], s.key...), true
			s.out.stored = append(s.out.stored[:0], s.rows[0].value...)
			s.out.value, s.rows = s.out.stored, s.rows[1:]
			return true, nil
		}
		if s.how != fromMemory {
			if found, err := s.nextInTree(); found || err != nil {
				return found, err
			}
		}
		if s.end >= string(s.out.opt.End) {
			return false, nil
		}
		if err := s.begin(s.end); err != nil {
			return false, err
		}
	}
}

// begin starts the part at the key from.
func (s *spanScan) begin(from string) error {
	r := s.out.r
	if err := r.pending.wait(); err != nil {
		return err
	}
	if err := r.enter(); err != nil {
		return err
	}
	r.mu.Unlock()
	how, found, rows := s.cache.find(from, r.at.seq)
	s.end = string(s.out.opt.End)
	if how != fromGap {
		s.end = min(s.end, found.hi)
	} else if found != nil {
		s.end = min(s.end, found.lo)
	}
	if how == fromLoad {
		how, rows = s.load(found)
	}
	if how == fromMemory {
		s.rows = rows[searchRows(rows, []byte(from)):searchRows(rows, []byte(s.end))]
	} else {
		s.tree.opt.End = []byte(s.end)
		if s.how == fromMemory { // otherwise its cursor is there
			s.tree.Seek([]byte(from))
		}
	}
	s.how = how
	s.gapStart = from
	s.gapBytes = 0
	return nil
}

// load reads the rows of a span. It returns fromTree if they are too big, or after an error. The scan then meets the
// error itself if it lies in its range.
func (s *spanScan) load(found *span) (how source, rows []spanRow) {
	it := s.out.r.Scan(ScanOptions{Start: []byte(found.lo), End: []byte(found.hi)})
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
	found, err = s.tree.next()
	if !found {
		s.addSpan(s.end)
		return false, err
	}
	s.key = string(s.tree.key)
	s.out.key = append(s.out.key[:0], s.key...)
	s.out.value = s.tree.value
	s.out.passed = true
	if s.gapBytes >= s.cache.spanBytes {
		s.addSpan(s.key)
	}
	s.gapBytes += len(s.key) + len(s.tree.value) + spanRowOverheadBytes
	return true, nil
}

// addSpan offers the range that the scan has passed in a gap, up to hi.
func (s *spanScan) addSpan(hi string) {
	if s.how == fromGap {
		s.cache.add(s.gapStart, hi, s.gapBytes)
	}
	s.gapStart, s.gapBytes = hi, 0
}

func (s *spanScan) close() {
	if s.gapBytes > s.cache.spanBytes/16 { // the end of a page is worth a span, the first key of a queue is not
		s.addSpan(s.key + "\x00")
	}
	s.rows = nil
	s.tree.Close()
}
