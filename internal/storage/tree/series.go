package tree

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/dgraph-io/badger/v2/skl"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/table"
)

// A series consists of the keys that begin with Tree.SeriesSpace and have the same second byte. Its tail consists of
// the keys of a memtable that come after all its keys in tables. No table has a version of those, so a flush may put
// them on any level. It puts them on deepLevel, from where they move down without a rewrite.
//
// The flush holds no level. A compaction that runs meanwhile can't write a table that overlaps a tail: its keys of the
// series come before the tail, and it ends a table where the series ends.

// tailShare is the least part of a full table that a tail must fill. Smaller ones would make too many files.
const tailShare = 4

// region returns the first two bytes of a key in a series. All keys before the series have one lower number, and all
// keys after them one higher number. A table below level 0 ends where the region changes.
func (t *Tree) region(key []byte) int {
	first := int(t.SeriesSpace) << 8
	switch {
	case t.SeriesSpace == 0, len(key) == 0, key[0] < t.SeriesSpace, len(key) == 1 && key[0] == t.SeriesSpace:
		return first - 1
	case key[0] > t.SeriesSpace:
		return first + 1<<8
	}
	return first + int(key[1])
}

// tails returns the tails of a memtable that are worth a table, in order.
func (t *Tree) tails(in *opened, memtable *skl.Skiplist) (tails []span, err error) {
	if t.SeriesSpace == 0 {
		return nil, nil
	}
	it := memtable.NewUniIterator(false)
	defer it.Close()
	for it.Seek(newestOf([]byte{t.SeriesSpace, 0})); it.Valid() && it.Key()[0] == t.SeriesSpace; {
		tail := seriesOf(it.Key())
		last, err := in.lastKeyBefore(tail.to)
		if err != nil {
			return nil, err
		}
		if bytes.Compare(last, tail.from) >= 0 {
			tail.from = append(last, 0)
		}
		if valueBytes(tail.of(it)) >= in.options.MaxTableSize/tailShare && in.hasGap(tail) {
			tails = append(tails, tail)
		}
	}
	return tails, nil
}

// seriesOf returns the series to which key belongs.
func seriesOf(key []byte) span {
	end := binary.BigEndian.AppendUint16(nil, binary.BigEndian.Uint16(key)+1)
	return span{slices.Clone(key[:2]), bytes.TrimSuffix(end, []byte{0})}
}

// valueBytes moves it to its end.
func valueBytes(it y.Iterator) (size int64) {
	for ; it.Valid(); it.Next() {
		size += int64(len(it.Value().Value))
	}
	return size
}

// lastKeyBefore returns the highest key below end of which a table has any version, or nil.
func (in *opened) lastKeyBefore(end []byte) (last []byte, _ error) {
	scan := &table.Scan{Reader: in.reader, Reverse: true}
	for _, it := range in.runs(scan) {
		it.Seek(newestOf(end))
		if it.Valid() && bytes.Compare(y.ParseKey(it.Key()), last) > 0 {
			last = slices.Clone(y.ParseKey(it.Key()))
		}
		_ = it.Close() // it returns no error
	}
	return last, scan.Err
}

// hasGap reports whether no table of deepLevel spans the tail. One can, if Load or an older version has written it.
func (in *opened) hasGap(tail span) bool {
	tables := in.levels[deepLevel].List()
	before := table.After(tables, tail.from)
	return before == 0 || bytes.Compare(y.ParseKey(tables[before-1].Biggest()), tail.from) < 0
}
