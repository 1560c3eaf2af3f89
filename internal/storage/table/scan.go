package table

import (
	"bytes"

	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"
)

// Scan holds what the iterators of one pass over many tables share. It must not be used concurrently.
type Scan struct {
	Reader  *Reader
	Reverse bool
	// Failed, if not nil, is called with the first error.
	Failed func(error)
	// Err is the first error of an iterator. It ends all of them, so check it before you trust their results.
	Err error

	runs []*run
}

// Iterator returns an iterator over pinned tables whose keys are in order. Its Close unpins them.
func (s *Scan) Iterator(tables []*sst.Table) y.Iterator {
	r := &run{scan: s, tables: tables}
	s.runs = append(s.runs, r)
	return r
}

// Rest frees the blocks of the iterators if the users of the Reader hold more than MaxHeldBytes together. The iterators
// read them again when they need them.
func (s *Scan) Rest() {
	if s.Reader.Held.Load() > MaxHeldBytes {
		for _, r := range s.runs {
			r.drop()
		}
	}
}

// run iterates over tables whose keys are in order: one table of level 0, or all tables of another level. It
// implements y.Iterator. It reads a block only when it needs more than the block's first key, which is in the index.
type run struct {
	scan   *Scan
	tables []*sst.Table

	// The position. table is the reader of tables[tableNo].
	valid                     bool
	tableNo, blockNo, entryNo int
	table                     liveTable
	key                       []byte

	block  block   // number blockNo, unless it is empty
	buf    *buffer // nil while no block is held
	held   int64   // the share of Reader.Held
	streak int     // blocks entered in order since the last seek
}

// check ends the scan at an error, and reports whether there is none.
func (r *run) check(err error) bool {
	if s := r.scan; err != nil && s.Err == nil {
		s.Err = err
		if s.Failed != nil {
			s.Failed(err)
		}
	}
	r.valid = r.scan.Err == nil
	return r.valid
}

// enterTable moves to table n, if there is one.
func (r *run) enterTable(n int) bool {
	if r.valid = n >= 0 && n < len(r.tables); !r.valid || r.table.table == r.tables[n] {
		return r.valid
	}
	var err error
	r.table, err = r.scan.Reader.openLive(r.tables[n])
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

// hold updates the run's share of Reader.Held.
func (r *run) hold() {
	size := r.table.page.bytes()
	if r.buf != nil {
		size += r.buf.held(r.block)
	}
	if size != r.held {
		r.scan.Reader.Held.Add(size - r.held)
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
	if !r.enterTable(max(0, After(r.tables, y.ParseKey(at))-1)) {
		return
	}
	next, err := r.table.blockAfter(at)
	if !r.check(err) {
		return
	}
	if next == 0 { // the table begins after at
		r.enterBlock(0)
		if r.atFirstEntry() && r.scan.Reverse {
			r.Next()
		}
		return
	}
	r.enterBlock(next - 1)
	if !r.load() {
		return
	}
	n := r.block.search(&r.key, at)
	if r.scan.Reverse && (n == r.block.count() || !bytes.Equal(r.block.key(r.key, n), at)) {
		n--
	}
	r.moveTo(n)
}

// Rewind is not supported: a scan always seeks.
func (r *run) Rewind() { panic("a run cannot rewind") }

// Next moves to the next entry in the direction of the scan.
func (r *run) Next() {
	switch {
	case r.scan.Reverse && r.entryNo == 0:
		r.previousBlock()
	case !r.load():
	case r.scan.Reverse:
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
		r.table.readAhead(r.blockNo, r.scan.Reverse)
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
	Unpin(r.tables)
	return nil
}
