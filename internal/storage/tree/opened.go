package tree

import (
	"sync"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/skl"
	sst "github.com/dgraph-io/badger/v2/table"

	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/table"
)

// opened is an open database, with the state that ends with it.
type opened struct {
	badger  *badger.DB
	db      *badgerhook.DB
	options badger.Options
	levels  []*treeLevel
	reader  *table.Reader

	nextMemtable chan *skl.Skiplist // nil until allocateMemtable is called
	wake         [2]chan struct{}   // of each compactor

	changing    sync.Mutex // held while the manifest changes; guards manifestErr
	manifestErr error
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
	in := &opened{badger: db, db: badgerhook.Attach(db), reader: reader}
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
