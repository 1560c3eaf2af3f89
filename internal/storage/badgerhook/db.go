package badgerhook

import (
	"maps"
	"reflect"
	"slices"
	"sync"
	"unsafe"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/skl"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"
	"github.com/dgraph-io/ristretto"
)

// DB gives access to the unexported parts of one open database. It ends with that database. Unless a method says
// otherwise, it is safe for concurrent use.
type DB struct {
	db       *badger.DB // its lock guards memtable, full, head and flushed
	memtable **skl.Skiplist
	full     *[]*skl.Skiplist // memtables that wait for their flush, oldest first
	head     *ValuePointer    // the last entry of the value log that is in a memtable
	flushes  *chan FlushTask
	flushed  uint64 // memtables written since TakeOverFlushes
	levels   []*Level
	options  *badger.Options

	logs     *sync.RWMutex // guards logFiles and lastLog
	logFiles *map[uint32]unsafe.Pointer
	lastLog  *uint32 // the id of the value-log file that is being written

	registry   *badger.KeyRegistry
	indexCache *ristretto.Cache
	compactors **y.Closer
	// The receivers of the functions in linked.go.
	oracle, controller, manifest, vlog unsafe.Pointer
}

// Attach returns the hooks of an open database. It panics if Badger lacks one of the fields.
func Attach(db *badger.DB) *DB {
	v := reflect.ValueOf(db).Elem()
	controller, vlog := v.FieldByName("lc"), v.FieldByName("vlog")
	h := &DB{
		db: db, memtable: field[*skl.Skiplist](v, "mt"), full: field[[]*skl.Skiplist](v, "imm"),
		head: sameLayout[ValuePointer](v, "vhead"), flushes: sameLayout[chan FlushTask](v, "flushChan"),
		options: field[badger.Options](v, "opt"),
		logs:    field[sync.RWMutex](vlog, "filesLock"), lastLog: field[uint32](vlog, "maxFid"),
		logFiles: sameLayout[map[uint32]unsafe.Pointer](vlog, "filesMap"),
		registry: *field[*badger.KeyRegistry](v, "registry"), indexCache: *field[*ristretto.Cache](v, "indexCache"),
		compactors: field[*y.Closer](v.FieldByName("closers"), "compactors"),
		oracle:     v.FieldByName("orc").UnsafePointer(), controller: controller.UnsafePointer(),
		manifest: v.FieldByName("manifest").UnsafePointer(), vlog: vlog.Addr().UnsafePointer(),
	}
	handlers := controller.Elem().FieldByName("levels")
	for i := range handlers.Len() {
		h.levels = append(h.levels, levelOf(handlers.Index(i).Elem()))
	}
	return h
}

// Options returns the options as Badger has completed them.
func (h *DB) Options() badger.Options { return *h.options }

// Levels returns the levels, from level 0 down.
func (h *DB) Levels() []*Level { return slices.Clone(h.levels) }

// TableOptions returns the options of a new table, with the newest data key.
func (h *DB) TableOptions() (opt sst.Options, err error) {
	opt = buildTableOptions(*h.options)
	opt.IndexCache = h.indexCache
	opt.DataKey, err = latestDataKey(h.registry)
	return opt, err
}

// NewTableID returns an id that no table of the database has had.
func (h *DB) NewTableID() uint64 { return reserveFileID(h.controller) }

// DiscardTS returns a timestamp up to which only the newest version of each key is visible to any reader.
func (h *DB) DiscardTS() uint64 { return discardAtOrBelow(h.oracle) }

// ChangeManifest appends the changes to the manifest as one, and syncs it.
func (h *DB) ChangeManifest(changes []*pb.ManifestChange) error {
	return addChanges(h.manifest, changes)
}

// GoCompact calls run in a goroutine. badger.DB.Close closes the channel, and waits until run has returned nil. If run
// returns an error, Close never returns, so that the next start doesn't take the files for those of a clean close.
func (h *DB) GoCompact(run func(closing <-chan struct{}) error) {
	closer := *h.compactors
	closer.AddRunning(1)
	go func() {
		if run(closer.HasBeenClosed()) == nil {
			closer.Done()
		}
	}()
}

// NewestLog returns the id of the value-log file that is being written.
func (h *DB) NewestLog() uint32 {
	h.logs.RLock()
	defer h.logs.RUnlock()
	return *h.lastLog
}

// OldestLog returns the id of the first value-log file.
func (h *DB) OldestLog() uint32 {
	h.logs.RLock()
	defer h.logs.RUnlock()
	return slices.Min(slices.Collect(maps.Keys(*h.logFiles)))
}

// DeleteLog deletes a value-log file, which must exist and must not be the newest.
func (h *DB) DeleteLog(id uint32) error {
	h.logs.Lock()
	file := (*h.logFiles)[id]
	delete(*h.logFiles, id)
	h.logs.Unlock()
	return deleteLogFile(h.vlog, file)
}

// EmptyLog begins a new value-log file, unless the newest has only its header. It moves the head to the end of that
// file, as an open does. No write may be in progress.
func (h *DB) EmptyLog(headerBytes uint32) error {
	id := h.NewestLog()
	if h.head.Fid == id && h.head.Offset+h.head.Len > headerBytes {
		if err := h.db.Sync(); err != nil {
			return err
		}
		id++
		if _, err := createVlogFile(h.vlog, id); err != nil {
			return err
		}
	}
	h.db.Lock()
	defer h.db.Unlock()
	*h.head = ValuePointer{Fid: id, Offset: headerBytes}
	return nil
}
