package recovery

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/badgertest"
)

var testMasterKey = []byte("0123456789abcdef")

// encryptedFiles returns the options of an encrypted database with one key, and the content of one of its files.
func encryptedFiles(t *testing.T, name string) (badger.Options, []byte) {
	t.Helper()
	opt := badgertest.Options(t.TempDir()).WithEncryptionKey(testMasterKey)
	db, err := badger.Open(opt)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Update(func(txn *badger.Txn) error { return txn.Set(badgertest.Key(1), badgertest.Key(2)) }), db.Close()); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(filepath.Join(opt.Dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return opt, b
}

func flipped(b []byte, bit int) []byte {
	b = bytes.Clone(b)
	b[bit/8] ^= 1 << (bit % 8)
	return b
}

// A node with a wrong key ends and keeps its data. A node with a corrupt registry must be rebuilt.
func TestFlippedBitInAKeyRegistryIsNoWrongKey(t *testing.T) {
	opt, good := encryptedFiles(t, badger.KeyRegistryFileName)
	wrong := [][]byte{[]byte("another key 1234")}
	if _, err := dbdir.MasterKey(opt.Dir, wrong); !errors.Is(err, badger.ErrEncryptionKeyMismatch) || errors.Is(err, dbdir.ErrCorrupt) {
		t.Errorf("a wrong key: %v", err)
	}
	for bit := range 8 * len(good) {
		if err := os.WriteFile(filepath.Join(opt.Dir, badger.KeyRegistryFileName), flipped(good, bit), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := dbdir.MasterKey(opt.Dir, [][]byte{testMasterKey})
		if err == nil {
			_, err = dbdir.DataKeys(opt, badger.Manifest{})
		}
		if !errors.Is(err, dbdir.ErrCorrupt) {
			t.Fatalf("bit %d: %v", bit, err)
		}
	}
}

// With a wrong initialisation vector all checksums match, and Badger would drop every acknowledged entry of the file.
func TestFlippedBitInTheHeaderOfAnEncryptedLogIsCorruption(t *testing.T) {
	opt, good := encryptedFiles(t, "000000.vlog")
	keys, err := dbdir.DataKeys(opt, badger.Manifest{})
	if err != nil {
		t.Fatal(err)
	}
	check := logCheck{newest: true, synced: true, keys: keys}
	if _, what := check.findCorruption(good); what != "" {
		t.Fatalf("the intact file: %s", what)
	}
	for bit := 8 * 8; bit < 8*dbdir.LogHeaderBytes; bit++ { // after the id of the key
		if _, what := check.findCorruption(flipped(good, bit)); what == "" {
			t.Errorf("bit %d goes unnoticed", bit)
		}
	}
}
