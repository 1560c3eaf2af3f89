package badgerhook

import (
	"reflect"
	"slices"
	"sync"
	"unsafe"

	sst "github.com/dgraph-io/badger/v2/table"
)

// Level is a level of the tree. The tables of level 0 are ordered by age, oldest first, and those of all others by key.
// It is safe for concurrent use.
type Level struct {
	handler         unsafe.Pointer
	mu              *sync.RWMutex // guards tables and bytes
	tables          *[]*sst.Table
	bytes, maxBytes *int64
}

func levelOf(handler reflect.Value) *Level {
	return &Level{
		handler: handler.Addr().UnsafePointer(), mu: field[sync.RWMutex](handler, "RWMutex"),
		tables: field[[]*sst.Table](handler, "tables"),
		bytes:  field[int64](handler, "totalSize"), maxBytes: field[int64](handler, "maxTotalSize"),
	}
}

// Pin appends the tables that choose selects to dst. Their files stay until the caller calls DecrRef of each. choose
// must neither keep nor modify its argument.
func (l *Level) Pin(dst []*sst.Table, choose func([]*sst.Table) []*sst.Table) []*sst.Table {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, t := range choose(*l.tables) {
		t.IncrRef()
		dst = append(dst, t)
	}
	return dst
}

// List returns the tables without pinning them. Their keys and sizes stay readable after their removal.
func (l *Level) List() []*sst.Table {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Clone(*l.tables)
}

// Count returns the number of tables.
func (l *Level) Count() int {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(*l.tables)
}

// Bytes returns the size of the tables, and the size at which a level below level 0 is full.
func (l *Level) Bytes() (size, limit int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return *l.bytes, *l.maxBytes
}

// TryAdd adds a table to level 0, with a reference of its own. It returns false if Badger's limit on level 0 is reached.
func (l *Level) TryAdd(t *sst.Table) bool { return tryAddLevel0Table(l.handler, t) }

// Replace replaces tables of a level below level 0 in one step. The level takes its own references to the new ones.
func (l *Level) Replace(remove, add []*sst.Table) error { return replaceTables(l.handler, remove, add) }

// Delete removes tables. The file of each is deleted with its last reference.
func (l *Level) Delete(remove []*sst.Table) error { return deleteTables(l.handler, remove) }
