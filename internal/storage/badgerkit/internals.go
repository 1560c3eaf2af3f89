package badgerkit

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"sync"
	"unsafe"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/skl"
	"github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"
	"github.com/dgraph-io/ristretto"
)

// Through this file and linked.go a Tree reaches unexported fields of Badger. Each field is found by its name
// and checked for its type, so with another version of Badger the first open panics.

// deletedBit marks a deletion in the Meta of a value.
const deletedBit = 1

// The fields of a table. They don't change while the table is referenced.
var (
	tableFD      = tableField[*os.File]("fd")
	tableBlocks  = tableField[[]*pb.BlockOffset]("blockOffset") // nil if there is an index cache
	tableOptions = tableField[*table.Options]("opt")
)

func tableField[T any](name string) func(*table.Table) T {
	field[T](reflect.ValueOf(new(table.Table)).Elem(), name) // checks the type
	f, _ := reflect.TypeFor[table.Table]().FieldByName(name)
	return func(t *table.Table) T { return *(*T)(unsafe.Add(unsafe.Pointer(t), f.Offset)) }
}

// field returns a pointer to a field of the struct v.
func field[T any](v reflect.Value, name string) *T {
	f := v.FieldByName(name)
	if !f.IsValid() || f.Type() != reflect.TypeFor[T]() {
		panic(fmt.Sprintf("%v has no field %s of type %v: build with Badger v2.2007.4", v.Type(), name, reflect.TypeFor[T]()))
	}
	return (*T)(f.Addr().UnsafePointer())
}

// sameLayout returns a pointer to a field of the struct v whose type is not exported, as a type T with the same layout.
func sameLayout[T any](v reflect.Value, name string) *T {
	f, want := v.FieldByName(name), reflect.TypeFor[T]()
	have := f.Type()
	if have.Kind() == want.Kind() && want.Kind() != reflect.Struct { // a channel or a map
		have, want = have.Elem(), want.Elem()
	}
	if have.Size() != want.Size() {
		panic(fmt.Sprintf("field %s of %v is not like %v: build with Badger v2.2007.4", name, v.Type(), want))
	}
	return (*T)(f.Addr().UnsafePointer())
}

// internals points to the parts of an open database, and holds the state that ends with it.
type internals struct {
	db        *badger.DB // its lock guards memtable, full and head
	memtable  **skl.Skiplist
	full      *[]*skl.Skiplist // memtables that wait for their flush, oldest first
	head      *valuePointer    // the last entry of the value log that is in a memtable
	flushes   *chan flushTask
	rotations *int32 // value-log files begun since the last flush
	levels    []*levelHandle
	options   *badger.Options

	logs     *sync.RWMutex // guards logFiles and lastLog
	logFiles *map[uint32]unsafe.Pointer
	lastLog  *uint32 // the id of the value-log file that is being written

	registry   *badger.KeyRegistry
	indexCache *ristretto.Cache
	compactors **y.Closer
	// The receivers of the functions in linked.go.
	oracle, controller, manifest, vlog unsafe.Pointer

	nextMemtable   chan *skl.Skiplist // nil until rotateMemtable allocates one
	cache          *blockCache
	outlines       *outlines // apart from internals, which refers to the tables
	maxFilterBytes int64
	wake           [2]chan struct{} // of each compactor

	changing    sync.Mutex // held while the manifest changes; guards manifestErr
	manifestErr error
}

// levelHandle is a level of the tree. Tables of level 0 are ordered by age, oldest first, and all others by key.
type levelHandle struct {
	handler         unsafe.Pointer
	mu              *sync.RWMutex // guards tables and bytes
	tables          *[]*table.Table
	bytes, maxBytes *int64
	compacting      chan struct{} // has an element during a compaction from or to this level
}

func internalsOf(db *badger.DB) *internals {
	v := reflect.ValueOf(db).Elem()
	controller, vlog := v.FieldByName("lc"), v.FieldByName("vlog")
	in := &internals{
		db: db, memtable: field[*skl.Skiplist](v, "mt"), full: field[[]*skl.Skiplist](v, "imm"),
		head: sameLayout[valuePointer](v, "vhead"), flushes: sameLayout[chan flushTask](v, "flushChan"),
		rotations: field[int32](v, "logRotates"), options: field[badger.Options](v, "opt"),
		logs: field[sync.RWMutex](vlog, "filesLock"), lastLog: field[uint32](vlog, "maxFid"),
		logFiles: sameLayout[map[uint32]unsafe.Pointer](vlog, "filesMap"),
		registry: *field[*badger.KeyRegistry](v, "registry"), indexCache: *field[*ristretto.Cache](v, "indexCache"),
		compactors: field[*y.Closer](v.FieldByName("closers"), "compactors"),
		oracle:     v.FieldByName("orc").UnsafePointer(), controller: controller.UnsafePointer(),
		manifest: v.FieldByName("manifest").UnsafePointer(), vlog: vlog.Addr().UnsafePointer(),
		outlines: &outlines{byID: map[uint64]*outline{}},
		wake:     [2]chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1)},
	}
	if v.FieldByName("writeCh").Type().Elem().Elem().Size() != unsafe.Sizeof(request{}) {
		panic("Badger's requests have another layout: build with Badger v2.2007.4")
	}
	handlers := controller.Elem().FieldByName("levels")
	for i := range handlers.Len() {
		h := handlers.Index(i).Elem()
		in.levels = append(in.levels, &levelHandle{
			handler: h.Addr().UnsafePointer(), mu: field[sync.RWMutex](h, "RWMutex"), tables: field[[]*table.Table](h, "tables"),
			bytes: field[int64](h, "totalSize"), maxBytes: field[int64](h, "maxTotalSize"), compacting: make(chan struct{}, 1),
		})
	}
	return in
}

// tableOptions returns the options of a new table.
func (in *internals) tableOptions() (opt table.Options, err error) {
	opt = buildTableOptions(*in.options)
	opt.IndexCache = in.indexCache
	opt.DataKey, err = latestDataKey(in.registry)
	return opt, err
}

func (in *internals) newestLog() uint32 {
	in.logs.RLock()
	defer in.logs.RUnlock()
	return *in.lastLog
}

// memtables appends the memtables to dst, newest first. The caller must call DecrRef of each.
func (in *internals) memtables(dst []*skl.Skiplist) []*skl.Skiplist {
	in.db.RLock()
	defer in.db.RUnlock()
	dst = append(dst, *in.memtable)
	for _, m := range slices.Backward(*in.full) {
		dst = append(dst, m)
	}
	for _, m := range dst {
		m.IncrRef()
	}
	return dst
}

// pin appends the tables that choose selects to dst. Their files stay until the caller calls unpin.
//
// A compaction adds its tables to the lower level before it removes those of the upper one. A read must therefore pin
// the levels from the top down, or it can miss a key.
func (l *levelHandle) pin(dst []*table.Table, choose func([]*table.Table) []*table.Table) []*table.Table {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, t := range choose(*l.tables) {
		t.IncrRef()
		dst = append(dst, t)
	}
	return dst
}

func allTables(tables []*table.Table) []*table.Table { return tables }

func unpin(tables []*table.Table) {
	for _, t := range tables {
		_ = t.DecrRef() // fails only if a replaced table can't be deleted, which the next open does then
	}
}

// list returns the tables without pinning them. Their keys and sizes stay readable after their removal.
func (l *levelHandle) list() []*table.Table {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Clone(*l.tables)
}

func (l *levelHandle) count() int {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(*l.tables)
}
