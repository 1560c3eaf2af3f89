package badgerkit

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	badger "github.com/dgraph-io/badger/v2"
)

func TestGuard(t *testing.T) {
	there := t.TempDir()
	fill(t, there, 10).Close()
	for _, c := range []struct {
		name    string
		dir     string
		open    func() error
		corrupt bool
	}{
		{"success", there, func() error { return nil }, false},
		{"decoding", there, func() error { return errors.New("binary: varint overflows a 64-bit integer") }, true},
		{"panic", there, func() error { return fmt.Errorf("%d", make([]byte, 1)[len(there)]) }, true},
		{"corruption, told already", there, func() error { return fmt.Errorf("x: %w", ErrCorrupt) }, true},
		{"nothing there yet", t.TempDir(), func() error { return errors.New("a bad option") }, false},
		{"I/O", there, func() error { return &os.PathError{Op: "read", Path: "f", Err: syscall.EIO} }, false},
		{"I/O in Badger's words", there, func() error { return fmt.Errorf("Unable to replay. Error=%v", syscall.EIO) }, false},
		{"full disk in Badger's words", there, func() error { return fmt.Errorf("flush error: %+v", syscall.ENOSPC) }, false},
		{"no space", there, func() error { return fmt.Errorf("x: %w", ErrNoSpace) }, false},
		{"another key", there, func() error { return badger.ErrEncryptionKeyMismatch }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := Guard(testOptions(c.dir), c.open)
			if errors.Is(err, ErrCorrupt) != c.corrupt || (err == nil) != (c.name == "success") {
				t.Errorf("got %v, corrupt should be %v", err, c.corrupt)
			}
		})
	}
	// Errors of a real lock are not corruption either.
	db, err := badger.Open(testOptions(there))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := Recover(testOptions(there)); err == nil || errors.Is(err, ErrCorrupt) {
		t.Errorf("recovery of a database that is open: %v", err)
	}
}

// TestManifestLengths: after a corrupt length, Badger silently ignores the rest of the manifest. The corruption must be
// reported.
func TestManifestLengths(t *testing.T) {
	from := t.TempDir()
	for range 3 { // each leaves a table
		fill(t, from, 100).Close()
	}
	const magicBytes = 8
	whole, err := os.ReadFile(filepath.Join(from, badger.ManifestFilename))
	if err != nil {
		t.Fatal(err)
	}
	dir := crashed(t, from)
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
			if err := CheckTables(dir, false); !errors.Is(err, ErrCorrupt) {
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
		if err := CheckTables(dir, false); err != nil {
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
	if end := contentEnd(f); end < int64(len("entries")) {
		t.Errorf("the content ends at %d", end)
	}
	f.Close()
	if end := contentEnd(f); end < 64<<20 {
		t.Errorf("after an error, the content ends at %d", end)
	}
}

// TestValueLogCorruption: in a log that was synced after each write, every changed byte is reported as corruption, but an end
// that a crash has torn is not.
func TestValueLogCorruption(t *testing.T) {
	dir := t.TempDir()
	db := fill(t, dir, 30)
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
	for i := logHeaderBytes; i < len(b); i++ {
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
	for size := logHeaderBytes; size < len(b); size++ {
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
	copy(hole[logHeaderBytes+3:], []byte{0xff, 0xff, 0xff, 0xff, 0x0f})
	if _, what := unsynced.findCorruption(hole); what == "" {
		t.Error("a value of 4 GiB is believed")
	}
	if _, what := (logCheck{synced: true}).findCorruption(b[:len(b)-1]); what == "" {
		t.Error("a file that is followed by others may end anywhere")
	}
}
