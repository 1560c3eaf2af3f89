package tree

import (
	"bytes"
	"slices"

	sst "github.com/dgraph-io/badger/v2/table"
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
	ts     uint64
	scan   table.Scan
	merged y.Iterator
	key    []byte // of the entry, or nil; the merged iterator passes each question down through all its sources
}

// NewCursor returns a Cursor that reads at timestamp ts. Seek must be called first.
func (t *Tree) NewCursor(ts uint64, reverse bool) *Cursor {
	in := t.open.Load()
	c := &Cursor{ts: ts, scan: table.Scan{Reader: in.reader, Reverse: reverse, Failed: func(err error) { _ = t.failed(err) }}}
	var sources []y.Iterator // newest first: of two equal versions, the first one counts
	for _, m := range in.db.Memtables(nil) {
		sources = append(sources, m.NewUniIterator(reverse))
		m.DecrRef()
	}
	for i, l := range in.levels {
		tables := l.Pin(nil, allTables)
		if i > 0 && len(tables) > 0 {
			sources = append(sources, c.scan.Iterator(tables))
			continue
		}
		for n := range slices.Backward(tables) {
			sources = append(sources, c.scan.Iterator(tables[n:n+1]))
		}
	}
	c.merged = sst.NewMergeIterator(sources, reverse)
	return c
}

// Seek moves to the first key at or after key; in reverse, to the last key at or before it.
func (c *Cursor) Seek(key []byte) {
	ts := c.ts
	if c.scan.Reverse {
		ts = 0
	}
	c.merged.Seek(y.KeyWithTs(key, ts))
	c.skipHidden()
}

// Next moves to the next version or key.
func (c *Cursor) Next() {
	c.merged.Next()
	c.skipHidden()
}

func (c *Cursor) skipHidden() {
	for ; c.scan.Err == nil && c.merged.Valid(); c.merged.Next() {
		k := c.merged.Key()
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
	v := c.merged.Value()
	return v.Value, c.scan.Err == nil && v.Meta&badgerhook.DeletedBit == 0
}

// Err returns the error that has ended the cursor, or nil.
func (c *Cursor) Err() error { return c.scan.Err }

// Rest must be called when the cursor may stay unused for long. If all cursors together hold more than table.MaxHeldBytes,
// Rest frees this cursor's blocks. The cursor reads them again when it needs them.
func (c *Cursor) Rest() { c.scan.Rest() }

// Close releases the cursor's blocks, tables and memtables. It must be called once.
func (c *Cursor) Close() { _ = c.merged.Close() } // no source returns an error
