package badgerkit

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/table"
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
	if id, isTable := table.ParseFileID(path); isTable {
		manifest, err := readManifest(filepath.Dir(path))
		if _, named := manifest.Tables[id]; named || err != nil {
			d.t.Errorf("the manifest names %s before it is durable (%v)", path, err)
		}
	}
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
	if info.Size() > logHeaderBytes && d.durable[path] != info.Size() {
		d.t.Fatalf("%d of the %d bytes of %s are durable", d.durable[path], info.Size(), path)
	}
}

func (d *cachingDrive) wantDurableTables(opt badger.Options) {
	d.t.Helper()
	tables, err := namedTables(opt)
	if err != nil || len(tables) == 0 {
		d.t.Fatalf("%d tables, %v", len(tables), err)
	}
	for _, t := range tables {
		d.wantDurable(t.path)
	}
}

func openWithFullSync(t *testing.T, opt badger.Options, fullSync func(string) error, fail func(error)) (*badger.DB, *Tree) {
	t.Helper()
	tree := &Tree{fullSync: fullSync}
	db, err := badger.Open(tree.Options(opt, time.Minute, fail))
	if err != nil {
		t.Fatal(err)
	}
	tree.Attach(db)
	return db, tree
}

func TestFullSyncPrecedesAcknowledgementAndManifest(t *testing.T) {
	t.Parallel()
	opt, drive := testOptions(t.TempDir()).WithSyncWrites(true).WithValueLogMaxEntries(4), newCachingDrive(t)
	db, _ := openWithFullSync(t, opt.WithNumCompactors(0), drive.sync, func(err error) { t.Error(err) })
	for i := range 20 { // each new value log causes a flush
		if err := db.Update(func(txn *badger.Txn) error { return txn.Set(key(i), value(i)) }); err != nil {
			t.Fatal(err)
		}
		logs, err := valueLogs(opt.Dir)
		if err != nil {
			t.Fatal(err)
		}
		drive.wantDurable(logs[len(logs)-1])
	}
	eventually(t, "a flush", func() bool { return len(db.Tables(false)) > 0 })
	if err := errors.Join(compact(db, 0), db.Close()); err != nil {
		t.Fatal(err)
	}
	drive.wantDurableTables(opt)
}

func TestFullSyncCoversTheTableOfARecovery(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	fill(t, dir, 10)
	opt, drive := testOptions(crashed(t, dir)), newCachingDrive(t)
	if err := (recovery{opt: opt, fullSync: drive.sync}).run(); err != nil {
		t.Fatal(err)
	}
	drive.wantDurableTables(opt)

	err := recovery{opt: testOptions(crashed(t, dir)), fullSync: func(string) error { return syscall.EIO }}.run()
	if !errors.Is(err, syscall.EIO) || errors.Is(err, ErrCorrupt) {
		t.Errorf("recovery with a failing sync: %v", err)
	}
}

func TestFailedFullSyncIsReportedBeforeTheWriteReturns(t *testing.T) {
	t.Parallel()
	var failure error
	// The database stays open, because Close would block after the failure.
	db, tree := openWithFullSync(t, testOptions(t.TempDir()).WithSyncWrites(true), func(string) error { return syscall.EIO }, func(err error) { failure = err })
	if err := db.Update(func(txn *badger.Txn) error { return txn.Set(key(0), value(0)) }); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(failure, syscall.EIO) || !errors.Is(tree.syncErr(), syscall.EIO) {
		t.Errorf("the store's failure is %v, and a collection would see %v", failure, tree.syncErr())
	}
}
