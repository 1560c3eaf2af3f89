package badgerkit

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/skl"
	"github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"
)

// Through this file and rewrite.go a Tree reaches unexported fields of Badger. Each field is found by its name
// and checked for its type, so with another version of Badger the first open or collection panics.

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

// internals points to the parts of an open database.
type internals struct {
	db       *badger.DB // its lock guards memtable and full
	memtable **skl.Skiplist
	full     *[]*skl.Skiplist // memtables that wait for their flush, oldest first
	levels   []level
	options  *badger.Options

	compactions *sync.RWMutex // guards the ranges of all levels
	manifest    *sync.Mutex   // held while the manifest changes
	logs        *sync.RWMutex // guards lastLog
	lastLog     *uint32       // the id of the value-log file that is being written

	// advised holds the ids of tables for which adviseRandom has been called, each at its id modulo the length. The call
	// costs as much as the read of a block.
	advised [1 << 12]atomic.Uint64
}

// level is a level of the tree. Tables of level 0 are ordered by age, oldest first, and all others by key.
type level struct {
	mu     *sync.RWMutex // guards tables
	tables *[]*table.Table
	ranges reflect.Value // the key ranges that compactions are working on
}

func internalsOf(db *badger.DB) *internals {
	v := reflect.ValueOf(db).Elem()
	controller := v.FieldByName("lc").Elem()
	handlers, status := controller.FieldByName("levels"), controller.FieldByName("cstatus")
	in := &internals{
		db: db, memtable: field[*skl.Skiplist](v, "mt"), full: field[[]*skl.Skiplist](v, "imm"),
		options: field[badger.Options](v, "opt"), compactions: field[sync.RWMutex](status, "RWMutex"),
	}
	vlog := v.FieldByName("vlog")
	in.manifest = field[sync.Mutex](v.FieldByName("manifest").Elem(), "appendLock")
	in.logs, in.lastLog = field[sync.RWMutex](vlog, "filesLock"), field[uint32](vlog, "maxFid")
	for i := range handlers.Len() {
		h := handlers.Index(i).Elem()
		in.levels = append(in.levels, level{
			mu: field[sync.RWMutex](h, "RWMutex"), tables: field[[]*table.Table](h, "tables"),
			ranges: status.FieldByName("levels").Index(i).Elem().FieldByName("ranges"),
		})
	}
	return in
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
func (l level) pin(dst []*table.Table, choose func([]*table.Table) []*table.Table) []*table.Table {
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

// pinCompacted appends the tables of a level that running compactions read to dst, and pins them.
func (in *internals) pinCompacted(dst []*table.Table, l level) []*table.Table {
	type keyRange struct {
		left, right []byte
		all         bool
	}
	var ranges []keyRange
	in.compactions.RLock()
	for i := range l.ranges.Len() {
		r := l.ranges.Index(i)
		ranges = append(ranges, keyRange{*field[[]byte](r, "left"), *field[[]byte](r, "right"), *field[bool](r, "inf")})
	}
	in.compactions.RUnlock()
	return l.pin(dst, func(tables []*table.Table) (chosen []*table.Table) {
		for _, t := range tables {
			if slices.ContainsFunc(ranges, func(r keyRange) bool {
				return r.all || y.CompareKeys(r.left, t.Biggest()) <= 0 && y.CompareKeys(t.Smallest(), r.right) <= 0
			}) {
				chosen = append(chosen, t)
			}
		}
		return chosen
	})
}

// setBlockBytes sets the size of the blocks of the tables that Badger begins from now on. Badger reads its options
// without a lock. The size is one word, so it gets either the old or the new one, and both are valid.
//
//go:norace
func (in *internals) setBlockBytes(size int) { in.options.BlockSize = size }
