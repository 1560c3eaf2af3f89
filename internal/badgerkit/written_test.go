package badgerkit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/table"
)

// TestTableThatIsNotOnDisk: the disk reports an error at the end of a table's write. The file can still be read from
// the page cache, but Badger continues without the table.
func TestTableThatIsNotOnDisk(t *testing.T) {
	dir := t.TempDir()
	fill(t, dir, 100)
	dir = crashed(t, dir)
	db, err := badger.Open(testOptions(dir)) // Close writes a table
	if err == nil {
		err = db.Close()
	}
	if err == nil {
		db, err = badger.Open(testOptions(dir))
	}
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	w := written{dir: dir, timeout: 50 * time.Millisecond}
	w.reset()
	if err := w.wait(); err != nil || w.last == 0 {
		t.Fatalf("%d tables: %v", w.last, err)
	}
	b, err := os.ReadFile(table.NewFilename(w.last, dir))
	if err != nil {
		t.Fatal(err)
	}
	w.begin()
	next := table.NewFilename(w.last, dir)
	if err := os.WriteFile(next, b, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := w.wait(); err == nil || !strings.Contains(err.Error(), filepath.Base(next)) {
		t.Errorf("a table that Badger has not opened: %v", err)
	}
}

// TestZerosAreNoIndex: if the disk was full, a table may be incomplete and end with zeros.
func TestZerosAreNoIndex(t *testing.T) {
	w := written{dir: t.TempDir()}
	if err := os.WriteFile(table.NewFilename(1, w.dir), make([]byte, 4096), 0o600); err != nil {
		t.Fatal(err)
	}
	if w.isWhole(1, nil) {
		t.Error("zeros count as a whole table")
	}
}
