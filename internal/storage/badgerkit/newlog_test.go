package badgerkit

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	badger "github.com/dgraph-io/badger/v2"
)

// Some file systems write the length of a file before its content. After a power cut, the parts of a file that were not
// synced then hold old blocks of the disk.
func TestOldBlocksInTheUnsyncedEndAreNoCorruption(t *testing.T) {
	for name, c := range map[string]struct {
		file string
		old  []byte
	}{
		"the header of a new file": {"000001.vlog", bytes.Repeat([]byte("o"), logHeaderBytes)},
		"impossible lengths":       {"000000.vlog", bytes.Repeat([]byte{0xff}, sectorBytes)},
	} {
		t.Run(name, func(t *testing.T) {
			const keys = 30
			live := t.TempDir()
			fill(t, live, keys)
			dir := crashed(t, live)
			path := filepath.Join(dir, c.file)
			synced, _ := os.ReadFile(path) // a new file has no content
			if err := os.WriteFile(path, append(synced, c.old...), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := Recover(testOptions(dir)); err != nil {
				t.Fatal(err)
			}
			db := fill(t, dir, 0)
			if err := db.View(func(txn *badger.Txn) error { _, err := txn.Get(key(keys - 1)); return err }); err != nil {
				t.Errorf("the last key: %v", err)
			}
		})
	}
}

// A link to a device that can't be synced shows whether a write syncs the file of that name.
func TestWriteSyncsANewValueLog(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(logPath(dir, 7), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	skipIfNullSyncs(t)
	k, err := NewSupervisor(SupervisorConfig{Dir: dir, FreeBytes: FreeBytes, OnFatal: func(error) {}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	newest := uint32(7)
	d := k.Add(DatabaseConfig{
		Dir: dir, MaxLevelZero: 1, Tables: func(bool) []badger.TableInfo { return nil }, NewestLog: func() uint32 { return newest },
	})
	if err := d.Write("commit", func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	if err := d.Write("commit", func() error { newest++; return os.Symlink(os.DevNull, logPath(dir, 8)) }); !errors.Is(err, ErrFailed) {
		t.Errorf("the write that began a file ended with %v, so it did not sync the file", err)
	}
}

func skipIfNullSyncs(t *testing.T) {
	t.Helper()
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	if null.Sync() == nil {
		t.Skip("SKIPPED: this system syncs " + os.DevNull)
	}
}
