package recovery

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/test/badgertest"
)

func filesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	content := map[string]string{}
	for _, e := range entries {
		b, readErr := os.ReadFile(filepath.Join(dir, e.Name()))
		content[e.Name()], err = string(b), errors.Join(err, readErr)
	}
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func TestOpenReadOnlyAfterCrashReadsAllAndChangesNothing(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string][][]byte{"plain": nil, "encrypted": {bytes.Repeat([]byte{7}, 32)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			change := func(o badger.Options) badger.Options {
				if o = o.WithSyncWrites(false); keys != nil {
					o = o.WithEncryptionKey(keys[0])
				}
				return o
			}
			live := badgertest.Deep(t, change)
			db, err := badger.Open(change(badgertest.DeepOptions(live)).WithNumCompactors(0))
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			if err := db.Update(func(txn *badger.Txn) error { return txn.Set(badgertest.Key(badgertest.DeepKeys), badgertest.Value(0)) }); err != nil {
				t.Fatal(err)
			}
			dir := badgertest.Crashed(t, live)
			if err := os.WriteFile(filepath.Join(dir, "999999.sst"), []byte("half a table"), 0o600); err != nil {
				t.Fatal(err)
			}
			before := filesIn(t, dir)

			var tmp string
			var readOnly *badger.DB
			if err := OpenReadOnly(badgertest.DeepOptions(dir).WithSyncWrites(false), keys, func(o badger.Options) (err error) {
				tmp = o.Dir
				copied, _ := files.DirBytes(tmp, ".sst")
				if all, _ := files.DirBytes(dir, ".sst"); copied > all/10 {
					t.Errorf("%d of %d bytes of tables were copied", copied, all)
				}
				readOnly, err = badger.Open(o)
				return err
			}); err != nil {
				t.Fatal(err)
			}
			if n := badgertest.CountIn(t, readOnly); n != badgertest.DeepKeys+1 {
				t.Errorf("%d keys, want %d", n, badgertest.DeepKeys+1)
			}
			_ = readOnly.Close()
			if _, err := os.Stat(tmp); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the copy is left: %v", err)
			}
			if !maps.Equal(before, filesIn(t, dir)) {
				t.Error("the directory has changed")
			}
		})
	}
}
