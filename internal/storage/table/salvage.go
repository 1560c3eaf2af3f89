package table

import (
	"errors"
	"maps"
	"slices"

	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/dbdir"
)

// Salvage calls visit with each entry of the intact blocks of an uncompressed table, and skipped for each other block.
// It needs no manifest, because it tries all keys. The arguments of visit are valid only during the call.
func Salvage(path string, keys map[uint64]*pb.DataKey, visit func([]byte, y.ValueStruct), skipped func()) error {
	for _, key := range append(slices.Collect(maps.Values(keys)), nil) {
		t := &File{Path: path, key: key}
		index, err := t.index()
		if err == nil {
			return t.salvage(index.Offsets, visit, skipped)
		}
		if !errors.Is(err, dbdir.ErrCorrupt) {
			return err
		}
	}
	return nil
}

func (t *File) salvage(places []*pb.BlockOffset, visit func([]byte, y.ValueStruct), skipped func()) error {
	f, err := t.open()
	if err != nil {
		return err
	}
	defer f.Close()
	buf := newBuffer()
	defer buf.release()
	for _, place := range places {
		b, err := t.readBlock(f, place, buf)
		if errors.Is(err, dbdir.ErrCorrupt) || dbdir.Unreadable(err) {
			skipped()
		} else if err != nil {
			return err
		}
		for i := range b.count() {
			buf.key = b.key(buf.key, i)
			visit(buf.key, b.value(i))
		}
	}
	return nil
}
