package raftstore

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/test/long"
)

// rottingLog returns a running store without a cache, whose entries 1 to 200 are in a table. With size above the
// threshold, their data is in the value log.
func rottingLog(t *testing.T, size int) (*Store, Config) {
	t.Helper()
	cfg := testConfig(t, t.TempDir())
	cfg.CacheBytes, cfg.ValueLogFileBytes, cfg.OnFatal = -1, 1<<20, func(error) {}
	s := mustOpen(t, cfg)
	for first := uint64(1); first <= 200; first += 20 {
		mustStore(t, s.Logs(), entries(first, first+19, 1, size))
	}
	mustClose(t, s)
	return mustOpen(t, cfg), cfg
}

// rot flips a bit in the log's oldest file with the given extension in which choose selects one. choose returns a negative
// number for other files.
func rot(t *testing.T, cfg Config, extension string, choose func(content []byte) (bit int)) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(cfg.Dir, "log", "*"+extension))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		bit := choose(content)
		if bit < 0 {
			continue
		}
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte{content[bit/8] ^ 1<<(bit%8)}, int64(bit/8))
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatalf("none of the files %v has the bit", paths)
}

// inEntry selects a bit in the data of entry 5.
func inEntry(size int) func([]byte) int {
	return func(content []byte) int { return 8 * bytes.Index(content, entry(5, 1, size).Data) }
}

// TestFlippedBitsInARunningLog: a leader must never send an entry that differs from the one that it has stored.
func TestFlippedBitsInARunningLog(t *testing.T) {
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for range 10 {
		s, cfg := rottingLog(t, 100)
		rot(t, cfg, ".sst", func(content []byte) int { return rnd.IntN(8 * len(content)) })
		for i := uint64(1); i <= 200; i++ {
			var got raft.Log
			err := s.Logs().GetLog(i, &got)
			if err == nil {
				err = sameEntry(&got, entry(i, 1, 100))
			}
			if err != nil && (!errors.Is(err, ErrCorrupt) || s.supervisor.Err() == nil) {
				t.Fatalf("%v; the store reports %v", err, s.supervisor.Err())
			}
		}
	}
}

// TestCorruptEntryIsFoundAtTheNextStart: otherwise the node would start, lead, and stop at the same entry, again and again.
func TestCorruptEntryIsFoundAtTheNextStart(t *testing.T) {
	for extension, size := range map[string]int{".sst": 100, ".vlog": 20 << 10} {
		t.Run(extension, func(t *testing.T) {
			s, cfg := rottingLog(t, size)
			rot(t, cfg, extension, inEntry(size))
			if err := s.Logs().GetLog(5, new(raft.Log)); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("GetLog: %v", err)
			}
			checkNextStarts(t, cfg)
		})
	}
}

// TestLostValueLogIsFoundAtTheNextStart: Badger reads the entries of a missing file as empty.
func TestLostValueLogIsFoundAtTheNextStart(t *testing.T) {
	s, cfg := rottingLog(t, 20<<10)
	mustClose(t, s)
	if err := os.Remove(filepath.Join(cfg.Dir, "log", "000000.vlog")); err != nil {
		t.Fatal(err)
	}
	if err := mustOpen(t, cfg).Logs().GetLog(5, new(raft.Log)); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("GetLog: %v", err)
	}
	checkNextStarts(t, cfg)
}

// checkNextStarts opens a copy of a failed store, whose directory stays locked, and expects ErrCorrupt each time.
func checkNextStarts(t *testing.T, cfg Config) {
	t.Helper()
	failed := cfg.Dir
	cfg.Dir = t.TempDir()
	if err := os.CopyFS(cfg.Dir, os.DirFS(failed)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := Open(cfg); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("Open: %v", err)
		}
	}
}

// TestDeletionVerifiesWhatItReads: raft-badger deletes the keys that it finds in the tables.
func TestDeletionVerifiesWhatItReads(t *testing.T) {
	for _, hi := range []uint64{10, 200} {
		s, cfg := rottingLog(t, 100)
		rot(t, cfg, ".sst", inEntry(100))
		if err := s.Logs().DeleteRange(1+hi/100, hi); !errors.Is(err, ErrCorrupt) {
			t.Errorf("deletion up to %d: %v", hi, err)
		}
	}
}

