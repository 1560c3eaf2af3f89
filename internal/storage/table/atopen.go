package table

import (
	"bytes"
	"math"
	"slices"

	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/storage/badgerhook"
)

// Verify verifies the index and, with whole, all blocks. Otherwise it verifies the first and the last
// block, and those with Badger's own keys.
func (t *File) Verify(whole bool) error {
	index, err := t.index()
	if err != nil {
		return err
	}
	if whole {
		return t.check(index.Offsets...)
	}
	return t.check(blocksOfOpen(index.Offsets)...)
}

// blocksOfOpen returns the blocks of a table that Badger reads when it opens the database, in order.
func blocksOfOpen(blocks []*pb.BlockOffset) []*pb.BlockOffset {
	own := blocksOf(blocks, []byte(badgerhook.OwnPrefix), []byte(badgerhook.OwnPrefix+"\xff"))
	return slices.Compact(slices.Concat(blocks[:1], own, blocks[len(blocks)-1:]))
}

// SpansOfOpen returns the parts of the table that an open of its database reads: some blocks, and the index at its end.
func (t *File) SpansOfOpen() (spans []files.Span, err error) {
	index, err := t.index()
	if err != nil {
		return nil, err
	}
	for _, b := range blocksOfOpen(index.Offsets) {
		spans = append(spans, files.Span{Offset: int64(b.Offset), Bytes: int64(b.Len)})
	}
	spans[len(spans)-1].Bytes = math.MaxInt64
	return spans, nil
}

// Head returns the newest value of badgerhook.HeadKey in the table. Its version is 0 if there is none.
func (t *File) Head() (head badgerhook.ValuePointer, version uint64, err error) {
	f, err := t.open()
	if err != nil {
		return head, 0, err
	}
	defer f.Close()
	index, err := t.index()
	if err != nil {
		return head, 0, err
	}
	buf, key := newBuffer(), []byte(badgerhook.HeadKey)
	defer buf.release()
	for _, place := range blocksOf(index.Offsets, key, key) {
		b, err := t.readBlock(f, place, buf)
		if err != nil {
			return head, 0, err
		}
		if i := b.search(&buf.key, y.KeyWithTs(key, math.MaxUint64)); i < b.count() {
			if at := b.key(nil, i); bytes.Equal(y.ParseKey(at), key) {
				head, err = badgerhook.DecodePointer(b.value(i).Value)
				return head, y.ParseTs(at), err
			}
		}
	}
	return head, 0, nil
}
