package badgerkit

import (
	"bytes"
	"testing"
)

func TestCacheKeepsBlocksThatAreReadAgain(t *testing.T) {
	const limit = 8 * blockBytes
	c, buf := newBlockCache(limit), make([]byte, blockBytes)
	read := func(name uint64) (cached bool) {
		b, cached := c.get(name)
		if !cached {
			buf[0] = byte(name) // all misses share the buffer
			c.offer(name, block{entries: buf[:blockBytes-4], offsets: buf[blockBytes-4:]})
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

// TestCachedBlockOutlivesItsFile: the cache has only verified copies.
func TestCachedBlockOutlivesItsFile(t *testing.T) {
	dir := oneTable(t)
	db, _, _ := openVerified(t, deepOptions(dir).WithNumCompactors(0))
	tree := &Tree{CacheBytes: 16 << 20}
	tree.Attach(db)
	for i := range 1000 {
		if err := readKey(tree, i/2); err != nil {
			t.Fatal(err)
		}
	}
	flipBlock(t, dir)
	for i := range 500 {
		if got, _, _, err := tree.Get(key(i), 1<<62); err != nil || !bytes.Equal(got, value(i)) {
			t.Fatalf("key %d: %v", i, err)
		}
	}
}
