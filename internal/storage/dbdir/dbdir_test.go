package dbdir_test

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/badgertest"
)

func TestCheckTables(t *testing.T) {
	for _, c := range []struct {
		name         string
		corruptFiles func(dir, table string) error
		clean        bool
		corrupt      bool
	}{
		{"sound", func(string, string) error { return nil }, true, false},
		{"missing table", func(_, table string) error { return os.Remove(table) }, false, true},
		{"missing table, clean", func(_, table string) error { return os.Remove(table) }, true, true},
		{"unnamed table after a crash", addTable, false, false},
		{"unnamed table after a clean close", addTable, true, true},
		{"no manifest", func(dir, _ string) error { return os.Remove(filepath.Join(dir, badger.ManifestFilename)) }, false, true},
		{"corrupt manifest", func(dir, _ string) error {
			path := filepath.Join(dir, badger.ManifestFilename)
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			data[len(data)-3] ^= 1
			return os.WriteFile(path, data, 0o600)
		}, false, true},
		{"other files", func(dir, _ string) error {
			return os.WriteFile(filepath.Join(dir, "notes.sst"), nil, 0o600)
		}, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			badgertest.Fill(t, dir, 100).Close()
			tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
			if err != nil || len(tables) == 0 {
				t.Fatal(tables, err)
			}
			if err := c.corruptFiles(dir, tables[0]); err != nil {
				t.Fatal(err)
			}
			err = dbdir.CheckTables(dir, c.clean)
			if errors.Is(err, dbdir.ErrCorrupt) != c.corrupt || (err != nil) != c.corrupt {
				t.Errorf("got %v, corrupt should be %v", err, c.corrupt)
			}
		})
	}
}

func addTable(dir, _ string) error {
	return os.WriteFile(filepath.Join(dir, "000777.sst"), []byte("half a table"), 0o600)
}

func TestLogger(t *testing.T) {
	var out bytes.Buffer
	l := dbdir.Logger(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelInfo})), "data")
	l.Debugf("quiet %d", 1)
	l.Infof("All %d tables opened", 3)
	l.Infof("Truncating vlog file %s to offset: %d", "f", 7)
	l.Warningf("odd\n")
	l.Errorf("bad %s", "thing")
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	want := []string{`WARN msg="badger: Truncating vlog file f to offset: 7" database=data`, `WARN msg="badger: odd" database=data`, `ERROR msg="badger: bad thing" database=data`}
	if len(lines) != len(want) {
		t.Fatalf("got %q", lines)
	}
	for i := range want {
		if !strings.HasSuffix(lines[i], want[i]) {
			t.Errorf("got %q, want %q", lines[i], want[i])
		}
	}
	dbdir.Logger(nil, "x").Errorf("goes nowhere")
}

func TestFreeBytes(t *testing.T) {
	dir := t.TempDir()
	free, err := dbdir.FreeBytes(dir)
	if err != nil || free == 0 {
		t.Fatal(free, err)
	}
	if _, err := dbdir.FreeBytes(filepath.Join(dir, "missing")); err == nil {
		t.Error("a missing directory has free space")
	}
}

// TestManifestLengths: after a corrupt length, Badger silently ignores the rest of the manifest. The corruption must be
// reported.
func TestManifestLengths(t *testing.T) {
	from := t.TempDir()
	for range 3 { // each leaves a table
		badgertest.Fill(t, from, 100).Close()
	}
	const magicBytes = 8
	whole, err := os.ReadFile(filepath.Join(from, badger.ManifestFilename))
	if err != nil {
		t.Fatal(err)
	}
	dir := badgertest.Crashed(t, from)
	path := filepath.Join(dir, badger.ManifestFilename)
	changes := 0
	for at := magicBytes; at+8 <= len(whole); changes++ {
		length := int(whole[at+3])
		for longer := 1; length+longer <= 255 && length+longer <= len(whole); longer += 3 {
			b := bytes.Clone(whole)
			b[at+3] = byte(length + longer)
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := dbdir.CheckTables(dir, false); !errors.Is(err, dbdir.ErrCorrupt) {
				t.Fatalf("length of the change at %d is %d instead of %d: %v", at, length+longer, length, err)
			}
		}
		at += 8 + length
	}
	if changes < 3 {
		t.Fatalf("%d changes", changes)
	}
	// An incomplete last change is a normal trace of a crash.
	for cut := range 6 {
		if err := os.WriteFile(path, append(bytes.Clone(whole), whole[magicBytes:magicBytes+9+cut]...), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := dbdir.CheckTables(dir, false); err != nil {
			t.Fatalf("%d bytes of a change: %v", 9+cut, err)
		}
	}
}

// If the file system can't tell where the content of a value log ends, all of the file must be checked.
func TestContentEnd(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write([]byte("entries")); err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(64 << 20); err != nil {
		t.Fatal(err)
	}
	if end := dbdir.ContentEnd(f); end < int64(len("entries")) {
		t.Errorf("the content ends at %d", end)
	}
	f.Close()
	if end := dbdir.ContentEnd(f); end < 64<<20 {
		t.Errorf("after an error, the content ends at %d", end)
	}
}