// TestWrongReadIsNoticed: the disk returns a wrong bit only while raft-badger reads, and the right one before and after.
func TestWrongReadIsNoticed(t *testing.T) {
	// flicker reopens a log whose table has the chosen bit wrong during each call of raft-badger.
	flicker := func(t *testing.T, choose func([]byte) int) *Store {
		s, cfg := rottingLog(t, 100)
		mustClose(t, s)
		var armed bool
		bit := -1
		toggle := func() {
			if armed {
				rot(t, cfg, ".sst", func(content []byte) int {
					if bit < 0 {
						bit = choose(content)
					}
					return bit
				})
			}
		}
		cfg.seams.wrap = func(_ string, in inner) inner { return flickering{in, toggle} }
		s = mustOpen(t, cfg)
		armed = true
		return s
	}
	t.Run("get", func(t *testing.T) {
		var got raft.Log
		err := flicker(t, inEntry(100)).Logs().GetLog(5, &got)
		if err == nil {
			err = sameEntry(&got, entry(5, 1, 100))
		}
		if err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
	})
	t.Run("delete", func(t *testing.T) {
		// With this bit, the key of entry 5 names entry 133, where the deletion stops.
		s := flicker(t, func(content []byte) int {
			data := bytes.Index(content, entry(5, 1, 100).Data)
			return 8*bytes.LastIndex(content[:data], []byte{5, 0xff, 0xff, 0xff, 0xff}) + 7
		})
		if err := s.Logs().DeleteRange(1, 10); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("a deletion that has left entries returns %v", err)
		}
	})
}

// flickering calls toggle before and after each read and each deletion.
type flickering struct {
	inner
	toggle func()
}

func (f flickering) GetLog(index uint64, log *raft.Log) error {
	f.toggle()
	defer f.toggle()
	return f.inner.GetLog(index, log)
}

func (f flickering) DeleteRange(lo, hi uint64) error {
	f.toggle()
	defer f.toggle()
	return f.inner.DeleteRange(lo, hi)
}

// crashedLog returns the directory of a crashed store whose entries 1 to 100 are deleted. The tables cover the entries up to
// 200, and a replay reads those up to 220.
func crashedLog(t *testing.T, size int) Config {
	t.Helper()
	s, cfg := rottingLog(t, size)
	if err := s.Logs().DeleteRange(1, 100); err != nil {
		t.Fatal(err)
	}
	mustStore(t, s.Logs(), entries(201, 210, 1, size))
	mustStore(t, s.Logs(), entries(211, 220, 1, size))
	cfg.Dir = mustCopy(t, cfg.Dir)
	mustClose(t, s)
	return cfg
}

func TestCorruptDeletedEntryDoesNotPreventAStart(t *testing.T) {
	t.Parallel()
	for _, size := range []int{100, 20 << 10} { // in the file where the replay begins, and in an older one
		cfg := crashedLog(t, size)
		rot(t, cfg, ".vlog", inEntry(size))
		checkRange(t, mustOpen(t, cfg).Logs(), 101, 220, 1, size)
	}
}

func TestDeletedEntriesAreNotReplayed(t *testing.T) {
	t.Parallel()
	const size = 100
	cfg := testConfig(t, t.TempDir())
	s := mustOpen(t, cfg)
	mustStore(t, s.Logs(), entries(1, 200, 1, size))
	if err := s.Logs().DeleteRange(1, 100); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(10 * time.Second); s.logDB.LevelZero() == 0 && time.Now().Before(end); {
		runtime.Gosched()
	}
	mustStore(t, s.Logs(), entries(201, 220, 1, size))
	cfg.Dir = mustCopy(t, cfg.Dir) // as after a crash
	rot(t, cfg, ".vlog", inEntry(size))
	checkRange(t, mustOpen(t, cfg).Logs(), 101, 220, 1, size)
}

func TestCorruptDeletedEntryHidesNoLaterCorruption(t *testing.T) {
	t.Parallel()
	const size = 100
	for name, spoil := range map[string]func(b []byte, at int){
		"a flipped bit":                   func(b []byte, at int) { b[at] ^= 1 },
		"zeros across the replay's start": func(b []byte, at int) { clear(b[1000:at]) },
	} {
		cfg := crashedLog(t, size)
		rot(t, cfg, ".vlog", inEntry(size))
		path := filepath.Join(cfg.Dir, "log", "000000.vlog")
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		spoil(b, bytes.Index(b, entry(205, 1, size).Data))
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(cfg); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
