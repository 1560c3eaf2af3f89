package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/storage/supervisor"
	"github.com/settkv/sett/test/long"
)

// sealed appends the checksum of a votes file.
func sealed(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// If any byte of any file is corrupt, Open either succeeds with all acknowledged data or returns ErrCorrupt. Corruption of a
// big entry, which stays in the value log, may be found only when the entry is read.
func TestFlippedBytes(t *testing.T) {
	long.Test(t)
	const small, n = 300, 260
	s := mustOpen(t, testConfig(t, t.TempDir()))
	want := entries(1, n, 1, small)
	for i := range want {
		if i%20 == 10 {
			want[i] = entry(uint64(i+1), 1, 40<<10)
		}
	}
	newBallot.cast(t, s)
	mustStore(t, s.Logs(), want[:150])
	mustClose(t, s) // some of the data is in tables
	s = mustOpen(t, s.cfg)
	for from := 150; from < n; from += 10 {
		mustStore(t, s.Logs(), want[from:from+10])
	}
	crashed := mustCopy(t, s.cfg.Dir)
	mustClose(t, s)

	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 1))
	for _, c := range []struct{ name, dir string }{{"killed", crashed}, {"closed", s.cfg.Dir}} {
		for _, pattern := range []string{"log/*.sst", "log/*.vlog", "log/MANIFEST", "log/KEYREGISTRY", "stable/*.sst", "stable/*.vlog", "stable/MANIFEST"} {
			t.Run(c.name+" "+pattern, func(t *testing.T) {
				files, err := filepath.Glob(filepath.Join(c.dir, pattern))
				if err != nil || len(files) == 0 {
					if filepath.Dir(pattern) == "stable" && c.name == "killed" {
						return // no store was closed yet
					}
					t.Fatal(files, err)
				}
				corrupt := 0
				for _, file := range files {
					info, err := os.Stat(file)
					if err != nil {
						t.Fatal(err)
					}
					size := int(info.Size())
					offsets := []int{0, size / 3, size - 1, size - 5, size - 6, size - 20, rnd.IntN(size), rnd.IntN(size)}
					for _, at := range offsets {
						if at < 0 || at >= size {
							continue
						}
						dir := mustCopy(t, c.dir)
						mask := byte(1 + rnd.IntN(255))
						rel, err := filepath.Rel(c.dir, file)
						if err != nil {
							t.Fatal(err)
						}
						flip(t, filepath.Join(dir, rel), at, mask)
						if openCorrupt(t, dir, want, fmt.Sprintf("%s, byte %d of %d ^ %#x", rel, at, size, mask)) {
							corrupt++
						}
						os.RemoveAll(dir) //nolint:errcheck // only frees disk space
					}
				}
				t.Logf("%d files, %d times ErrCorrupt", len(files), corrupt)
			})
		}
	}
}

// openCorrupt opens a corrupt store and reports whether it returned ErrCorrupt. It fails the test if data is missing
// without an error, or with another error.
func openCorrupt(t *testing.T, dir string, want []*raft.Log, what string) (reported bool) {
	t.Helper()
	cfg := testConfig(t, dir)
	cfg.OnFatal = func(err error) {
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: latched with %v", what, err)
		}
	}
	s, err := Open(cfg)
	if err != nil {
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", what, err)
		}
		return true
	}
	defer abandon(s)
	newBallot.check(t, s)
	if first, last := s.Bounds(); first != want[0].Index || last != want[len(want)-1].Index {
		t.Errorf("%s: the log has %d to %d without an error", what, first, last)
		return false
	}
	for _, w := range want {
		var got raft.Log
		if err := s.Logs().GetLog(w.Index, &got); err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Errorf("%s: read entry %d: %v", what, w.Index, err)
			}
			return true
		}
		if err := sameEntry(&got, w); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	return false
}

