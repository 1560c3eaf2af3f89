package table

import (
	"testing"

	"github.com/settkv/sett/internal/storage/dbdir"
)

func TestCacheKeepsBlocksThatAreReadAgain(t *testing.T) {
	const limit = 8 * dbdir.BlockBytes
	c, buf := newBlockCache(limit, 0), make([]byte, dbdir.BlockBytes)
	read := func(name uint64) (cached bool) {
		b, cached := c.get(name)
		if !cached {
			buf[0] = byte(name) // all misses share the buffer
			c.offer(name, block{entries: buf[:dbdir.BlockBytes-4], offsets: buf[dbdir.BlockBytes-4:]})
		} else if b.entries[0] != byte(name) {
			t.Fatalf("block %d has the content of %d", name, b.entries[0])
		}
		return cached
	}
	if first, second := read(1), read(1); first || second || !read(1) {
		t.Error("a block must enter at its second miss")
	}
	for name := uint64(2); name < 100; name++ {
		read(name)
	}
	if !read(1) || len(c.blocks) != 1 {
		t.Errorf("after a scan the cache has %d blocks, want only the first", len(c.blocks))
	}
	for name := uint64(100); name < 200; name++ {
		if read(name); read(name) || !read(name) || c.bytes > limit {
			t.Fatalf("block %d did not enter, or the cache has %d bytes", name, c.bytes)
		}
	}
	if read(1) {
		t.Error("the oldest block has stayed")
	}
}

func TestBlocksMakeWayForBorrowedMemory(t *testing.T) {
	const size = dbdir.BlockBytes
	r := NewReader(8*size, 0, 0)
	for _, step := range []struct{ borrowed, kept, refilled int }{{0, 0, 8}, {5, 3, 3}, {4, 0, 0}, {-9, 0, 8}} {
		r.BorrowCache(int64(step.borrowed) * size)
		kept := len(r.cache.blocks)
		for i := range uint64(40) {
			r.cache.offer(1+i/2, block{entries: make([]byte, size)})
		}
		if kept != step.kept || len(r.cache.blocks) != step.refilled {
			t.Errorf("%+v: the cache kept %d blocks, and then had %d", step, kept, len(r.cache.blocks))
		}
	}
}

func TestBlocksStayWithinTheirOwnBound(t *testing.T) {
	const size = dbdir.BlockBytes
	r := NewReader(8*size, 4*size, 0)
	for _, step := range []struct{ borrowed, blocks int }{{0, 4}, {4, 4}, {1, 3}, {-5, 4}} {
		r.BorrowCache(int64(step.borrowed) * size)
		for i := range uint64(40) {
			r.cache.offer(1+i/2, block{entries: make([]byte, size)})
		}
		if len(r.cache.blocks) != step.blocks {
			t.Errorf("%+v: the cache has %d blocks", step, len(r.cache.blocks))
		}
	}
}
