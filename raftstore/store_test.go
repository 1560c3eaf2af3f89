package raftstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/long"
)

// One transaction has space for a full batch with every memtable size, and both databases sync their writes.
func TestLimitsOfOptions(t *testing.T) {
	for _, mem := range []int64{2 << 20, 8 << 20, 16 << 20, 64 << 20} {
		c := Config{Dir: "x", MemTableBytes: mem}.withDefaults()
		o := c.logOptions()
		if got, limit := int64(64*o.ValueThreshold), o.MaxTableSize*15/100; got >= limit {
			t.Errorf("memtable %d: 64 entries below the threshold are %d bytes, a transaction takes %d", mem, got, limit)
		}
		for _, o := range []badger.Options{o, c.stableOptions()} {
			if !o.SyncWrites || !o.Truncate || o.Logger == nil || o.CompactL0OnClose || o.DetectConflicts {
				t.Errorf("unsafe options for %s", o.Dir)
			}
		}
	}
}

// size returns the number of cached entries and their bytes.
func (c *cache) size() (entries int, bytes int64) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.entries), c.bytes
}

// Replication reads recent entries from the cache, whose memory is bounded in bytes.
func TestCacheIsBounded(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.CacheBytes = 100 << 10
	var reads atomic.Int64
	cfg.seams.wrap = func(_ string, in inner) inner {
		return &hooked{inner: in, before: func(call string) error {
			if call == "get" {
				reads.Add(1)
			}
			return nil
		}}
	}
	s := mustOpen(t, cfg)
	const size = 1000
	for i := uint64(1); i <= 1000; i += 50 {
		mustStore(t, s.Logs(), entries(i, i+49, 1, size))
		if _, bytes := s.logs.cache.size(); bytes > cfg.CacheBytes {
			t.Fatalf("cache holds %d bytes, the bound is %d", bytes, cfg.CacheBytes)
		}
	}
	cached, _ := s.logs.cache.size()
	if cached < 80 || cached > 100 {
		t.Fatalf("cache holds %d entries of about %d bytes in %d", cached, size, cfg.CacheBytes)
	}
	checkRange(t, s.Logs(), 1000-uint64(cached)+1, 1000, 1, size)
	if n := reads.Load(); n != 0 {
		t.Fatalf("%d reads of cached entries went to the database", n)
	}
	checkRange(t, s.Logs(), 1, 50, 1, size)
	if n := reads.Load(); n != 50 {
		t.Fatalf("%d reads of the database for 50 old entries", n)
	}

	// After a suffix was deleted and written again, reads return the new entries.
	if err := s.Logs().DeleteRange(991, 1000); err != nil {
		t.Fatal(err)
	}
	var log raft.Log
	if err := s.Logs().GetLog(995, &log); !errors.Is(err, raft.ErrLogNotFound) {
		t.Fatalf("a deleted entry reads with %v", err)
	}
	mustStore(t, s.Logs(), entries(991, 1000, 2, size))
	checkRange(t, s.Logs(), 980, 990, 1, size)
	checkRange(t, s.Logs(), 991, 1000, 2, size)
	if term, err := s.Term(1000); err != nil || term != 2 {
		t.Fatalf("Term: %d, %v", term, err)
	}

	// An entry bigger than the cache is not cached and empties the cache.
	mustStore(t, s.Logs(), entries(1001, 1001, 2, 200<<10))
	if cached, bytes := s.logs.cache.size(); bytes != 0 || cached != 0 {
		t.Fatalf("cache: %d entries, %d bytes", cached, bytes)
	}
	checkRange(t, s.Logs(), 1001, 1001, 2, 200<<10)
}

func TestEntryTooBigIsRejected(t *testing.T) {
	s := mustOpen(t, testConfig(t, t.TempDir()))
	mustStore(t, s.Logs(), entries(1, 3, 1, 10))
	big := &raft.Log{Index: 5, Term: 1, Data: make([]byte, MaxEntryBytes+1)}
	if err := s.Logs().StoreLogs([]*raft.Log{entry(4, 1, 10), big}); !errors.Is(err, ErrEntryTooBig) {
		t.Fatalf("got %v", err)
	}
	checkBounds(t, s.Logs(), 1, 3) // nothing of the batch was written
	mustStore(t, s.Logs(), entries(4, 5, 1, 10))
}

// An entry of exactly the maximum size is accepted, together with small ones.
func TestMaxEntryFits(t *testing.T) {
	long.Test(t)
	s := mustOpen(t, testConfig(t, t.TempDir()))
	logs := entries(1, 3, 1, 10)
	logs = append(logs, &raft.Log{Index: 4, Term: 1, Data: make([]byte, MaxEntryBytes)})
	mustStore(t, s.Logs(), append(logs, entries(5, 6, 1, 10)...))
	mustClose(t, s)
	s = mustOpen(t, testConfig(t, filepath.Dir(s.logDB.opt.Dir)))
	checkBounds(t, s.Logs(), 1, 6)
}

