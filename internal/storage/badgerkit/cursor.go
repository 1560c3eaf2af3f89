package badgerkit

import (
	"bytes"
	"slices"

	"github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"
)

// ownPrefix begins the keys that Badger stores for itself.
const ownPrefix = "!badger!"

// maxHeldBytes is the size of the blocks that the resting cursors of a Tree may hold together.
const maxHeldBytes = 16 << 20

// Cursor iterates over all versions of keys up to a timestamp, including deletions. The versions of a key come newest
// first, and in reverse oldest first. A Cursor keeps the memtables and tables that existed when it was opened. It must
// not be used concurrently, and must be closed.
//
// The first error ends a Cursor. The caller must check Err before it draws any conclusion from Valid or Value.
type Cursor struct {
	tree    *Tree
	ts      uint64
	reverse bool
	merged  y.Iterator
	runs    []*run
	err     error
	// quiet is set if the caller, not the cursor, reports err to Tree.failed. A compaction does so after it has stopped
	// writing files.
	quiet bool
}

// NewCursor returns a Cursor that reads at timestamp ts. Seek must be called first.
func (t *Tree) NewCursor(ts uint64, reverse bool) *Cursor {
	in, c := t.open.Load(), &Cursor{tree: t, ts: ts, reverse: reverse}
	var sources []y.Iterator // newest first: of two equal versions, the first one counts
	for _, m := range in.memtables(nil) {
		sources = append(sources, m.NewUniIterator(reverse))
		m.DecrRef()
	}
	for i, l := range in.levels {
		tables := l.pin(nil, allTables)
		if i > 0 && len(tables) > 0 {
			c.runs = append(c.runs, &run{cursor: c, tables: tables})
			continue
		}
		for n := range slices.Backward(tables) {
			c.runs = append(c.runs, &run{cursor: c, tables: tables[n : n+1]})
		}
	}
	for _, r := range c.runs {
		sources = append(sources, r)
	}
	c.merged = table.NewMergeIterator(sources, reverse)
	return c
}

