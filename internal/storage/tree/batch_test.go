package tree

import (
	"bytes"
	"errors"
	"os"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/testing/badgertest"
)

// A replay keeps a transaction only if its marks are those of Badger.
func TestBatchWritesTheLogOfATransaction(t *testing.T) {
	t.Parallel()
	logOf := func(commit func(db *badger.DB, tree *Tree, ts uint64, v []byte)) []byte {
		opt := badgertest.Options(t.TempDir())
		db, tree, _ := openManaged(t, opt)
		defer db.Close()
		for i, v := range [][]byte{badgertest.Value(1), nil, {}, bytes.Repeat(badgertest.Value(2), 20)} {
			commit(db, tree, uint64(9+i), v)
		}
		log, err := os.ReadFile(dbdir.LogPath(opt.Dir, 0))
		if err != nil {
			t.Fatal(err)
		}
		return log[dbdir.LogHeaderBytes:]
	}
	got := logOf(func(_ *badger.DB, tree *Tree, ts uint64, v []byte) { commitAt(t, tree, ts, badgertest.Key(0), v) })
	want := logOf(func(db *badger.DB, _ *Tree, ts uint64, v []byte) {
		txn := db.NewTransactionAt(ts, true)
		err := txn.Delete(badgertest.Key(0))
		if v != nil {
			err = txn.Set(badgertest.Key(0), v)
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
	db, tree, _ := openManaged(t, badgertest.Options(t.TempDir()))
	defer db.Close()
	var b Batch
	b.Set(badgertest.Key(0), make([]byte, db.MaxBatchSize()))
	if err := tree.Write(&b, 1); !errors.Is(err, badger.ErrTxnTooBig) {
		t.Errorf("many bytes: %v", err)
	}
	b.Reset()
	for i := range int(db.MaxBatchCount()) {
		b.Delete(badgertest.Key(i))
	}
	if err := tree.Write(&b, 1); !errors.Is(err, badger.ErrTxnTooBig) {
		t.Errorf("many entries: %v", err)
	}
}