// Open returns ErrHole for a log that lost entries in its middle.
func TestHoleIsFoundAtOpen(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, testConfig(t, dir))
	mustStore(t, s.Logs(), entries(1, 500, 1, 10))
	if err := s.logDB.in.DeleteRange(100, 101); err != nil { // below this layer
		t.Fatal(err)
	}
	mustClose(t, s)
	if _, err := Open(testConfig(t, dir)); !errors.Is(err, ErrHole) {
		t.Fatalf("open of a log with a hole: %v", err)
	}
}

// Open returns ErrCorrupt for missing tables, flipped bits in tables, and tables that a compaction left behind. It keeps
// the corrupt files.
func TestCorruptionIsFoundAtOpen(t *testing.T) {
	for name, corruptFiles := range map[string]func(tables []string) error{
		"missing table": func(tables []string) error { return os.Remove(tables[0]) },
		"no manifest": func(tables []string) error {
			return os.Remove(filepath.Join(filepath.Dir(tables[0]), badger.ManifestFilename))
		},
		"unnamed table after a clean close": func(tables []string) error {
			return os.WriteFile(filepath.Join(filepath.Dir(tables[0]), "000999.sst"), []byte("x"), 0o600)
		},
		"flipped bit": func(tables []string) error {
			data, err := os.ReadFile(tables[0])
			if err != nil {
				return err
			}
			data[len(data)/3] ^= 0x10
			return os.WriteFile(tables[0], data, 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s := mustOpen(t, testConfig(t, dir))
			mustStore(t, s.Logs(), entries(1, 2000, 1, 100))
			mustClose(t, s)
			tables, err := filepath.Glob(filepath.Join(dir, "log", "*.sst"))
			if err != nil || len(tables) == 0 {
				t.Fatalf("tables: %v, %v", tables, err)
			}
			if err := corruptFiles(tables); err != nil {
				t.Fatal(err)
			}
			s, err = Open(testConfig(t, dir))
			if err == nil {
				s.Close()
				t.Fatal("opened")
			}
			if !errors.Is(err, ErrCorrupt) {
				t.Errorf("not ErrCorrupt: %v", err)
			}
		})
	}
}

// Open reads the newest entries back, and so finds lost values of big entries in the value log.
func TestLostValueIsFoundAtOpen(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, testConfig(t, dir))
	mustStore(t, s.Logs(), entries(1, 10, 1, 50<<10))
	mustClose(t, s)
	vlogs, err := filepath.Glob(filepath.Join(dir, "log", "*.vlog"))
	if err != nil || len(vlogs) != 1 {
		t.Fatal(vlogs, err)
	}
	if err := os.Truncate(vlogs[0], 300<<10); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(testConfig(t, dir)); !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrHole) {
		t.Fatalf("open with lost values: %v", err)
	}
}

// TestReset checks that Reset deletes the log and keeps the vote.
func TestReset(t *testing.T) {
	for _, n := range []uint64{0, 5, 3000} {
		t.Run(fmt.Sprintf("%d entries", n), func(t *testing.T) {
			dir := t.TempDir()
			s := mustOpen(t, testConfig(t, dir))
			if err := s.Stable().SetUint64([]byte("CurrentTerm"), 4); err != nil {
				t.Fatal(err)
			}
			if n > 0 {
				mustStore(t, s.Logs(), entries(1, n, 1, 100))
			}
			if err := s.Reset(); err != nil {
				t.Fatal(err)
			}
			checkBounds(t, s.Logs(), 0, 0)
			mustStore(t, s.Logs(), entries(7000, 7010, 2, 100))
			mustClose(t, s)

			s = mustOpen(t, testConfig(t, dir))
			checkBounds(t, s.Logs(), 7000, 7010)
			checkRange(t, s.Logs(), 7000, 7010, 2, 100)
			if term, err := s.Stable().GetUint64([]byte("CurrentTerm")); err != nil || term != 4 {
				t.Fatalf("term: %d, %v", term, err)
			}
			left, err := filepath.Glob(filepath.Join(dir, "*"+deletedName+"*"))
			if err != nil || len(left) > 0 {
				t.Fatalf("left behind: %v, %v", left, err)
			}
		})
	}
}

// A crash right after the rename of a dropped log leaves an empty log. The next start removes the rest of the old one.
func TestDropCutOff(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, testConfig(t, dir))
	mustStore(t, s.Logs(), entries(1, 1000, 1, 100))
	mustClose(t, s)
	if err := os.Rename(filepath.Join(dir, "log"), filepath.Join(dir, "log"+deletedName+"1")); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, testConfig(t, dir))
	checkBounds(t, s.Logs(), 0, 0)
	if left, _ := filepath.Glob(filepath.Join(dir, "*"+deletedName+"*")); len(left) > 0 {
		t.Fatalf("left behind: %v", left)
	}
}