// Seek moves to the first key at or after key; in reverse, to the last key at or before it.
func (c *Cursor) Seek(key []byte) {
	ts := c.ts
	if c.reverse {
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
	for c.Valid() && (y.ParseTs(c.merged.Key()) > c.ts || bytes.HasPrefix(c.Key(), []byte(ownPrefix))) {
		c.merged.Next()
	}
}

// Valid reports whether the cursor is at an entry.
func (c *Cursor) Valid() bool { return c.err == nil && c.merged.Valid() }

// Key returns the key of the entry. It is valid until the cursor moves.
func (c *Cursor) Key() []byte { return y.ParseKey(c.merged.Key()) }

// Value returns the value of the entry, or false for a deletion. It is valid until the cursor moves or rests.
func (c *Cursor) Value() (value []byte, exists bool) {
	v := c.merged.Value()
	return v.Value, c.err == nil && v.Meta&deletedBit == 0
}

// Err returns the error that has ended the cursor, or nil.
func (c *Cursor) Err() error { return c.err }

// Rest must be called when the cursor may stay unused for long. If all cursors together hold more than maxHeldBytes,
// Rest frees this cursor's blocks. The cursor reads them again when it needs them.
func (c *Cursor) Rest() {
	if c.tree.held.Load() > maxHeldBytes {
		for _, r := range c.runs {
			r.drop()
		}
	}
}

// Close releases the cursor's blocks, tables and memtables. It must be called once.
func (c *Cursor) Close() { _ = c.merged.Close() } // no source returns an error

// run iterates over tables whose keys are in order: one table of level 0, or all tables of another level. It
// implements y.Iterator. It reads a block only when it needs more than the block's first key, which is in the index.
type run struct {
	cursor *Cursor
	tables []*table.Table

	// The position. table is the reader of tables[tableNo].
	valid                     bool
	tableNo, blockNo, entryNo int
	table                     liveTable
	key                       []byte

	block  block   // number blockNo, unless it is empty
	buf    *buffer // nil while no block is held
	held   int64   // the share of Tree.held
	streak int     // blocks entered in order since the last seek
}

// check ends the cursor at an error, and reports whether there is none.
func (r *run) check(err error) bool {
	if c := r.cursor; err != nil && c.err == nil {
		c.err = err
		if !c.quiet {
			_ = c.tree.failed(err)
		}
	}
	r.valid = r.cursor.err == nil
	return r.valid
}

// enterTable moves to table n, if there is one.
func (r *run) enterTable(n int) bool {
	if r.valid = n >= 0 && n < len(r.tables); !r.valid || r.table.table == r.tables[n] {
		return r.valid
	}
	var err error
	r.table, err = r.cursor.tree.open.Load().openLive(r.tables[n])
	r.tableNo, r.block = n, block{}
	if err != nil {
		r.table = liveTable{}
	}
	return r.check(err)
}

func (r *run) enterBlock(n int) {
	if n != r.blockNo {
		r.blockNo, r.block = n, block{}
	}
}

// load reads the current block, unless the run holds it.
func (r *run) load() bool {
	if r.block.count() > 0 {
		return true
	}
	if r.buf == nil {
		r.buf = newBuffer()
	}
	var err error
	r.block, err = r.table.block(r.blockNo, r.buf)
	r.hold()
	return r.check(err)
}

// hold updates the run's share of Tree.held.
func (r *run) hold() {
	size := r.table.page.bytes()
	if r.buf != nil {
		size += r.buf.held(r.block)
	}
	if size != r.held {
		r.cursor.tree.held.Add(size - r.held)
		r.held = size
	}
}

// drop releases the block. The position stays.
func (r *run) drop() {
	r.table.page = block{}
	if r.buf != nil {
		r.buf.release()
		r.buf, r.block = nil, block{}
	}
	r.hold()
}

// Seek moves to the first entry at or after at; in reverse, to the last one at or before it.
func (r *run) Seek(at []byte) {
	r.streak = 0
	if !r.enterTable(max(0, tableAfter(r.tables, y.ParseKey(at))-1)) {
		return
	}
	next, err := r.table.blockAfter(at)
	if !r.check(err) {
		return
	}
	if next == 0 { // the table begins after at
		r.enterBlock(0)
		if r.atFirstEntry() && r.cursor.reverse {
			r.Next()
		}
		return
	}
	r.enterBlock(next - 1)
	if !r.load() {
		return
	}
	n := r.block.search(&r.key, at)
	if r.cursor.reverse && (n == r.block.count() || !bytes.Equal(r.block.key(r.key, n), at)) {
		n--
	}
	r.moveTo(n)
}

// Rewind is not supported: a Cursor always seeks.
func (r *run) Rewind() { panic("a run cannot rewind") }

// Next moves to the next entry in the cursor's direction.
func (r *run) Next() {
	switch {
	case r.cursor.reverse && r.entryNo == 0:
		r.previousBlock()
	case !r.load():
	case r.cursor.reverse:
		r.moveTo(r.entryNo - 1)
	default:
		r.moveTo(r.entryNo + 1)
	}
}

// moveTo moves to entry n of the loaded block, or to the next block if n is past its end.
func (r *run) moveTo(n int) {
	if n < r.block.count() {
		r.entryNo, r.key = n, r.block.key(r.key, n)
		return
	}
	next := r.blockNo + 1
	if next == r.table.blocks {
		next = 0
		if !r.enterTable(r.tableNo + 1) {
			return
		}
	}
	r.enterBlock(next)
	if r.atFirstEntry() {
		r.readAhead()
	}
}

func (r *run) atFirstEntry() bool {
	place, err := r.table.place(r.blockNo)
	if err == nil {
		r.entryNo, r.key = 0, append(r.key[:0], place.Key...)
	}
	r.hold()
	return r.check(err)
}

// previousBlock moves to the last entry of the previous block.
func (r *run) previousBlock() {
	previous := r.blockNo - 1
	if previous < 0 {
		if !r.enterTable(r.tableNo - 1) {
			return
		}
		previous = r.table.blocks - 1
	}
	r.enterBlock(previous)
	r.readAhead()
	if r.load() {
		r.moveTo(r.block.count() - 1)
	}
}

// readAhead counts a block that was entered in order. Once the scan has turned out to be long, it lets the kernel read
// the next blocks.
func (r *run) readAhead() {
	if r.streak++; r.streak%aheadBlocks == aheadBlocks/2 {
		r.table.readAhead(r.blockNo, r.cursor.reverse)
	}
}

// Valid reports whether the run is at an entry.
func (r *run) Valid() bool { return r.valid }

// Key returns the key of the entry, with its timestamp.
func (r *run) Key() []byte { return r.key }

// Value returns the value of the entry, or the zero value after an error.
func (r *run) Value() y.ValueStruct {
	if !r.load() {
		return y.ValueStruct{}
	}
	return r.block.value(r.entryNo)
}

// Close releases the block and the tables.
func (r *run) Close() error {
	r.drop()
	unpin(r.tables)
	return nil
}
