package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/test/long"
)

// toggleBit flips a bit of a file in place.
func toggleBit(t *testing.T, path string, bit int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	var b [1]byte
	_, err = f.ReadAt(b[:], bit/8)
	must(t, err)
	b[0] ^= 1 << (bit % 8)
	_, err = f.WriteAt(b[:], bit/8)
	must(t, errors.Join(err, f.Close()))
}

// rottable returns a running engine that survives errors, with keys that were written, replaced and deleted in
// different tables. Its values are short, so that most bits belong to keys, flags and offsets.
func rottable(t *testing.T, change func(*Config)) (*Engine, model) {
	t.Helper()
	dir, want := freshDir(t), model{}
	still := func(c *Config) {
		c.OnFatal = nil
		c.tune = func(o badger.Options) badger.Options {
			return o.WithNumCompactors(0).WithBlockSize(512)
		}
		c.BlockCacheBytes = -1
	}
	for step := 1; step <= 3; step++ {
		var entries []entry
		for i := 0; i < 150; i += step {
			entries = append(entries, entry{key: fmt.Sprintf("k%03d", i), value: fmt.Sprint(step), del: step == 2})
		}
		e := open(t, dir, change, still)
		e.tree.FlushesEarly = false // it would join the tables
		commitAll(t, e, "", entries...)
		want.apply(entries...)
		must(t, e.Close())
	}
	e := open(t, dir, change, still)
	scan(t, read(t, e), ScanOptions{}) // a block that has been verified once can still rot
	return e, want
}

// TestFlippedBitsInARunningEngine flips bits anywhere in the tables, one at a time. Every read must return the right
// result or ErrCorrupt.
func TestFlippedBitsInARunningEngine(t *testing.T) {
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	for name, change := range map[string]func(*Config){
		"plain":     func(*Config) {},
		"snappy":    func(c *Config) { c.Compression = "snappy" },
		"zstd":      func(c *Config) { c.Compression = "zstd" },
		"encrypted": func(c *Config) { c.EncryptionKeys = [][]byte{[]byte("0123456789abcdef")} },
	} {
		t.Run(name, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 2))
			e, want := rottable(t, change)
			r := read(t, e) // stays usable after the engine has failed
			tables, err := filepath.Glob(filepath.Join(e.cfg.Dir, "*.sst"))
			must(t, err)
			flips, noticed := long.Size(50, 200), 0
			for range flips {
				path := tables[rnd.IntN(len(tables))]
				info, err := os.Stat(path)
				must(t, err)
				bit := rnd.Int64N(8 * info.Size())
				toggleBit(t, path, bit)
				e.parkAll()
				if readEverything(t, r, want) {
					noticed++
				}
				toggleBit(t, path, bit)
			}
			if noticed < flips/4 || !errors.Is(e.Err(), ErrCorrupt) {
				t.Errorf("%d flips were noticed, and the engine reports %v", noticed, e.Err())
			}
		})
	}
}

// readEverything reads each key, and scans in all ways. It reports whether a read has returned ErrCorrupt.
func readEverything(t *testing.T, r *Reader, want model) (corrupt bool) {
	t.Helper()
	errs := []error{
		scanCorrupt(t, r, want, ScanOptions{}), scanCorrupt(t, r, want, ScanOptions{Reverse: true}),
		scanCorrupt(t, r, want, ScanOptions{KeysOnly: true, Start: []byte("k070")}),
		scanCorrupt(t, r, want, ScanOptions{KeysOnly: true, Reverse: true, End: []byte("k070")}),
	}
	for i := range 150 {
		key := fmt.Sprintf("k%03d", i)
		got, found, err := r.Get([]byte(key))
		if value, exists := want[key]; err == nil && (found != exists || string(got) != value) {
			t.Fatalf("get %s: found %v, %q, want %q", key, found, got, value)
		}
		errs = append(errs, err)
	}
	for _, err := range errs {
		if corrupt = corrupt || err != nil; err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
	}
	return corrupt
}

// TestMergeStopsAtAFlippedBit: a merge must not write the corrupt key into a table with valid checksums.
func TestMergeStopsAtAFlippedBit(t *testing.T) {
	e := open(t, freshDir(t), func(c *Config) { c.OnFatal, c.BlockCacheBytes = nil, -1 })
	commitAll(t, e, "", put("lock", "alice"))
	must(t, e.Compact(t.Context()))
	tables, err := filepath.Glob(filepath.Join(e.cfg.Dir, "*.sst"))
	must(t, err)
	for _, path := range tables {
		b, err := os.ReadFile(path)
		must(t, err)
		if at := strings.Index(string(b), "lock"); at >= 0 {
			toggleBit(t, path, 8*int64(at+3))
		}
	}
	if err := e.Compact(t.Context()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("merge: %v", err)
	}
	if _, err := Open(testConfig(t, copyDir(t, e.cfg.Dir))); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the next start: %v", err)
	}
}
