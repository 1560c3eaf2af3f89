package tree

import (
	"bytes"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"
	"github.com/dgraph-io/badger/v2/skl"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
)

// Tree reads the memtables and tables of an open database. It reads each block with a system call, compares the copy
// with its checksum, and only then uses it. A corrupt block is an error that matches ErrCorrupt.
//
// Badger's own reads can't be used instead. They report a block that they can't read as a missing key, even with
// verification turned on. And they use mapped files, where the kernel reads hundreds of kilobytes around a missing page.
//
// A Tree does not read the value log and ignores expiry times. Reads that need them go through Badger, within Verified.
//
// The zero Tree is ready for Options and Attach. A Tree is safe for concurrent use. No read may be in progress or
// begin once the database is being closed.
type Tree struct {
	// Burst pauses the compactions of the database.
	Burst Burst
	// ValuesInLog says that the database may have values that are only in its value log.
	ValuesInLog bool
	// CacheBytes is the size of the cache of blocks that are read often. It must be set before Attach.
	CacheBytes int64
	// MaxBlockBytes, unless it is 0, bounds the part of CacheBytes that blocks take. It must be set before Attach.
	MaxBlockBytes int64
	// FilterBytes bounds the memory of the bloom filters, unless it is 0. It must be set before Attach.
	FilterBytes int64
	// PlainUpperLevels turns compression off for the tables of levels 0 and 1. They are few, but are written and read
	// most.
	PlainUpperLevels bool
	// SeriesSpace, if not 0, is the first byte of keys that mostly ascend, and are then written once (see series.go).
	// It must be below 0xff, and be set before the first write.
	SeriesSpace byte
	// FlushesEarly says that the caller often flushes memtables that are not full. Their tables are then joined (see
	// holdRemnant). It must be set before the first write.
	FlushesEarly bool
	// MaxLevelZero is the number of tables on level 0 at which the caller's writes wait, or 0 if they never do.
	MaxLevelZero int
	// Affords reports whether so many bytes can be written without making the disk nearly full. nil means yes. It must
	// be set before Attach.
	Affords func(bytes uint64) bool

	open     atomic.Pointer[opened]
	fail     func(error) // set by Options, like compacts
	compacts bool

	compactions atomic.Uint64 // see Compactions
	writes      atomic.Uint64 // counts the transactions
	rested      atomic.Int64  // see Rested
	merged      atomic.Uint64 // see Merged

	// fullSync makes a file durable after a write with O_DSYNC; nil if the system needs none. Tests set it before Options.
	fullSync func(path string) error
}

// Options returns opt changed for the open that follows Recover. From Attach on, t then writes the memtables to disk
// and, unless opt has no compactors, compacts the levels. Badger's own flushes and compactions can't be used. They
// rewrite a corrupt block as a valid one with wrong or missing keys, and they delete the old tables even if writing the
// new ones failed.
//
// fail is called for each error of a read, a flush or a compaction. The database must not be used any more then: a write
// or DB.Close may hang.
func (t *Tree) Options(opt badger.Options, fail func(error)) badger.Options {
	t.fail, t.compacts = fail, opt.NumCompactors > 0
	opt.NumCompactors, opt.ChecksumVerificationMode = 0, options.NoVerification
	if t.fullSync == nil && runtime.GOOS == "darwin" {
		t.fullSync = files.Sync
	}
	if t.fullSync != nil && opt.SyncWrites {
		opt.Logger = logSyncer{Logger: opt.Logger, tree: t, dir: opt.Dir}
	}
	return opt
}

// BorrowCache takes a part of CacheBytes for another cache. A negative number gives it back.
func (t *Tree) BorrowCache(bytes int64) { t.open.Load().reader.BorrowCache(bytes) }

// Attach makes t read db. It must be called right after each open, before any write.
func (t *Tree) Attach(db *badger.DB) {
	in := newOpened(db, table.NewReader(t.CacheBytes, t.MaxBlockBytes, t.FilterBytes))
	t.open.Store(in)
	if t.fail != nil {
		t.takeOverFlushes(in)
	}
	if t.compacts {
		t.startCompactors(in)
	}
}

// failed makes the error of a read final, and returns it. The disk may have lost more than this read has found.
func (t *Tree) failed(err error) error {
	if opt := &t.open.Load().options; errors.Is(err, dbdir.ErrCorrupt) && !opt.ReadOnly {
		dbdir.ScheduleVerify(opt.Dir)
	}
	if t.fail != nil {
		t.fail(err)
	}
	return err
}

// Get returns a copy of the newest value of key at timestamp ts, and its version. found is false if the key is missing
// or deleted.
func (t *Tree) Get(key []byte, ts uint64) (value []byte, version uint64, found bool, err error) {
	return t.GetNear(nil, key, ts)
}

// Recent keeps the blocks that a series of gets has read last.
type Recent = table.Recent

// GetNear is Get for one of many keys that may share blocks. recent may be nil.
func (t *Tree) GetNear(recent *Recent, key []byte, ts uint64) (value []byte, version uint64, found bool, err error) {
	in, at := t.open.Load(), y.KeyWithTs(key, ts)
	v, found := in.fromMemtables(at)
	if !found {
		if v, found, err = in.fromTables(at, recent); err != nil {
			return nil, 0, false, t.failed(err)
		}
	}
	if !found || v.Meta&badgerhook.DeletedBit != 0 {
		return nil, 0, false, nil
	}
	return v.Value, v.Version, true, nil
}

func (in *opened) fromMemtables(at []byte) (v y.ValueStruct, found bool) {
	for _, m := range in.db.Memtables(make([]*skl.Skiplist, 0, 4)) {
		if !found {
			v = m.Get(at)
			found = v.Meta != 0 || v.Value != nil
			v.Value = bytes.Clone(v.Value)
		}
		m.DecrRef()
	}
	return v, found
}