// raft's snapshot goroutine deletes entries while its main goroutine appends.
func TestAppendsDuringPrefixDeletion(t *testing.T) {
	s := mustOpen(t, testConfig(t, t.TempDir()))
	mustStore(t, s.Logs(), entries(1, 5000, 1, 20))
	done := make(chan error, 1)
	go func() { done <- s.Logs().DeleteRange(1, 4900) }()
	next, between := uint64(5001), 0
	for finished := false; !finished; {
		select {
		case err := <-done:
			if err != nil {
				t.Fatal(err)
			}
			finished = true
		default:
			mustStore(t, s.Logs(), entries(next, next+4, 1, 20))
			next += 5
			if first, _ := s.Bounds(); first > 1 && first <= 4900 {
				between++
			}
		}
	}
	if between == 0 {
		t.Error("no append ran between the chunks")
	}
	checkBounds(t, s.Logs(), 4901, next-1)
	checkRange(t, s.Logs(), 4901, next-1, 1, 20)
}

// Disk use stays bounded for small entries, which are in the tables, and for big ones, which are in the value log. The
// test appends ten times more than the log keeps.
func TestDiskStaysBounded(t *testing.T) {
	long.Test(t)
	for _, c := range []struct {
		name                string
		size, batch         int
		window, appendBytes uint64 // bytes of the entries that are kept, and of all appended ones
		limit               uint64
	}{
		{"small entries", 500, 200, 4000, 60 << 20, 30 << 20},
		{"big entries", 40 << 10, 8, 100, 160 << 20, 60 << 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := testConfig(t, t.TempDir())
			cfg.ValueLogFileBytes = 4 << 20
			cfg.GCInterval = 20 * time.Millisecond
			s := mustOpen(t, cfg)
			next, first, peak := uint64(1), uint64(1), uint64(0)
			data := entry(1, 1, c.size).Data
			for written := uint64(0); written < c.appendBytes; {
				var logs []*raft.Log
				for range c.batch {
					logs = append(logs, &raft.Log{Index: next, Term: 1, Data: data})
					next++
				}
				mustStore(t, s.Logs(), logs)
				written += uint64(c.batch * c.size)
				if next-first > 2*c.window {
					if err := s.Logs().DeleteRange(first, next-1-c.window); err != nil {
						t.Fatal(err)
					}
					first = next - c.window
					peak = max(peak, s.DiskBytes())
				}
			}
			eventually(t, 20*time.Second, "space is given back", func() bool { return s.DiskBytes() < c.limit })
			st := s.Stats()
			t.Logf("%d MiB appended, %d kept: peak %d MiB, at the end tables %d and value log %d MiB, %d files freed",
				c.appendBytes>>20, (c.window*uint64(c.size))>>20, peak>>20, st.LSMBytes>>20, st.ValueLogBytes>>20, st.CollectedFiles)
			if st.CollectedFiles == 0 {
				t.Error("no value-log file was freed")
			}
			f, l := s.Bounds()
			for i := f; i <= l; i += 37 {
				var log raft.Log
				if err := s.Logs().GetLog(i, &log); err != nil || len(log.Data) != c.size {
					t.Fatalf("entry %d: %d bytes, %v", i, len(log.Data), err)
				}
			}
			mustClose(t, s)
			checkSurvivors(t, cfg, f, l)
		})
	}
}

func checkSurvivors(t *testing.T, cfg Config, first, last uint64) {
	t.Helper()
	s := mustOpen(t, cfg)
	checkBounds(t, s.Logs(), first, last)
	mustClose(t, s)
	if !dbdir.WasCleanClose(s.logDB.opt.Dir) || !dbdir.WasCleanClose(s.stabDB.opt.Dir) {
		t.Error("not closed cleanly")
	}
}

func TestStats(t *testing.T) {
	s := mustOpen(t, testConfig(t, t.TempDir()))
	mustStore(t, s.Logs(), entries(3, 12, 1, 100))
	checkRange(t, s.Logs(), 3, 12, 1, 100)
	st := s.Stats()
	if st.Writes != 1 || st.ValueLogBytes == 0 || st.PendingWrites != 0 || s.FreeBytes() == 0 {
		t.Fatalf("%+v", st)
	}
	if s.DiskBytes() < st.ValueLogBytes {
		t.Fatal("DiskBytes is less than the value log")
	}
}

// Badger must not begin another value log before the newest one is full, however small the entries are.
func TestLogFilesBecomeFull(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.seams.exactLogs = true
	s := mustOpen(t, cfg)
	mustStore(t, s.Logs(), entries(1, 200, 1, 0))
	size := func() int64 {
		info, err := os.Stat(filepath.Join(cfg.Dir, "log", "000000.vlog"))
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}
	before := size()
	if err := s.Logs().DeleteRange(1, 100); err != nil {
		t.Fatal(err)
	}
	smallest := (size() - before) / 101 // 100 deletions and the end of their transaction
	if o := s.logDB.opt; int64(o.ValueLogMaxEntries)*smallest < o.ValueLogFileSize {
		t.Errorf("%d entries of %d bytes don't fill a file of %d", o.ValueLogMaxEntries, smallest, o.ValueLogFileSize)
	}
}
