package engine

import (
	"bytes"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/tree"
)

// maxSteps is the number of versions of a key that an iterator reads one by one. After that it seeks past the key.
const maxSteps = 16

// ScanOptions selects a range of keys: from Start (inclusive; empty means the first key) to End (exclusive; empty
// means after the last key). The scan is ascending, or descending with Reverse. With KeysOnly, values are neither
// loaded nor verified. The iterator keeps references to the slices.
type ScanOptions struct {
	Start, End []byte
	Reverse    bool
	KeysOnly   bool
}

// Iterator iterates over the keys that exist at its reader's commit. It must not be used concurrently. Either the
// iterator or its reader must be closed.
type Iterator struct {
	r     *Reader
	opt   ScanOptions
	ended bool
	err   error

	// it is nil while this iterator is parked. It also returns deleted keys and old versions, so that the scan
	// recognizes the end of its range even if many of them follow. placed reports whether it is at the next entry to
	// read. r.mu guards both.
	it     *tree.Cursor
	placed bool

	// from is the position of the scan: the next key is at or after from, or before it in a reverse scan. If passed
	// is set, from is outdated, and the position is after key (in a reverse scan: before key).
	from   []byte
	passed bool
	key    []byte // the last key read, existing or deleted
	stored []byte // the last value, with its checksum
	value  []byte

	spans *spanScan // nil unless the iterator is from ScanCached
}

// Scan returns an iterator that is positioned before the first key of the range. Next returns false after an error,
// and Err returns it. Consecutive scans of one reader are cheap, because they reuse a cursor.
func (r *Reader) Scan(opt ScanOptions) *Iterator {
	if bytes.Compare(opt.Start, firstKey) < 0 {
		opt.Start = firstKey
	}
	if len(opt.End) == 0 {
		opt.End = lastKey
	}
	it := &Iterator{r: r, opt: opt}
	if opt.Reverse {
		it.from = bytes.Clone(opt.End)
	} else {
		it.from = bytes.Clone(opt.Start)
	}
	return it
}

// Next advances to the next key and reports whether there is one.
func (it *Iterator) Next() bool {
	if it.ended {
		return false
	}
	var found bool
	if it.spans != nil {
		found, it.err = it.spans.next()
	} else {
		found, it.err = it.next()
	}
	if !found {
		it.Close()
	}
	return found
}

// Seek makes the next call of Next return the first key at or after key; in a reverse scan, the first one before key.
// Seek only moves forward: it has no effect if the iterator, or an earlier Seek, is already past key, or if key lies
// before the beginning of the range.
func (it *Iterator) Seek(key []byte) {
	it.r.mu.Lock()
	defer it.r.mu.Unlock()
	if c := bytes.Compare(key, it.position()); c == 0 || it.opt.Reverse == (c > 0) {
		return
	}
	it.from = append(it.from[:0], key...)
	it.placed = false
	if it.spans != nil {
		it.spans.seek()
	}
}

// position updates from and returns it.
func (it *Iterator) position() []byte {
	if it.passed {
		it.passed = false
		it.from = append(it.from[:0], it.key...)
		if !it.opt.Reverse {
			it.from = append(it.from, 0)
		}
	}
	return it.from
}

func (it *Iterator) next() (found bool, err error) {
	defer dbdir.CatchPanic(&err)
	r := it.r
	if err := r.pending.wait(); err != nil {
		return false, err
	}
	if err := r.enter(); err != nil {
		return false, err
	}
	defer r.mu.Unlock()
	if it.it == nil {
		idle := it.idle()
		it.it, *idle = *idle, nil
		if it.it == nil {
			it.it = r.e.tree.NewCursor(r.at.seq, it.opt.Reverse)
		}
		if r.iters == nil {
			r.iters = make(map[*Iterator]struct{})
		}
		r.iters[it] = struct{}{} // so that the reader can park it
	}
	defer it.it.Rest()
	if !it.placed {
		it.placeLocked()
	}
	it.position()
	var dead tombstoneSpan
	for it.it.Valid() && !it.outside(it.it.Key()) {
		it.key, it.passed = append(it.key[:0], it.it.Key()...), true
		entries, found, err := it.loadLocked()
		if err != nil {
			return false, err
		}
		if found {
			dead.endLocked(it)
			return true, nil
		}
		dead.passLocked(it, entries)
	}
	if err := it.it.Err(); err != nil {
		return false, err
	}
	dead.endLocked(it)
	return false, nil
}

