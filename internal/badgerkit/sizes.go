package badgerkit

import "github.com/dgraph-io/badger/v2/options"

// DataBytes returns the size of all keys and values in the tables, before compression. Badger's own estimate of a compressed
// table is the size of its file. If an index can't be read, the Tree fails and that table counts as empty.
func (t *Tree) DataBytes() (total int64) {
	in := t.open.Load()
	in.sizing.Lock()
	defer in.sizing.Unlock()
	pinned := in.pinAll()
	defer unpin(pinned)
	sizes := make(map[uint64]uint64, len(in.dataBytes))
	for _, tb := range pinned {
		size, known := in.dataBytes[tb.ID()]
		if tb.CompressionType() == options.None {
			size = tb.EstimatedSize()
		} else if !known {
			file := fileOf(tb)
			index, err := file.indexOf(tableFD(tb))
			if err != nil {
				_ = t.failed(err)
			}
			size = index.GetEstimatedSize()
		}
		sizes[tb.ID()] = size
	}
	in.dataBytes = sizes
	for _, size := range sizes { // a table that is being moved is on two levels
		total += int64(size)
	}
	return total
}
