package supervisor

import (
	"errors"
	"log/slog"
	"os"
	"testing"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/badgertest"
)

// A link to a device that can't be synced shows whether a write syncs the file of that name.
func TestWriteSyncsANewValueLog(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dbdir.LogPath(dir, 7), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	badgertest.SkipIfNullSyncs(t)
	k, err := New(Config{Dir: dir, FreeBytes: dbdir.FreeBytes, OnFatal: func(error) {}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	newest := uint32(7)
	d := k.Add(DatabaseConfig{
		Dir: dir, MaxLevelZero: 1, LevelZero: func() int { return 0 }, NewestLog: func() uint32 { return newest },
	})
	if err := d.Write("commit", func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	if err := d.Write("commit", func() error { newest++; return os.Symlink(os.DevNull, dbdir.LogPath(dir, 8)) }); !errors.Is(err, ErrFailed) {
		t.Errorf("the write that began a file ended with %v, so it did not sync the file", err)
	}
}
