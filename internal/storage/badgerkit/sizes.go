package badgerkit

// DataBytes returns the size of all keys and values in the tables, before compression. Badger's own estimate of a compressed
// table is the size of its file. If an index can't be read, the Tree fails and that table counts as empty.
func (t *Tree) DataBytes() (total int64) {
	in := t.open.Load()
	pinned := in.pinAll()
	defer unpin(pinned)
	counted := make(map[uint64]bool, len(pinned)) // a table that is being moved is on two levels
	for _, tb := range pinned {
		if live, err := in.openLive(tb); err != nil {
			_ = t.failed(err)
		} else if !counted[tb.ID()] {
			counted[tb.ID()], total = true, total+int64(live.dataBytes)
		}
	}
	return total
}
