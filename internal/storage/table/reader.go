package table

import (
	"bytes"
	"math"
	"os"
	"runtime"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v2/pb"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"
	"github.com/dgraph-io/ristretto/z"
	farm "github.com/dgryski/go-farm"

	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// MaxHeldBytes is the size of the blocks that the resting users of a Reader may hold together.
const MaxHeldBytes = 16 << 20

// Reader reads the tables of one open database, and keeps what those reads share: the outlines of the indexes, bloom
// filters, and blocks that are read often. The caller must have pinned each table that it passes. A Reader is safe for
// concurrent use.
type Reader struct {
	// Held is the size of the blocks that each Scan and each Recent holds.
	Held atomic.Int64

	cache          *blockCache
	outlines       *outlines // allocated apart, so that the cleanup of a table keeps nothing else alive
	maxFilterBytes int64
}

// NewReader returns a Reader with a cache of about cacheBytes, which may be 0. blockBytes bounds the part of it that
// blocks take, and filterBytes the memory of the bloom filters. For both, 0 is no bound.
func NewReader(cacheBytes, blockBytes, filterBytes int64) *Reader {
	cache := newBlockCache(cacheBytes, blockBytes)
	return &Reader{cache: cache, outlines: &outlines{byID: map[uint64]*outline{}}, maxFilterBytes: filterBytes}
}

// DataBytes returns the size of all keys and values in t, before compression.
func (r *Reader) DataBytes(t *sst.Table) (uint64, error) {
	live, err := r.openLive(t)
	if err != nil {
		return 0, err
	}
	return live.dataBytes, nil
}

// Search looks for one key in several tables. It must be closed, and must not be used concurrently.
type Search struct {
	reader *Reader
	at     []byte
	hash   uint64
	buf    *buffer
	recent *Recent
}

// Search begins a search for the first version at or after at, which is a key with a timestamp. recent may be nil.
func (r *Reader) Search(at []byte, recent *Recent) Search {
	if recent != nil {
		recent.reader = r
	}
	return Search{reader: r, at: at, hash: farm.Fingerprint64(y.ParseKey(at)), buf: newBuffer(), recent: recent}
}

// In searches t. The value is valid until the next call of In or Close. A table in which many searches fail gets a bloom
// filter; with bounded, only while the Reader's limit on filters allows it.
func (s *Search) In(t *sst.Table, bounded bool) (v y.ValueStruct, found bool, err error) {
	live, err := s.reader.openLive(t)
	if err != nil || live.lacks(s.hash) {
		return v, false, err
	}
	v, found, err = live.get(s.at, s.buf, s.recent)
	if !found && err == nil {
		err = live.missed(bounded)
	}
	return v, found, err
}

// Prefetch lets the kernel begin to read the blocks of t that In may read. It leaves all errors to In.
func (s *Search) Prefetch(t *sst.Table) {
	live, err := s.reader.openLive(t)
	if err != nil || live.lacks(s.hash) {
		return
	}
	next, err := live.blockAfter(s.at)
	if err != nil {
		return
	}
	var end, size int64
	for i := max(0, next-1); i <= min(next, live.blocks-1); i++ {
		if place, err := live.place(i); err == nil && (i < next || y.SameKey(place.Key, s.at)) {
			end = int64(place.Offset) + int64(place.Len)
			size += int64(place.Len)
		}
	}
	if size > 0 {
		dbdir.AdviseWillNeed(live.file, end-size, size)
	}
}

// Close frees the memory of the search.
func (s *Search) Close() { s.buf.release() }

// Unpin gives up one reference to each table.
func Unpin(tables []*sst.Table) {
	for _, t := range tables {
		_ = t.DecrRef() // fails only if a replaced table can't be deleted, which the next open does then
	}
}

// After returns the number of the first table that begins after key. It does not use the last keys of the tables,
// because Badger takes them from a block that it does not verify.
func After(tables []*sst.Table, key []byte) int {
	return sort.Search(len(tables), func(i int) bool { return bytes.Compare(y.ParseKey(tables[i].Smallest()), key) > 0 })
}

// VerifyKeys verifies the blocks that Badger reads for the keys from first to last.
func VerifyKeys(tables []*sst.Table, first, last []byte) error {
	for _, t := range tables {
		blocks := badgerhook.TableBlocks(t)
		var read []*pb.BlockOffset
		if !bytes.Equal(first, last) {
			read = blocksOf(blocks, first, last)
		} else {
			for _, key := range [][]byte{first, append([]byte(badgerhook.MovePrefix), first...)} {
				if !t.DoesNotHave(farm.Fingerprint64(key)) {
					read = append(read, blocksOf(blocks, key, key)...)
				}
			}
		}
		file := fileOf(t)
		if len(read) > 0 {
			if err := file.verify(badgerhook.TableFile(t), read); err != nil {
				return err
			}
		}
	}
	return nil
}

// liveTable reads a pinned table of an open database, through Badger's file descriptor. It must not be used concurrently.
type liveTable struct {
	File
	*outline
	table  *sst.Table
	file   *os.File
	reader *Reader

	page   block // number pageNo, unless it is empty
	pageNo int
}

// outlines has the outlines of the tables that have been read. Each stays until Badger's table is garbage.
type outlines struct {
	mu   sync.RWMutex
	byID map[uint64]*outline
	// filterBytes is the memory of their bloom filters.
	filterBytes atomic.Int64
}

// pagePart is added to the number of a page in its cacheKey.
const pagePart = 1 << 31

// cacheKey returns the key of a block or a page of the table in the cache.
func (t *liveTable) cacheKey(part uint32) uint64 { return t.table.ID()<<32 | uint64(part) }

// fileOf describes the file of an open table.
func fileOf(t *sst.Table) File {
	return File{Path: t.Filename(), compression: t.CompressionType(), key: badgerhook.TableKey(t)}
}

// openLive returns the reader of a pinned table. The first call for a table reads its index.
func (r *Reader) openLive(of *sst.Table) (t liveTable, err error) {
	t = liveTable{File: fileOf(of), table: of, file: badgerhook.TableFile(of), reader: r}
	all := r.outlines
	all.mu.RLock()
	t.outline = all.byID[of.ID()]
	all.mu.RUnlock()
	if t.outline != nil {
		return t, nil
	}
	dbdir.AdviseRandom(t.file)
	read, _, err := t.readOutline(t.file)
	if err != nil {
		return t, err
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byID[of.ID()] == nil {
		all.byID[of.ID()] = read
		runtime.AddCleanup(of, all.forget, of.ID())
	}
	t.outline = all.byID[of.ID()]
	return t, nil
}

func (all *outlines) forget(id uint64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if o := all.byID[id]; o.filter.Load() != nil {
		all.filterBytes.Add(-o.filterBytes)
	}
	delete(all.byID, id)
}

// lacks reports whether the table's bloom filter is loaded, and rules out the key with that hash.
func (t *liveTable) lacks(hash uint64) bool {
	filter := t.filter.Load()
	return filter != nil && !filter.Has(hash)
}

// filterMisses is the number of gets that must miss in a table before its bloom filter is loaded. Loading it costs
// about as much as those misses. Filters are loaded on demand because those of the last level cover nearly all keys,
// and gets of existing keys never need them.
const filterMisses = 8

// missed notes that a get has not found its key, and loads the bloom filter when that pays. If bounded is set,
// it loads none beyond the Reader's limit on filters.
func (t *liveTable) missed(bounded bool) error {
	if t.misses.Add(1) != filterMisses {
		return nil
	}
	if total, limit := &t.reader.outlines.filterBytes, t.reader.maxFilterBytes; total.Add(t.filterBytes) > limit && limit > 0 && bounded {
		total.Add(-t.filterBytes)
		t.misses.Store(0)
		return nil
	}
	_, encoded, err := t.readOutline(t.file)
	if err != nil {
		return err
	}
	filter, err := z.JSONUnmarshal(encoded)
	if err != nil {
		return t.corrupt("its bloom filter cannot be read")
	}
	t.filter.Store(filter)
	return nil
}

// turnTo makes page n the current one.
func (t *liveTable) turnTo(n int) (err error) {
	if t.pageNo == n && t.page.count() > 0 {
		return nil
	}
	var found bool
	name := t.cacheKey(pagePart + uint32(n))
	t.pageNo = n
	if t.page, found = t.reader.cache.get(name); found {
		return nil
	}
	if t.page, err = t.readPage(t.file, t.outline, n); err == nil {
		t.reader.cache.offer(name, t.page)
	}
	return err
}

// place returns the entry of block i in the index. The caller must not modify its key.
func (t *liveTable) place(i int) (pb.BlockOffset, error) {
	if err := t.turnTo(t.pageOf(i)); err != nil {
		return pb.BlockOffset{}, err
	}
	return t.page.place(i - t.pages[t.pageNo].block), nil
}

// blockAfter returns the number of the first block that begins after at, which is a key with a timestamp.
func (t *liveTable) blockAfter(at []byte) (int, error) {
	n := t.pageAfter(at) - 1
	if n < 0 {
		return 0, nil
	}
	if err := t.turnTo(n); err != nil {
		return 0, err
	}
	return t.pages[n].block + sort.Search(t.page.count(), func(i int) bool { return y.CompareKeys(t.page.place(i).Key, at) > 0 }), nil
}

// block returns block i. It may refer to buf.
func (t *liveTable) block(i int, buf *buffer) (block, error) {
	name := t.cacheKey(uint32(i))
	if b, found := t.reader.cache.get(name); found {
		return b, nil
	}
	place, err := t.place(i)
	if err != nil {
		return block{}, err
	}
	b, err := t.readBlock(t.file, &place, buf)
	if err == nil {
		t.reader.cache.offer(name, b)
	}
	return b, err
}

// readAhead lets the kernel read about 2*aheadBlocks blocks from block i on, or in reverse up to it.
func (t *liveTable) readAhead(i int, reverse bool) {
	place, err := t.place(i)
	if err != nil {
		return // the read of the block reports it
	}
	from, size := int64(place.Offset), 2*aheadBlocks*t.at/int64(t.blocks)
	if reverse {
		from = max(0, from+int64(place.Len)-size)
	}
	dbdir.AdviseWillNeed(t.file, from, size)
}

// get returns the first version of a key at or after at, which is the key with a timestamp. It may refer to buf or recent.
func (t *liveTable) get(at []byte, buf *buffer, recent *Recent) (v y.ValueStruct, found bool, err error) {
	next, err := t.blockAfter(at)
	if err != nil {
		return v, false, err
	}
	for i := max(0, next-1); i <= min(next, t.blocks-1); i++ {
		if i == next { // it can only begin with an older version
			if place, err := t.place(i); err != nil || !y.SameKey(place.Key, at) {
				return v, false, err
			}
		}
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

// blocksOf returns the blocks that Badger reads for the keys from first to last, both inclusive. For more than one key
// they include the following block, because an iterator reads until it sees a later key.
func blocksOf(blocks []*pb.BlockOffset, first, last []byte) []*pb.BlockOffset {
	after := func(at []byte) int {
		return sort.Search(len(blocks), func(i int) bool { return y.CompareKeys(blocks[i].Key, at) > 0 })
	}
	from, to := after(y.KeyWithTs(first, math.MaxUint64)), after(y.KeyWithTs(last, 0))
	if !bytes.Equal(first, last) {
		to = min(to+1, len(blocks))
	}
	return blocks[max(0, from-1):to]
}
