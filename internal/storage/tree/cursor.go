package tree

import (
	"bytes"
	"slices"

	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/table"
)

// Cursor iterates over all versions of keys up to a timestamp, including deletions. The versions of a key come newest
// first, and in reverse oldest first. A Cursor keeps the memtables and tables that existed when it was opened. It must
// not be used concurrently, and must be closed.
//
// The first error ends a Cursor. The caller must check Err before it draws any conclusion from Valid or Value.
type Cursor struct {
	ts      uint64
	scan    table.Scan
	sources []source // newest first
	// queue has the sources that are at an entry, in the reverse order of the scan. No two are at the same version of a key.
	queue []*source
	key   []byte // of the entry, or nil
}

// source is a memtable, a table of level 0, or another level.
type source struct {
	y.Iterator
	age int    // its index in Cursor.sources
	key []byte // of its entry, with the timestamp
}

// NewCursor returns a Cursor that reads at timestamp ts. Seek must be called first.
func (t *Tree) NewCursor(ts uint64, reverse bool) *Cursor {
	in := t.open.Load()
	c := &Cursor{ts: ts, scan: table.Scan{Reader: in.reader, Reverse: reverse, Failed: func(err error) { _ = t.failed(err) }}}
	add := func(it y.Iterator) { c.sources = append(c.sources, source{Iterator: it, age: len(c.sources)}) }
	for _, m := range in.db.Memtables(nil) {
		add(m.NewUniIterator(reverse))
		m.DecrRef()
	}
	for _, it := range in.runs(&c.scan) {
		add(it)
	}
	c.queue = make([]*source, 0, len(c.sources))
	return c
}

// runs returns an iterator for each table of level 0 and for each other level, newest first. Each must be closed.
func (in *opened) runs(scan *table.Scan) []y.Iterator {
	runs := make([]y.Iterator, 0, len(in.levels))
	for i, l := range in.levels {
		tables := l.Pin(nil, allTables)
		if i > 0 && len(tables) > 0 {
			runs = append(runs, scan.Iterator(tables))
			continue
		}
		for n := range slices.Backward(tables) {
			runs = append(runs, scan.Iterator(tables[n:n+1]))
		}
	}
	return runs
}

// order compares two keys with timestamps in the order of the scan.
func (c *Cursor) order(a, b []byte) int {
	if c.scan.Reverse {
		a, b = b, a
	}
	return y.CompareKeys(a, b)
}

// enqueue adds s to the queue, unless it has ended. Of two sources with the same version of a key, the older one moves on.
func (c *Cursor) enqueue(s *source) {
	for s.Valid() && c.scan.Err == nil {
		s.key = s.Key()
		at, order := len(c.queue), 1
		for ; at > 0; at-- {
			if order = c.order(s.key, c.queue[at-1].key); order <= 0 {
				break
			}
		}
		if order != 0 {
			c.queue = slices.Insert(c.queue, at, s)
			return
		}
		if other := &c.queue[at-1]; s.age < (*other).age {
			s, *other = *other, s
		}
		s.Next()
	}
}

// current returns the source of the cursor's entry.
func (c *Cursor) current() *source { return c.queue[len(c.queue)-1] }

func (c *Cursor) dequeue() *source {
	s := c.current()
	c.queue = c.queue[:len(c.queue)-1]
	return s
}

// Seek moves to the first key at or after key; in reverse, to the last key at or before it.
func (c *Cursor) Seek(key []byte) {
	ts := c.ts
	if c.scan.Reverse {
		ts = 0
	}
	at := y.KeyWithTs(key, ts)
	behind := func() bool { return len(c.queue) > 0 && c.order(c.current().key, at) < 0 }
	if !behind() {
		c.queue = c.queue[:0]
		for i := range c.sources {
			c.sources[i].Seek(at)
			c.enqueue(&c.sources[i])
		}
	}
	for behind() { // the other sources are in place already
		s := c.dequeue()
		s.Seek(at)
		c.enqueue(s)
	}
	c.skipHidden()
}

// Next moves to the next version or key. The cursor must be at an entry.
func (c *Cursor) Next() {
	c.advance()
	c.skipHidden()
}

func (c *Cursor) advance() {
	s := c.dequeue()
	s.Next()
	c.enqueue(s)
}

func (c *Cursor) skipHidden() {
	for ; c.scan.Err == nil && len(c.queue) > 0; c.advance() {
		k := c.current().key
		if c.key = y.ParseKey(k); y.ParseTs(k) <= c.ts && !bytes.HasPrefix(c.key, []byte(badgerhook.OwnPrefix)) {
			return
		}
	}
	c.key = nil
}

// Valid reports whether the cursor is at an entry.
func (c *Cursor) Valid() bool { return c.scan.Err == nil && c.key != nil }

// Key returns the key of the entry. It is valid until the cursor moves.
func (c *Cursor) Key() []byte { return c.key }

// Value returns the value of the entry, or false for a deletion. It is valid until the cursor moves or rests.
func (c *Cursor) Value() (value []byte, exists bool) {
	v := c.current().Value()
	return v.Value, c.scan.Err == nil && v.Meta&badgerhook.DeletedBit == 0
}

// Err returns the error that has ended the cursor, or nil.
func (c *Cursor) Err() error { return c.scan.Err }

// Rest must be called when the cursor may stay unused for long. If all cursors together hold more than table.MaxHeldBytes,
// Rest frees this cursor's blocks. The cursor reads them again when it needs them.
func (c *Cursor) Rest() { c.scan.Rest() }

// Close releases the cursor's blocks, tables and memtables. It must be called once.
func (c *Cursor) Close() {
	for _, s := range c.sources {
		_ = s.Close() // no source returns an error
	}
}
