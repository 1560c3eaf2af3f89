package table

import (
	"encoding/binary"
	"sort"
	"sync"

	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/dbdir"
)

// block is a copy of a table's block that has been compared with its checksum. Later changes of the file don't reach it.
//
// An entry consists of the length of the prefix that its key shares with the block's first key, the length of the rest
// of the key, that rest, and the value. Badger writes these lengths and the offsets in the machine's byte order.
type block struct {
	entries []byte
	offsets []byte // of each entry, four bytes each
}

const entryHeaderBytes = 4

// parseBlock returns the block in b, or false if b does not match its checksum.
func parseBlock(b []byte) (block, bool) {
	end := len(b) - 4
	if end < 0 {
		return block{}, false
	}
	n := int64(y.BytesToU32(b[end:]))
	if n > maxChecksumBytes || n+4 > int64(end) || !matches(b[:end-int(n)], b[end-int(n):end]) {
		return block{}, false
	}
	end -= int(n) + 4
	size := 4 * int64(y.BytesToU32(b[end:]))
	if size == 0 || size > int64(end) {
		return block{}, false
	}
	return block{entries: b[:end-int(size)], offsets: b[end-int(size) : end]}, true
}

func (b block) count() int { return len(b.offsets) / 4 }

// split returns the parts of entry i.
func (b block) split(i int) (shared int, rest, value []byte) {
	e := b.entries
	if i+1 < b.count() {
		e = e[:binary.NativeEndian.Uint32(b.offsets[4*i+4:])]
	}
	e = e[binary.NativeEndian.Uint32(b.offsets[4*i:]):]
	end := entryHeaderBytes + int(binary.NativeEndian.Uint16(e[2:]))
	return int(binary.NativeEndian.Uint16(e)), e[entryHeaderBytes:end], e[end:]
}

// key returns the key of entry i, with its timestamp. It overwrites buf.
func (b block) key(buf []byte, i int) []byte {
	shared, rest, _ := b.split(i)
	return append(append(buf[:0], b.entries[entryHeaderBytes:entryHeaderBytes+shared]...), rest...)
}

// value returns the value of entry i. It refers to the block.
func (b block) value(i int) (v y.ValueStruct) {
	_, _, encoded := b.split(i)
	v.Decode(encoded)
	return v
}

// search returns the first entry whose key is at or after key, or count. It overwrites *buf.
func (b block) search(buf *[]byte, key []byte) int {
	return sort.Search(b.count(), func(i int) bool {
		*buf = b.key(*buf, i)
		return y.CompareKeys(*buf, key) >= 0
	})
}

// buffer is memory for one key and one block, as it is stored and after decompression.
type buffer struct{ stored, plain, key []byte }

var buffers sync.Pool

func newBuffer() *buffer {
	if b, ok := buffers.Get().(*buffer); ok {
		return b
	}
	return new(buffer)
}

func (b *buffer) release() { buffers.Put(b) }

// held returns the memory that a reader holds with b and the block of, which it has read with b. A block from the cache
// counts too, because the reader may keep it after the cache has evicted it.
func (b *buffer) held(of block) int64 {
	return max(int64(cap(b.stored)+cap(b.plain)), int64(cap(of.entries)))
}

// take returns size bytes of *space, which it replaces if it is too small.
func take(space *[]byte, size int) []byte {
	if cap(*space) < size {
		*space = make([]byte, (size+dbdir.BlockBytes-1)/dbdir.BlockBytes*dbdir.BlockBytes)
	}
	return (*space)[:size]
}
