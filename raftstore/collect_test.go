package raftstore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

const inTable, inValueLog = 8 << 10, 20 << 10 // sizes of entries

// collectableLog returns a running store whose oldest value log is mostly garbage. It begins with the deleted entries 1
// to 110, and holds the only copy of the entries 111 to 120. More files follow it than each start checks.
func collectableLog(t *testing.T, keys [][]byte) (*Store, Config) {
	t.Helper()
	cfg := testConfig(t, t.TempDir())
	cfg.CacheBytes, cfg.ValueLogFileBytes, cfg.GCInterval, cfg.EncryptionKeys = -1, 1<<20, time.Hour, keys
	cfg.OnFatal, cfg.seams.exactLogs = func(error) {}, true
	cfg.StallTimeout = time.Minute
	s := mustOpen(t, cfg)
	err := s.logDB.Hold(t.Context(), func() error {
		mustStore(t, s.Logs(), entries(1, 110, 1, inTable))
		mustStore(t, s.Logs(), entries(111, 120, 1, inValueLog))
		for i := uint64(121); i < 141; i += 2 {
			mustStore(t, s.Logs(), entries(i, i+1, 1, 520<<10))
		}
		return s.Logs().DeleteRange(1, 110)
	})
	if err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	return mustOpen(t, cfg), cfg
}

// collectOldest calls prepare, and collects until that fails or the oldest value log is gone.
func collectOldest(t *testing.T, s *Store, cfg Config, prepare func()) (gone bool, err error) {
	t.Helper()
	for i := 0; i < 200 && !gone && err == nil; i++ {
		err = s.logDB.Collect(t.Context(), func() error {
			if i == 0 {
				prepare()
			}
			return nil
		})
		gone = oldestIsGone(cfg)
	}
	return gone, err
}

func oldestIsGone(cfg Config) bool {
	_, err := os.Stat(filepath.Join(cfg.Dir, "log", "000000.vlog"))
	return err != nil
}

// awaitCompactions waits until the tables of the log stay as they are.
func awaitCompactions(t *testing.T, s *Store, cfg Config) {
	t.Helper()
	eventually(t, time.Minute, "the compactions have ended", func() bool {
		if s.logDB.LevelZero() >= s.logDB.opt.NumLevelZeroTables {
			return false
		}
		files, err := filepath.Glob(filepath.Join(cfg.Dir, "log", "*.sst"))
		return err == nil && len(files) == len(s.logDB.db.Tables(false))
	})
}

func TestCollectionKeepsLiveEntries(t *testing.T) {
	t.Parallel()
	for _, keys := range [][][]byte{nil, {bytes.Repeat([]byte{7}, 32)}} {
		s, cfg := collectableLog(t, keys)
		if gone, err := collectOldest(t, s, cfg, func() {}); !gone || err != nil {
			t.Fatalf("file deleted: %v, error: %v", gone, err)
		}
		checkRange(t, s.Logs(), 111, 120, 1, inValueLog)
	}
}

// TestCollectionStopsAtCorruption: Badger would take the live entries for garbage, and delete their file.
func TestCollectionStopsAtCorruption(t *testing.T) {
	t.Parallel()
	for extension, choose := range map[string]func([]byte) int{
		".vlog": func(b []byte) int { return 8 * bytes.Index(b, entry(110, 1, inTable).Data) },
		// The last byte of the index in the key of entry 113, and the beginning of the timestamp.
		".sst": func(b []byte) int { return 8*bytes.LastIndex(b, []byte("\x71\xff\xff\xff\xff\xff\xff\xff")) + 7 },
	} {
		t.Run(extension, func(t *testing.T) {
			for range 10 {
				s, cfg := collectableLog(t, nil)
				late := false // the store collects by itself soon after it opens
				gone, err := collectOldest(t, s, cfg, func() {
					if late = oldestIsGone(cfg); !late {
						awaitCompactions(t, s, cfg)
						rot(t, cfg, extension, choose)
					}
				})
				if late {
					continue
				}
				if gone || !errors.Is(err, ErrCorrupt) {
					t.Fatalf("file deleted: %v, error: %v", gone, err)
				}
				checkNextStarts(t, cfg)
				return
			}
			t.Fatal("the store collected the file before the test could corrupt it")
		})
	}
}
