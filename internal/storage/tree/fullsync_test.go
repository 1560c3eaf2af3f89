package tree

import (
	"errors"
	"os"
	"sync"
	"syscall"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/badgertest"
)

// cachingDrive stands for the drive of a Mac, where only the bytes that a file had at its last full sync are durable.
type cachingDrive struct {
	t       *testing.T
	mu      sync.Mutex
	durable map[string]int64
}

func newCachingDrive(t *testing.T) *cachingDrive {
	t.Helper()
	return &cachingDrive{t: t, durable: map[string]int64{}}
}

func (d *cachingDrive) sync(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.durable[path] = info.Size()
	return nil
}

func (d *cachingDrive) wantDurable(path string) {
	d.t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		d.t.Fatal(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if info.Size() > dbdir.LogHeaderBytes && d.durable[path] != info.Size() {
		d.t.Fatalf("%d of the %d bytes of %s are durable", d.durable[path], info.Size(), path)
	}
}

func openWithFullSync(t *testing.T, opt badger.Options, fullSync func(string) error, fail func(error)) (*badger.DB, *Tree) {
	t.Helper()
	tree := &Tree{fullSync: fullSync}
	db, err := badger.Open(tree.Options(opt, fail))
	if err != nil {
		t.Fatal(err)
	}
	tree.Attach(db)
	return db, tree
}

func TestFullSyncPrecedesAcknowledgement(t *testing.T) {
	t.Parallel()
	opt, drive := badgertest.Options(t.TempDir()).WithSyncWrites(true).WithValueLogMaxEntries(4), newCachingDrive(t)
	db, _ := openWithFullSync(t, opt.WithNumCompactors(0), drive.sync, func(err error) { t.Error(err) })
	for i := range 20 {
		if err := db.Update(func(txn *badger.Txn) error { return txn.Set(badgertest.Key(i), badgertest.Value(i)) }); err != nil {
			t.Fatal(err)
		}
		logs, err := dbdir.ValueLogs(opt.Dir)
		if err != nil {
			t.Fatal(err)
		}
		drive.wantDurable(logs[len(logs)-1])
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestFailedFullSyncIsReportedBeforeTheWriteReturns(t *testing.T) {
	t.Parallel()
	var failure error
	// The database stays open, because Close would block after the failure.
	db, _ := openWithFullSync(t, badgertest.Options(t.TempDir()).WithSyncWrites(true), func(string) error { return syscall.EIO }, func(err error) { failure = err })
	if err := db.Update(func(txn *badger.Txn) error { return txn.Set(badgertest.Key(0), badgertest.Value(0)) }); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(failure, syscall.EIO) {
		t.Errorf("the store's failure is %v", failure)
	}
}