// If a crash tears the last append at any byte, the store opens with everything before that append.
func TestTornAppendIsNotCorruption(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.seams.exactLogs = true
	s := mustOpen(t, cfg)
	newBallot.cast(t, s)
	mustStore(t, s.Logs(), entries(1, 20, 1, 100))
	path := filepath.Join("log", "000000.vlog")
	before, err := os.Stat(filepath.Join(s.cfg.Dir, path))
	if err != nil {
		t.Fatal(err)
	}
	mustStore(t, s.Logs(), entries(21, 24, 1, 200))
	crashed := mustCopy(t, s.cfg.Dir)
	after, err := os.Stat(filepath.Join(crashed, path))
	if err != nil {
		t.Fatal(err)
	}
	step := (after.Size() - before.Size()) / long.Size[int64](2, 9)
	for size := before.Size(); size < after.Size(); size += step {
		for _, zeros := range []int64{0, 500, 64 << 20} {
			dir := mustCopy(t, crashed)
			if err := errors.Join(os.Truncate(filepath.Join(dir, path), size), os.Truncate(filepath.Join(dir, path), size+zeros)); err != nil {
				t.Fatal(err)
			}
			s, err := Open(testConfig(t, dir))
			if err != nil {
				t.Fatalf("cut at %d of %d to %d, then %d zeros: %v", size, before.Size(), after.Size(), zeros, err)
			}
			if _, last := s.Bounds(); last != 20 {
				t.Errorf("cut at %d: the log ends with %d", size, last)
			}
			checkRange(t, s.Logs(), 1, 20, 1, 100)
			mustClose(t, s)
		}
	}
}

// A power cut during an append may lose any of its pages. The log opens with all acknowledged entries, and with the whole
// append or none of it.
func TestTornPagesAreNotCorruption(t *testing.T) {
	const acked, batch, page = 50, 12, 4096
	cfg := testConfig(t, t.TempDir())
	cfg.seams.exactLogs = true
	s := mustOpen(t, cfg)
	newBallot.cast(t, s)
	for i := uint64(1); i <= acked; i += 10 {
		mustStore(t, s.Logs(), entries(i, i+9, 1, 1000))
	}
	path := filepath.Join("log", "000000.vlog")
	before, err := os.Stat(filepath.Join(s.cfg.Dir, path))
	if err != nil {
		t.Fatal(err)
	}
	mustStore(t, s.Logs(), entries(acked+1, acked+batch, 1, 20<<10))
	crashed := mustCopy(t, s.cfg.Dir)
	whole, err := os.ReadFile(filepath.Join(crashed, path))
	if err != nil {
		t.Fatal(err)
	}
	from, size := int(before.Size()), len(whole)
	middle := (from + size) / 2 / page * page

	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 1))
	random := func(b []byte) []byte {
		keep := rnd.Float64()
		for at := from; at < size; at = (at/page + 1) * page {
			if rnd.Float64() > keep {
				clear(b[at:min((at/page+1)*page, size)])
			}
		}
		return b[:from+rnd.IntN(size-from+1)]
	}
	for i, tear := range slices.Repeat([]func([]byte) []byte{
		func(b []byte) []byte { clear(b[from : (from/page+1)*page]); return b },
		func(b []byte) []byte { clear(b[(from/page+1)*page:][:page]); return b },
		func(b []byte) []byte { clear(b[middle:][:page]); return b },
		func(b []byte) []byte { clear(b[middle:]); return b },
		func(b []byte) []byte { return b },
		random, random, random, random, random, random,
	}, 2) {
		dir := mustCopy(t, crashed)
		if err := os.WriteFile(filepath.Join(dir, path), tear(bytes.Clone(whole)), 0o600); err != nil {
			t.Fatal(err)
		}
		if i%2 == 0 { // the file had its whole length
			if err := os.Truncate(filepath.Join(dir, path), 64<<20); err != nil {
				t.Fatal(err)
			}
		}
		s, err := Open(testConfig(t, dir))
		if err != nil {
			t.Errorf("case %d: %v", i, err)
			continue
		}
		newBallot.check(t, s)
		checkRange(t, s.Logs(), 1, acked, 1, 1000)
		if _, last := s.Bounds(); last == acked+batch {
			checkRange(t, s.Logs(), acked+1, last, 1, 20<<10)
		} else if last != acked {
			t.Errorf("case %d: the log ends with %d", i, last)
		}
		mustClose(t, s)
	}
}

// Corruption of an entry that is only in the value log is found while the store runs.
func TestCorruptEntryLatchesAsCorrupt(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.CacheBytes = -1
	f := new(fatals)
	cfg.OnFatal = f.add
	s := mustOpen(t, cfg)
	defer abandon(s)
	mustStore(t, s.Logs(), entries(1, 3, 1, 50<<10))
	flip(t, filepath.Join(cfg.Dir, "log", "000000.vlog"), 60<<10, 0x20)
	// Badger writes the entries of a transaction in any order, so the corrupt one can be any of the three.
	var err error
	for i := uint64(1); i <= 3 && err == nil; i++ {
		var log raft.Log
		err = s.Logs().GetLog(i, &log)
	}
	if !errors.Is(err, ErrCorrupt) || !errors.Is(err, supervisor.ErrFailed) {
		t.Fatalf("GetLog: %v", err)
	}
	wantLatched(t, s, f, ErrCorrupt)
}
