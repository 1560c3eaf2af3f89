package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/badgertest"
)

func TestGuard(t *testing.T) {
	there := t.TempDir()
	badgertest.Fill(t, there, 10).Close()
	for _, c := range []struct {
		name    string
		dir     string
		open    func() error
		corrupt bool
	}{
		{"success", there, func() error { return nil }, false},
		{"decoding", there, func() error { return errors.New("binary: varint overflows a 64-bit integer") }, true},
		{"panic", there, func() error { return fmt.Errorf("%d", make([]byte, 1)[len(there)]) }, true},
		{"corruption, told already", there, func() error { return fmt.Errorf("x: %w", dbdir.ErrCorrupt) }, true},
		{"nothing there yet", t.TempDir(), func() error { return errors.New("a bad option") }, false},
		{"I/O", there, func() error { return &os.PathError{Op: "read", Path: "f", Err: syscall.EIO} }, false},
		{"I/O in Badger's words", there, func() error { return fmt.Errorf("Unable to replay. Error=%v", syscall.EIO) }, false},
		{"full disk in Badger's words", there, func() error { return fmt.Errorf("flush error: %+v", syscall.ENOSPC) }, false},
		{"no space", there, func() error { return fmt.Errorf("x: %w", dbdir.ErrNoSpace) }, false},
		{"another key", there, func() error { return badger.ErrEncryptionKeyMismatch }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := Guard(badgertest.Options(c.dir), c.open)
			if errors.Is(err, dbdir.ErrCorrupt) != c.corrupt || (err == nil) != (c.name == "success") {
				t.Errorf("got %v, corrupt should be %v", err, c.corrupt)
			}
		})
	}
	// Errors of a real lock are not corruption either.
	db, err := badger.Open(badgertest.Options(there))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := Recover(badgertest.Options(there)); err == nil || errors.Is(err, dbdir.ErrCorrupt) {
		t.Errorf("recovery of a database that is open: %v", err)
	}
}

// TestValueLogCorruption: in a log that was synced after each write, every changed byte is reported as corruption, but an end
// that a crash has torn is not.
func TestValueLogCorruption(t *testing.T) {
	dir := t.TempDir()
	db := badgertest.Fill(t, dir, 30)
	if err := db.Sync(); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(filepath.Join(dir, "000000.vlog"))
	if err != nil {
		t.Fatal(err)
	}
	synced, unsynced := logCheck{newest: true, synced: true}, logCheck{newest: true}
	if at, what := synced.findCorruption(b); what != "" || at != len(b) {
		t.Fatalf("sound, but at %d of %d: %s", at, len(b), what)
	}
	for i := dbdir.LogHeaderBytes; i < len(b); i++ {
		for _, mask := range []byte{0xff, 0x80, 0x40, 0x01} {
			d := bytes.Clone(b)
			d[i] ^= mask
			if _, what := synced.findCorruption(d); what == "" {
				t.Errorf("byte %d of %d ^ %#x goes unnoticed", i, len(b), mask)
			}
			if d[len(d)-1] == 0 {
				continue // then the end of the last write can't be told from the zeros after it
			}
			if _, what := synced.findCorruption(append(d, make([]byte, 200)...)); what == "" {
				t.Errorf("byte %d of %d ^ %#x, then zeros, goes unnoticed", i, len(b), mask)
			}
		}
	}
	for size := dbdir.LogHeaderBytes; size < len(b); size++ {
		for _, c := range []logCheck{synced, unsynced} {
			if at, what := c.findCorruption(b[:size]); what != "" {
				t.Fatalf("cut at %d: %d, %s", size, at, what)
			}
		}
		grown := append(bytes.Clone(b[:size]), make([]byte, 200)...)
		if at, what := synced.findCorruption(grown); what != "" {
			t.Fatalf("cut at %d, then zeros: %d, %s", size, at, what)
		}
	}
	// Without syncs any data may be missing, but impossible lengths are corruption.
	hole := bytes.Clone(b)
	clear(hole[len(b)/3 : len(b)/2])
	if at, what := unsynced.findCorruption(hole); what != "" {
		t.Errorf("unsynced with a hole: %d, %s", at, what)
	}
	if _, what := synced.findCorruption(hole); what == "" {
		t.Error("a hole in a synced log goes unnoticed")
	}
	copy(hole[dbdir.LogHeaderBytes+3:], []byte{0xff, 0xff, 0xff, 0xff, 0x0f})
	if _, what := unsynced.findCorruption(hole); what == "" {
		t.Error("a value of 4 GiB is believed")
	}
	if _, what := (logCheck{synced: true}).findCorruption(b[:len(b)-1]); what == "" {
		t.Error("a file that is followed by others may end anywhere")
	}
}

func TestTableThatCannotBeOpenedIsAnError(t *testing.T) {
	t.Parallel()
	dir := badgertest.Deep(t, badgertest.Plain)
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(tables) < 4 {
		t.Fatal(tables, err)
	}
	// Root may open any file, but no directory.
	if err := errors.Join(os.Remove(tables[0]), os.Mkdir(tables[0], 0o700)); err != nil {
		t.Fatal(err)
	}
	for range 50 { // Badger opens the tables in random order
		if _, err := OpenManaged(dbdir.OnlyThroughTree(badgertest.DeepOptions(dir))); err == nil || !strings.Contains(err.Error(), tables[0]) {
			t.Fatalf("got %v, want an error that names %s", err, tables[0])
		}
	}
}
