package crash

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// FlipInTables changes a bit of text in the open tables of a data store. Badger does not compare its checksums again.
func FlipInTables(t *testing.T, dir string, text []byte) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(dir, "gen-*", "db", "*.sst"))
	if err != nil {
		t.Fatal(err)
	}
	flipped := false
	for _, path := range tables {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		at := bytes.Index(b, text)
		if at < 0 {
			continue
		}
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte{b[at] ^ 4}, int64(at))
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		flipped = true
	}
	if !flipped {
		t.Fatal("the value is in no table")
	}
}
