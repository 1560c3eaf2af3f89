package engine

import (
	"bytes"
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

// TestFlippedBytes changes one byte of a file. Open must return ErrCorrupt or succeed. After a success, every later
// error must be ErrCorrupt too. No other error and no panic is allowed. The test does not check whether the newest,
// unsynced writes are still there; that is the state machine's task.
func TestFlippedBytes(t *testing.T) {
	long.Test(t)
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 1))
	for _, c := range []struct {
		name   string
		change func(*Config)
	}{
		{"plain", func(*Config) {}},
		{"snappy", func(c *Config) { c.Compression = "snappy" }},
		{"zstd", func(c *Config) { c.Compression = "zstd" }},
		{"encrypted", func(c *Config) { c.EncryptionKeys = [][]byte{[]byte("0123456789abcdef")} }},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := freshDir(t)
			e, err := Open(testConfig(t, dir, c.change))
			must(t, err)
			fill(t, e, 300, 20)
			must(t, e.Close())
			e, err = Open(testConfig(t, dir, c.change))
			must(t, err)
			commitAll(t, e, "last", put("dlast", "v"))
			killed := copyDir(t, dir)
			must(t, e.Close())

			for _, from := range []struct{ name, dir string }{{"killed", killed}, {"closed", dir}} {
				for _, pattern := range []string{"*.sst", "*.vlog", "MANIFEST", "KEYREGISTRY"} {
					files, err := filepath.Glob(filepath.Join(from.dir, pattern))
					must(t, err)
					if len(files) == 0 {
						t.Fatalf("no %s", pattern)
					}
					file := files[rnd.IntN(len(files))]
					b, err := os.ReadFile(file)
					must(t, err)
					size := len(b)
					for _, at := range []int{2, size / 2, size - 1, size - 5, size - 20, rnd.IntN(size), rnd.IntN(size)} {
						if at < 0 || at >= size {
							continue
						}
						mask := byte(1 + rnd.IntN(255))
						what := fmt.Sprintf("%s, %s, byte %d of %d ^ %#x", from.name, filepath.Base(file), at, size, mask)
						corrupted := copyDir(t, from.dir)
						b[at] ^= mask
						must(t, os.WriteFile(filepath.Join(corrupted, filepath.Base(file)), b, 0o600))
						b[at] ^= mask
						openCorrupt(t, testConfig(t, corrupted, c.change), what)
						must(t, os.RemoveAll(corrupted))
					}
				}
			}
		})
	}
}

func openCorrupt(t *testing.T, cfg Config, what string) {
	t.Helper()
	cfg.OnFatal = func(err error) {
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", what, err)
		}
	}
	e, err := Open(cfg)
	if err != nil {
		// A registry that is corrupt at its beginning looks like one with another key.
		sameAsWrongKey := len(cfg.EncryptionKeys) > 0 && errors.Is(err, badger.ErrEncryptionKeyMismatch)
		if !errors.Is(err, ErrCorrupt) && !sameAsWrongKey {
			t.Errorf("%s: %v", what, err)
		}
		return
	}
	if err := e.Close(); err != nil && !errors.Is(err, ErrCorrupt) {
		t.Errorf("%s: close: %v", what, err)
	}
}

// TestCorruptionIsFoundByTheFirstRead: Open does not verify every block. A read that needs a corrupt block must return an
// error instead of missing keys, and the next Open must fail.
func TestCorruptionIsFoundByTheFirstRead(t *testing.T) {
	dir := freshDir(t)
	e := open(t, dir)
	want := model{}
	var entries []entry
	for i := range 8000 {
		entries = append(entries, put(fmt.Sprintf("d%04d", i), strings.Repeat("v", 70+i%10)))
	}
	commitAll(t, e, "", entries...)
	want.apply(entries...)
	must(t, e.Close())
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	must(t, err)
	if len(tables) != 1 {
		t.Fatalf("%d tables", len(tables))
	}
	b, err := os.ReadFile(tables[0])
	must(t, err)
	// In a table, the key's timestamp follows its last digit. The timestamp begins with these bytes.
	digit := len(b)/2 + bytes.Index(b[len(b)/2:], []byte{0xff, 0xff, 0xff, 0xff}) - 1
	b[digit] ^= 1
	must(t, os.WriteFile(tables[0], b, 0o600))

	for name, find := range map[string]func(*testing.T, *Reader) error{
		"get": func(t *testing.T, r *Reader) (corruption error) {
			for key, value := range want {
				got, found, err := r.Get([]byte(key))
				if err == nil && string(got) != value {
					t.Fatalf("get %s: found %v, %q", key, found, got)
				}
				if err != nil {
					corruption = err
				}
			}
			return corruption
		},
		"scan":      func(t *testing.T, r *Reader) error { return scanCorrupt(t, r, want, ScanOptions{}) },
		"scan keys": func(t *testing.T, r *Reader) error { return scanCorrupt(t, r, want, ScanOptions{KeysOnly: true}) },
		"scan down": func(t *testing.T, r *Reader) error { return scanCorrupt(t, r, want, ScanOptions{Reverse: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			fatal := make(chan error, 1)
			corrupted := copyDir(t, dir)
			e := open(t, corrupted, func(c *Config) { c.OnFatal = func(err error) { fatal <- err } })
			r, err := e.Read()
			if err == nil {
				err = find(t, r)
			}
			if !errors.Is(err, ErrCorrupt) {
				t.Errorf("no corruption: %v", err)
			}
			if err := <-fatal; !errors.Is(err, ErrCorrupt) {
				t.Errorf("the engine reports %v", err)
			}
			if _, err := Open(testConfig(t, copyDir(t, corrupted))); !errors.Is(err, ErrCorrupt) {
				t.Errorf("the next start: %v", err)
			}
		})
	}
}

// scanCorrupt fails the test if a scan skips a key before it returns an error.
func scanCorrupt(t *testing.T, r *Reader, want model, opt ScanOptions) error {
	t.Helper()
	it := r.Scan(opt)
	defer it.Close()
	all, n := want.scan(opt), 0
	for ; it.Next(); n++ {
		if got := fmt.Sprintf("%s=%s", it.Key(), it.Value()); n >= len(all) || got != all[n] {
			t.Fatalf("entry %d is %.20q", n, got)
		}
	}
	if it.Err() == nil && n < len(all) {
		t.Errorf("%d of %d keys", n, len(all))
	}
	return it.Err()
}

// TestScrubTables corrupts a key in the files of a running engine. Without any read of the key, the
// scrub must report the corruption. It must not report tables that a merge removes meanwhile.
func TestScrubTables(t *testing.T) {
	dir := freshDir(t)
	e := open(t, dir)
	fill(t, e, 2000, 20)
	must(t, e.Compact(t.Context()))
	commitAll(t, e, "", put("rotten", ""))
	next := e.ScrubTables()
	if n, err := next(1); n == 0 || err != nil {
		t.Fatal(n, err)
	}
	must(t, e.Compact(t.Context()))
	for n := 1; n > 0; {
		var err error
		n, err = next(1)
		must(t, err)
	}

	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	must(t, err)
	for _, path := range tables {
		b, err := os.ReadFile(path)
		must(t, err)
		if at := bytes.Index(b, []byte("rotten")); at >= 0 {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			must(t, err)
			_, err = f.WriteAt([]byte("R"), int64(at))
			must(t, errors.Join(err, f.Close()))
		}
	}
	if _, err := e.ScrubTables()(1 << 30); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the pass over the tables: %v", err)
	}
	if _, err := Open(testConfig(t, copyDir(t, dir))); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the next start: %v", err)
	}
}

