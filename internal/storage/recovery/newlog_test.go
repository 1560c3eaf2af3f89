package recovery

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/badgertest"
)

// Some file systems write the length of a file before its content. After a power cut, the parts of a file that were not
// synced then hold old blocks of the disk.
func TestOldBlocksInTheUnsyncedEndAreNoCorruption(t *testing.T) {
	for name, c := range map[string]struct {
		file string
		old  []byte
	}{
		"the header of a new file": {"000001.vlog", bytes.Repeat([]byte("o"), dbdir.LogHeaderBytes)},
		"impossible lengths":       {"000000.vlog", bytes.Repeat([]byte{0xff}, sectorBytes)},
	} {
		t.Run(name, func(t *testing.T) {
			const keys = 30
			live := t.TempDir()
			badgertest.Fill(t, live, keys)
			dir := badgertest.Crashed(t, live)
			path := filepath.Join(dir, c.file)
			synced, _ := os.ReadFile(path) // a new file has no content
			if err := os.WriteFile(path, append(synced, c.old...), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := Recover(badgertest.Options(dir)); err != nil {
				t.Fatal(err)
			}
			db := badgertest.Fill(t, dir, 0)
			if err := db.View(func(txn *badger.Txn) error { _, err := txn.Get(badgertest.Key(keys - 1)); return err }); err != nil {
				t.Errorf("the last key: %v", err)
			}
		})
	}
}
