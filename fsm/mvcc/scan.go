package mvcc

import (
	"math"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// RecordScan iterates over the records of a range at the image's revision. For a past revision it merges the current
// records with the keys that have changed since then: from a list if they are few, and else from the history, which has
// all keys that ever changed.
type RecordScan struct {
	// Reused, if not nil, is overwritten by Next instead of a new record.
	Reused *Record

	im      *Image
	reverse bool
	current cursor
	past    cursor // unused for the newest revision
	// ahead reports whether the past's iterator already stands on the key after past.key.
	ahead bool
}

// cursor is one of the two sources. Its entry stays valid until the cursor advances.
type cursor struct {
	it   *engine.Iterator // nil: the source is rest
	rest []string         // in the order of the scan
	key  string
	used bool // the entry was consumed, or there is none yet
	end  bool
}

// nearby is the number of versions of a key that a scan of the past steps over before it seeks. One seek takes about as
// long as that many steps.
const nearby = 8

// Scan starts a scan of a range, which the caller must close.
func (im *Image) Scan(r kv.Range, reverse bool) *RecordScan {
	s := &RecordScan{im: im, reverse: reverse, current: cursor{used: true}, past: cursor{end: true}}
	start, end := im.State.Set.currentRange(r)
	scan := (*engine.Reader).Scan
	if im.Cached && im.Shared != nil { // a command mostly scans a range to delete it
		scan = (*engine.Reader).ScanCached
	}
	s.current.it = scan(im.Reader, engine.ScanOptions{Start: start, End: end, Reverse: reverse})
	if im.Newest() {
		return s
	}
	s.past = cursor{used: true}
	if keys, ok := im.changedSince(r); ok {
		if s.past.rest = keys; reverse {
			slices.Reverse(keys)
		}
	} else {
		start, end = im.State.Set.historyRange(r)
		s.past.it = im.Reader.Scan(engine.ScanOptions{Start: start, End: end, Reverse: reverse})
	}
	return s
}

// Close releases the iterators.
func (s *RecordScan) Close() {
	s.current.it.Close()
	if s.past.it != nil {
		s.past.it.Close()
	}
}

// Seek positions the scan. The next call of Next returns the first key at or after key, or, in a reverse scan, the
// first key before it.
func (s *RecordScan) Seek(key string) {
	to := func(c *cursor, k []byte) {
		if c.end || !c.used && (c.key >= key) != s.reverse {
			return
		}
		if c.it != nil {
			c.it.Seek(k)
		}
		for len(c.rest) > 0 && (c.rest[0] >= key) == s.reverse {
			c.rest = c.rest[1:]
		}
		c.used = true
		s.ahead = s.ahead && c != &s.past
	}
	to(&s.current, s.im.State.Set.CurrentKey(key))
	to(&s.past, s.im.State.Set.historyStart(key))
}

// Next returns the next key and its record. The record's value is valid until the next call. rec is nil at the end.
func (s *RecordScan) Next() (key string, rec *Record, err error) {
	for {
		if err := s.advance(); err != nil {
			return "", nil, err
		}
		c, p := &s.current, &s.past
		if c.end && p.end {
			return "", nil, nil
		}
		order := strings.Compare(c.key, p.key)
		if s.reverse {
			order = -order
		}
		switch {
		case p.end:
			order = -1
		case c.end:
			order = 1
		}
		key, rec = c.key, nil
		if order > 0 {
			key = p.key
		}
		if order <= 0 {
			c.used = true
			if rec, err = s.im.decodeInto(s.Reused, c.it.Value()); err != nil {
				return "", nil, err
			}
			if rec.Mod > s.im.Rev {
				rec = nil
			}
		}
		if order >= 0 {
			p.used = true
			if rec == nil {
				if rec, err = s.ended(key); err != nil {
					return "", nil, err
				}
			}
		}
		if rec != nil {
			return key, rec, nil
		}
		if s.im.Skipped != nil {
			if err := s.im.Skipped(key, order <= 0); err != nil {
				return "", nil, err
			}
		}
	}
}

// advance moves each cursor whose entry was consumed to its next entry.
func (s *RecordScan) advance() error {
	if c := &s.current; c.used && !c.end {
		if c.end = !c.it.Next(); c.end {
			if err := c.it.Err(); err != nil {
				return err
			}
		} else {
			_, key := SplitKey(c.it.Key())
			c.key, c.used = c.it.KeyString()[len(c.it.Key())-len(key):], false
		}
	}
	switch p := &s.past; {
	case !p.used || p.end:
	case p.it == nil:
		if p.end = len(p.rest) == 0; !p.end {
			p.key, p.rest, p.used = p.rest[0], p.rest[1:], false
		}
	default:
		if err := s.pass(); err != nil || p.end {
			return err
		}
		var ok bool
		if p.key, ok = KeyOfHistory(p.it.Key()); !ok {
			return kv.Errorf(kv.CodeCorruption, "the history has a malformed key")
		}
		p.used, s.ahead = false, false
	}
	return nil
}

// pass moves the past's iterator beyond all versions of its key.
func (s *RecordScan) pass() error {
	p := &s.past
	if s.ahead {
		return nil
	}
	for range nearby {
		if p.end = !p.it.Next(); p.end {
			return p.it.Err()
		}
		if p.key == "" || !ofHistory(p.it.Key(), p.key) {
			return nil
		}
	}
	if s.reverse {
		p.it.Seek(s.im.State.Set.HistoryKey(p.key, math.MaxUint64))
	} else {
		p.it.Seek(s.im.State.Set.historyEnd(p.key))
	}
	p.end = !p.it.Next()
	return p.it.Err()
}

// ended returns the record of the past's key that was current at the image's revision, nil if there was none.
func (s *RecordScan) ended(key string) (*Record, error) {
	p := &s.past
	if s.reverse || s.ahead || p.it == nil {
		return s.im.ended(key)
	}
	for range nearby {
		if revisionOfHistory(p.it.Key()) <= s.im.Rev {
			return s.im.current(s.im.decode(p.it.Value()))
		}
		if p.end = !p.it.Next(); p.end {
			return nil, p.it.Err()
		}
		if s.ahead = !ofHistory(p.it.Key(), key); s.ahead {
			return nil, nil
		}
	}
	return s.im.ended(key)
}
