package badgerkit

import (
	"bytes"
	"errors"
	"os"
	"testing"

	badger "github.com/dgraph-io/badger/v2"
)

// A replay keeps a transaction only if its marks are those of Badger.
func TestBatchWritesTheLogOfATransaction(t *testing.T) {
	t.Parallel()
	logOf := func(commit func(db *badger.DB, tree *Tree, ts uint64, v []byte)) []byte {
		opt := testOptions(t.TempDir())
		db, tree, _ := openManaged(t, opt)
		defer db.Close()
		for i, v := range [][]byte{value(1), nil, {}, bytes.Repeat(value(2), 20)} {
			commit(db, tree, uint64(9+i), v)
		}
		log, err := os.ReadFile(logPath(opt.Dir, 0))
		if err != nil {
			t.Fatal(err)
		}
		return log[logHeaderBytes:]
	}
	got := logOf(func(_ *badger.DB, tree *Tree, ts uint64, v []byte) { commitAt(t, tree, ts, key(0), v) })
	want := logOf(func(db *badger.DB, _ *Tree, ts uint64, v []byte) {
		txn := db.NewTransactionAt(ts, true)
		err := txn.Delete(key(0))
		if v != nil {
			err = txn.Set(key(0), v)
		}
		if err := errors.Join(err, txn.CommitAt(ts, nil)); err != nil {
			t.Fatal(err)
		}
	})
	if len(want) == 0 || !bytes.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestBatchBeyondTheMemtableIsRejected(t *testing.T) {
	t.Parallel()
	db, tree, _ := openManaged(t, testOptions(t.TempDir()))
	defer db.Close()
	var b Batch
	b.Set(key(0), make([]byte, db.MaxBatchSize()))
	if err := tree.Write(&b, 1); !errors.Is(err, badger.ErrTxnTooBig) {
		t.Errorf("many bytes: %v", err)
	}
	b.Reset()
	for i := range int(db.MaxBatchCount()) {
		b.Delete(key(i))
	}
	if err := tree.Write(&b, 1); !errors.Is(err, badger.ErrTxnTooBig) {
		t.Errorf("many entries: %v", err)
	}
}
