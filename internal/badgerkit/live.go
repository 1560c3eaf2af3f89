package badgerkit

import (
	"bytes"
	"math"
	"os"
	"sort"
	"sync/atomic"

	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"
	"github.com/dgraph-io/ristretto/z"
)

// liveTable reads a pinned table of an open database, through Badger's file descriptor.
type liveTable struct {
	tableFile
	table  *table.Table
	file   *os.File
	blocks []*pb.BlockOffset
	filter *z.Bloom // nil if Badger keeps the filter in memory

	advised *atomic.Uint64 // its place in internals.advised
	cache   *blockCache
}

// cachedIndex is a verified index in Badger's index cache.
type cachedIndex struct {
	blocks []*pb.BlockOffset
	filter *z.Bloom
}

// indexPart takes the place of a block's number in the cache key of an index.
const indexPart = math.MaxUint32

// cacheKey returns the key of a verified part of the table in a cache. Badger's own entries in the index cache have other keys.
// They are of no use here, because Badger does not verify them.
func (t *liveTable) cacheKey(part uint32) uint64 { return t.table.ID()<<32 | uint64(part) }

// fileOf describes the file of an open table.
func fileOf(t *table.Table) tableFile {
	return tableFile{path: t.Filename(), compression: t.CompressionType(), key: tableOptions(t).DataKey}
}

// openLive returns the reader of a pinned table. Without an index cache it uses the index and the bloom filter that
// Badger has verified when it opened the table.
func (in *internals) openLive(of *table.Table) (liveTable, error) {
	opt, file := tableOptions(of), tableFD(of)
	t := liveTable{
		tableFile: fileOf(of),
		table:     of, file: file, blocks: tableBlocks(of), advised: &in.advised[of.ID()%uint64(len(in.advised))], cache: in.cache,
	}
	if opt.IndexCache == nil {
		return t, nil
	}
	cached, _ := opt.IndexCache.Get(t.cacheKey(indexPart))
	index, ok := cached.(cachedIndex)
	if !ok {
		stored, err := t.indexOf(file)
		if err != nil {
			return t, err
		}
		index.blocks = stored.Offsets
		if index.filter, err = z.JSONUnmarshal(stored.BloomFilter); err != nil {
			return t, t.corrupt("its bloom filter cannot be read")
		}
		opt.IndexCache.Set(t.cacheKey(indexPart), index, int64(stored.Size()+indexEntryBytes*len(index.blocks)))
	}
	t.blocks, t.filter = index.blocks, index.filter
	return t, nil
}

// lacks reports whether the bloom filter rules out the key with the given hash.
func (t *liveTable) lacks(hash uint64) bool {
	if t.filter != nil {
		return !t.filter.Has(hash)
	}
	return t.table.DoesNotHave(hash)
}

// block returns block i. It may refer to buf.
func (t *liveTable) block(i int, buf *buffer) (block, error) {
	name := t.cacheKey(uint32(i))
	if b, found := t.cache.get(name); found {
		return b, nil
	}
	if id := t.table.ID(); t.advised.Load() != id {
		adviseRandom(t.file)
		t.advised.Store(id)
	}
	b, err := t.readBlock(t.file, t.blocks[i], buf)
	if err == nil {
		t.cache.offer(name, b)
	}
	return b, err
}

// get returns the first version of a key at or after at, which is the key with a timestamp. It may refer to buf or recent.
func (t *liveTable) get(at []byte, buf *buffer, recent *Recent) (v y.ValueStruct, found bool, err error) {
	next := blockAfter(t.blocks, at)
	for i := max(0, next-1); i < next || i == next && i < len(t.blocks) && y.SameKey(t.blocks[i].Key, at); i++ {
		b, err := recent.block(t, i, buf)
		if err != nil {
			return v, false, err
		}
		if n := b.search(&buf.key, at); n < b.count() {
			buf.key = b.key(buf.key, n)
			v = b.value(n)
			v.Version = y.ParseTs(buf.key)
			return v, y.SameKey(buf.key, at), nil
		}
	}
	return v, false, nil
}

// blockAfter returns the number of the first block that begins after at, which is a key with a timestamp.
func blockAfter(blocks []*pb.BlockOffset, at []byte) int {
	return sort.Search(len(blocks), func(i int) bool { return y.CompareKeys(blocks[i].Key, at) > 0 })
}

// blocksOf returns the blocks that Badger reads for the keys from first to last, both inclusive. For more than one key
// they include the following block, because an iterator reads until it sees a later key.
func blocksOf(blocks []*pb.BlockOffset, first, last []byte) []*pb.BlockOffset {
	from, to := blockAfter(blocks, y.KeyWithTs(first, math.MaxUint64)), blockAfter(blocks, y.KeyWithTs(last, 0))
	if !bytes.Equal(first, last) {
		to = min(to+1, len(blocks))
	}
	return blocks[max(0, from-1):to]
}