// TestCorruptionInAnOlderLog: a start replays several log files. Each of them, except the newest, was synced before the
// next one was created, so a corrupt byte there is corruption and not a torn write. It must not remove a commit from the
// middle of history.
func TestCorruptionInAnOlderLog(t *testing.T) {
	dir := freshDir(t)
	small := func(c *Config) { c.ValueLogFileBytes = 1 << 20 }
	e := open(t, dir, small)
	n := 0
	logs := func() []string {
		names, err := filepath.Glob(filepath.Join(dir, "*.vlog"))
		must(t, err)
		return names
	}
	for ; len(logs()) < 2; n++ {
		commitAll(t, e, "", put(fmt.Sprintf("d%04d", n), string(noise(10<<10))))
	}
	last := fmt.Sprintf("d%04d", n-1) // in the first file
	// The next commit makes Badger write the memtable to disk, without the last commit in the first file.
	commitAll(t, e, "", put("last", ""))
	eventually(t, "a table", func() bool { return len(e.db.Tables(false)) > 0 })
	killed := copyDir(t, dir)
	file := filepath.Join(killed, filepath.Base(logs()[0]))
	b, err := os.ReadFile(file)
	must(t, err)
	b[bytes.LastIndex(b, []byte(last))+100] ^= 1
	must(t, os.WriteFile(file, b, 0o600))
	for range 2 { // the first start must not destroy the evidence
		if _, err := Open(testConfig(t, killed, small)); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("open: %v", err)
		}
	}
}

// TestWrongKeyIsNotCorruption: a wrong encryption key must not match ErrCorrupt, or the node would discard its data.
func TestWrongKeyIsNotCorruption(t *testing.T) {
	encrypted := func(c *Config) { c.EncryptionKeys = [][]byte{[]byte("0123456789abcdef")} }
	dir := freshDir(t)
	e, err := Open(testConfig(t, dir, encrypted))
	must(t, err)
	fill(t, e, 50, 10)
	must(t, e.Close())
	for name, change := range map[string]func(*Config){
		"another": func(c *Config) { c.EncryptionKeys = [][]byte{[]byte("fedcba9876543210")} },
		"none":    func(*Config) {},
	} {
		if _, err := Open(testConfig(t, copyDir(t, dir), change)); err == nil || errors.Is(err, ErrCorrupt) {
			t.Errorf("%s key: %v", name, err)
		}
	}
	again, err := Open(testConfig(t, dir, encrypted))
	must(t, err)
	must(t, again.Close())
}

// TestCloseGivesUpOverCorruption: a node crashes with level 0 full, and one block is corrupt. After the next start no
// compaction can make space, and Badger's Close would wait for one forever.
func TestCloseGivesUpOverCorruption(t *testing.T) {
	long.Test(t)
	dir := freshDir(t)
	e := open(t, dir, func(c *Config) {
		c.NumLevelZeroTablesStall = 1000
		c.tune = func(o badger.Options) badger.Options { return o.WithNumCompactors(0) }
	})
	value := string(noise(64 << 10))
	for i := range 1300 {
		commitAll(t, e, "", put(fmt.Sprintf("d%06d", i), value))
	}
	must(t, e.Close())
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	must(t, err)
	f, err := os.OpenFile(tables[len(tables)/2], os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteAt([]byte("damage"), 3<<20)
	must(t, errors.Join(err, f.Close()))
	e = open(t, dir, func(c *Config) { c.OnFatal = nil })
	_ = tryCommit(e, 1, []entry{put("x", "")}) // Close must have a memtable to write to disk
	if err := e.Close(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("closed over corruption: %v", err)
	}
}
