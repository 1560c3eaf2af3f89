package table

import (
	"bytes"
	"sort"
	"sync/atomic"

	"github.com/dgraph-io/badger/v2/pb"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"
	farm "github.com/dgryski/go-farm"

	"github.com/settkv/sett/internal/storage/badgerhook"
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

// NewReader returns a Reader with a cache of about cacheBytes, which may be 0. filterBytes bounds the memory of the bloom
// filters, unless it is 0.
func NewReader(cacheBytes, filterBytes int64) *Reader {
	return &Reader{cache: newBlockCache(cacheBytes), outlines: &outlines{byID: map[uint64]*outline{}}, maxFilterBytes: filterBytes}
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
	if err != nil {
		return v, false, err
	}
	if filter := live.filter.Load(); filter != nil && !filter.Has(s.hash) {
		return v, false, nil
	}
	v, found, err = live.get(s.at, s.buf, s.recent)
	if !found && err == nil {
		err = live.missed(bounded)
	}
	return v, found, err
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
