package raftstore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

const inTable, inValueLog = 500, 20 << 10 // sizes of entries

// collectableLog returns a running store whose oldest value log has the entries 1 to 120, and the only copy of the last ten.
func collectableLog(t *testing.T, keys [][]byte) (*Store, Config) {
	t.Helper()
	cfg := testConfig(t, t.TempDir())
	cfg.CacheBytes, cfg.ValueLogFileBytes, cfg.GCInterval, cfg.EncryptionKeys = -1, 1<<20, time.Hour, keys
	cfg.OnFatal, cfg.seams.exactLogs = func(error) {}, true
	cfg.StallTimeout = time.Minute
	s := mustOpen(t, cfg)
	mustStore(t, s.Logs(), entries(1, 110, 1, inTable))
	mustStore(t, s.Logs(), entries(111, 120, 1, inValueLog))
	for i := uint64(121); i < 126; i++ {
		mustStore(t, s.Logs(), entries(i, i, 1, 900<<10))
	}
	mustClose(t, s) // writes the memtables
	return mustOpen(t, cfg), cfg
}

// collectOldest collects, and reports whether the oldest value log is gone.
func collectOldest(t *testing.T, s *Store, cfg Config) (gone bool, err error) {
	t.Helper()
	err = s.logDB.Collect(t.Context())
	_, missing := os.Stat(filepath.Join(cfg.Dir, "log", "000000.vlog"))
	return missing != nil, err
}

func TestCollectionKeepsLiveEntries(t *testing.T) {
	t.Parallel()
	for _, keys := range [][][]byte{nil, {bytes.Repeat([]byte{7}, 32)}} {
		s, cfg := collectableLog(t, keys)
		for _, deleted := range []uint64{5, 110, 120, 121} {
			if err := s.Logs().DeleteRange(1, deleted); err != nil {
				t.Fatal(err)
			}
			if gone, err := collectOldest(t, s, cfg); gone != (deleted == 121) || err != nil {
				t.Fatalf("after the deletion up to %d: file deleted: %v, error: %v", deleted, gone, err)
			}
		}
		mustClose(t, s)
		checkRange(t, mustOpen(t, cfg).Logs(), 122, 125, 1, 900<<10)
	}
}

// TestCollectionStopsAtCorruption: the live entries of a corrupt block must not count as deleted.
func TestCollectionStopsAtCorruption(t *testing.T) {
	t.Parallel()
	s, cfg := collectableLog(t, nil)
	db, err := handle(s.logDB.in.(portable).BadgerStore)
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, time.Minute, "the compactions have ended", func() bool {
		files, err := filepath.Glob(filepath.Join(cfg.Dir, "log", "*.sst"))
		return s.logDB.LevelZero() < s.logDB.opt.NumLevelZeroTables && err == nil && len(files) == len(db.Tables(false))
	})
	tables, err := filepath.Glob(filepath.Join(cfg.Dir, "log", "*.sst"))
	for _, path := range tables {
		b, readErr := os.ReadFile(path)
		if at := bytes.Index(b, entry(50, 1, inTable).Data); at >= 0 {
			b[at] ^= 1
			f, openErr := os.OpenFile(path, os.O_WRONLY, 0)
			_, writeErr := f.WriteAt(b[at:at+1], int64(at))
			err = errors.Join(err, readErr, openErr, writeErr, f.Close())
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	if gone, err := collectOldest(t, s, cfg); gone || !errors.Is(err, ErrCorrupt) {
		t.Errorf("file deleted: %v, error: %v", gone, err)
	}
}