// outside reports whether key is past the end of the range, in the direction of the scan.
func (it *Iterator) outside(key []byte) bool {
	if it.opt.Reverse {
		return bytes.Compare(key, it.opt.Start) < 0
	}
	return bytes.Compare(key, it.opt.End) >= 0
}

// placeLocked seeks the cursor to the next entry to read. It skips known tombstone ranges.
func (it *Iterator) placeLocked() {
	from := it.position()
	if to, ok := it.r.e.tombstones.jump(from, it.r.at.seq, it.opt.Reverse); ok {
		from = []byte(to)
	}
	it.placed = true
	it.it.Seek(from)
	// A reverse Seek includes the start key; skip all its versions.
	for n := 1; it.opt.Reverse && it.it.Valid() && bytes.Compare(it.it.Key(), from) >= 0; n++ {
		if n == maxSteps {
			it.it.Seek(before(from))
			break
		}
		it.it.Next()
	}
}

// before returns a key that is less than key and greater than every stored key that is less than key.
func before(key []byte) []byte {
	last := len(key) - 1
	if key[last] == 0 {
		return key[:last]
	}
	b := bytes.Repeat([]byte{0xff}, len(key)+MaxKeyBytes)
	copy(b, key)
	b[last]--
	return b[:min(len(b), MaxKeyBytes+1)]
}

// loadLocked reads all versions of it.key, reports whether the key exists, and loads its value.
func (it *Iterator) loadLocked() (entries int, found bool, err error) {
	c := it.it
	for ; c.Valid() && (entries == 0 || bytes.Equal(c.Key(), it.key)); c.Next() {
		// The newest version counts. It comes first, and in a reverse scan last.
		if entries == 0 || it.opt.Reverse {
			var stored []byte
			if stored, found = c.Value(); found && !it.opt.KeysOnly {
				it.stored = append(it.stored[:0], stored...)
			}
		}
		if entries++; entries < maxSteps {
			continue
		}
		if !it.opt.Reverse {
			c.Seek(append(bytes.Clone(it.key), 0))
			break
		}
		c.Seek(before(it.key))
		if it.stored, _, found, err = it.r.e.tree.Get(it.key, it.r.at.seq); err != nil {
			return entries, false, err
		}
		break
	}
	if err := c.Err(); err != nil {
		return entries, false, err
	}
	if found && !it.opt.KeysOnly {
		it.value, err = it.r.e.unseal(it.key, it.stored)
	}
	return entries, found, err
}

// idle returns a pointer to the reader's idle cursor for the scan's direction.
func (it *Iterator) idle() **tree.Cursor {
	if it.opt.Reverse {
		return &it.r.idle[1]
	}
	return &it.r.idle[0]
}

// parkLocked closes the cursor. Next opens a new one at the same position.
func (it *Iterator) parkLocked() {
	if it.it != nil {
		it.it.Close()
		it.it = nil
	}
	it.placed = false
	delete(it.r.iters, it)
}

// Key returns the current key, which is valid until the next call of Next. Key and Value may only be called after
// Next has returned true.
func (it *Iterator) Key() []byte { return it.key }

// KeyString returns the current key as a string. That of a cached key costs no allocation.
func (it *Iterator) KeyString() string {
	if it.spans != nil && it.spans.how == fromMemory {
		return it.spans.key
	}
	return string(it.key)
}

// Value returns the current value, which is valid until the next call of Next. It is nil with KeysOnly.
func (it *Iterator) Value() []byte { return it.value }

// Err returns the error that ended the scan, or nil at the end of the range.
func (it *Iterator) Err() error { return it.err }

// Close releases the iterator. It is idempotent.
func (it *Iterator) Close() {
	if it.spans != nil {
		it.spans.close()
	}
	it.r.mu.Lock()
	defer it.r.mu.Unlock()
	it.ended = true
	if idle := it.idle(); it.it != nil && *idle == nil && it.r.err == nil && it.err == nil {
		it.it, *idle = nil, it.it
	}
	it.parkLocked()
}
