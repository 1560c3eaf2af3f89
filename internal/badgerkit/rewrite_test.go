package badgerkit

import (
	"errors"
	"os"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"
)

// TestCollectVerifiesAgainBeforeItDeletes: a bit can flip after the first verification.
func TestCollectVerifiesAgainBeforeItDeletes(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var tree Tree
	opt := BaseOptions(t.TempDir(), 8<<20, Logger(nil, "db")).WithSyncWrites(true).WithValueLogFileSize(1 << 20).WithValueThreshold(16 << 10)
	opt = tree.Options(opt, time.Minute, func(error) {})
	open := func() *badger.DB {
		db, err := badger.Open(opt)
		check(err)
		tree.Attach(db)
		return db
	}
	write := func(db *badger.DB, key byte) error {
		return db.Update(func(txn *badger.Txn) error { return txn.Set([]byte{key}, make([]byte, 8<<10)) })
	}
	db := open()
	for key := range byte(150) {
		check(write(db, key))
	}
	check(db.Close())
	db = open()
	defer db.Close()

	path, err := logPath(opt.Dir, 0), badger.ErrNoRewrite
	for i := 0; i < 100 && errors.Is(err, badger.ErrNoRewrite); i++ {
		err = tree.collect(0.5, func() {
			check(write(db, 0)) // does not wait for the collection
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			check(err)
			_, err = f.WriteAt([]byte{1}, 1000)
			check(errors.Join(err, f.Close()))
		})
	}
	if _, missing := os.Stat(path); missing != nil || !errors.Is(err, ErrCorrupt) {
		t.Fatalf("file: %v, collection: %v", missing, err)
	}
}