// fromTables searches the tables from the newest to the oldest. Like Badger, it relies on newer tables having the newer
// versions.
func (in *opened) fromTables(at []byte, recent *Recent) (v y.ValueStruct, found bool, err error) {
	search := in.reader.Search(at, recent)
	defer search.Close()
	in.eachTableOf(y.ParseKey(at), func(tb *sst.Table, level int) bool {
		// The limit on filters does not apply to the upper levels: they are small, and every get searches them.
		v, found, err = search.In(tb, level >= deepLevel)
		return !found && err == nil
	})
	if found {
		v.Value = bytes.Clone(v.Value)
	}
	return v, found, err
}

// Prefetch lets the kernel begin to read the blocks that a Get of key at ts may need.
func (t *Tree) Prefetch(key []byte, ts uint64) {
	in := t.open.Load()
	search := in.reader.Search(y.KeyWithTs(key, ts), nil)
	defer search.Close()
	in.eachTableOf(key, func(tb *sst.Table, _ int) bool {
		search.Prefetch(tb)
		return true
	})
}

// eachTableOf calls visit with the tables that can hold key, from the newest to the oldest, until it returns false.
func (in *opened) eachTableOf(key []byte, visit func(tb *sst.Table, level int) bool) {
	scratch, more := make([]*sst.Table, 0, 16), true
	for i := 0; i < len(in.levels) && more; i++ {
		pinned := in.levels[i].Pin(scratch, func(tables []*sst.Table) []*sst.Table {
			if i == 0 {
				return tables
			}
			after := table.After(tables, key) // below level 0, all versions of a key are in one table
			return tables[max(0, after-1):after]
		})
		for n := len(pinned) - 1; n >= 0 && more; n-- {
			more = visit(pinned[n], i)
		}
		table.Unpin(pinned)
	}
}

// Verified calls use, which reads the keys from first to last, both inclusive, through Badger. It compares the blocks
// of these keys with their checksums before the call, so that Badger does not parse a corrupt one, and again after it,
// because Badger reads the mapped file and not the verified copy. If Verified returns an error, the caller must
// discard what use has read. The database must have no index cache, because Badger does not verify what it puts there.
func (t *Tree) Verified(first, last []byte, use func() error) (err error) {
	in := t.open.Load()
	before := in.pinAll()
	defer table.Unpin(before)
	if err := table.VerifyKeys(before, first, last); err != nil {
		return t.failed(err)
	}
	err = func() (err error) {
		defer dbdir.CatchPanic(&err)
		return use()
	}()
	after := in.pinAll()
	defer table.Unpin(after)
	if !slices.Equal(before, after) {
		after = slices.Concat(before, after)
	}
	if err := table.VerifyKeys(after, first, last); err != nil {
		return t.failed(err)
	}
	return err
}

// DataBytes returns the size of all keys and values in the tables, before compression. Badger's own estimate of a compressed
// table is the size of its file. If an index can't be read, the Tree fails and that table counts as empty.
func (t *Tree) DataBytes() (total int64) {
	in := t.open.Load()
	pinned := in.pinAll()
	defer table.Unpin(pinned)
	counted := make(map[uint64]bool, len(pinned)) // a table that is being moved is on two levels
	for _, tb := range pinned {
		if size, err := in.reader.DataBytes(tb); err != nil {
			_ = t.failed(err)
		} else if !counted[tb.ID()] {
			counted[tb.ID()], total = true, total+int64(size)
		}
	}
	return total
}

// FileBytes returns the size on disk of the tables in the levels 0 and 1, and of the others, in constant time.
func (t *Tree) FileBytes() (upper, deep int64) { return t.open.Load().fileBytes() }

func (in *opened) fileBytes() (upper, deep int64) {
	for i, l := range in.levels {
		if size, _ := l.Bytes(); i < deepLevel {
			upper += size
		} else {
			deep += size
		}
	}
	return upper, deep
}

// LevelZero returns the number of tables on level 0, in constant time.
func (t *Tree) LevelZero() int { return t.open.Load().levels[0].Count() }

// opened is an open database, with the state that ends with it.
type opened struct {
	badger  *badger.DB
	db      *badgerhook.DB
	options badger.Options
	levels  []*treeLevel
	reader  *table.Reader

	nextMemtable chan *skl.Skiplist // nil until allocateMemtable is called
	wake         [2]chan struct{}   // of each compactor

	joining sync.Mutex // held while a flush may replace a table of level 0; guards claimed
	claimed uint64     // the highest id of a table of level 0 that a compaction has taken

	changing    sync.Mutex // held while the manifest changes; guards the fields below
	manifestErr error
	tidy        map[uint64]bool // by the id of the table
}

// treeLevel is a level with the lock of its compactions.
//
// A compaction adds its tables to the lower level before it removes those of the upper one. A read must therefore pin
// the levels from the top down, or it can miss a key.
type treeLevel struct {
	*badgerhook.Level
	compacting chan struct{} // has an element during a compaction from or to this level
}

func newOpened(db *badger.DB, reader *table.Reader) *opened {
	in := &opened{badger: db, db: badgerhook.Attach(db), reader: reader, tidy: map[uint64]bool{}}
	in.options = in.db.Options()
	in.wake = [2]chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1)}
	for _, l := range in.db.Levels() {
		in.levels = append(in.levels, &treeLevel{Level: l, compacting: make(chan struct{}, 1)})
	}
	return in
}

func allTables(tables []*sst.Table) []*sst.Table { return tables }

func (in *opened) pinAll() (pinned []*sst.Table) {
	for _, l := range in.levels {
		pinned = l.Pin(pinned, allTables)
	}
	return pinned
}
