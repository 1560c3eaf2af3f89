package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	badger "github.com/dgraph-io/badger/v2"
	sst "github.com/dgraph-io/badger/v2/table"
)

// smallLevels makes a few megabytes fill several levels.
func smallLevels(c *Config) {
	c.tune = func(o badger.Options) badger.Options {
		return o.WithMaxTableSize(3 << 20).WithLevelOneSize(2 << 20).WithLevelSizeMultiplier(2).WithValueThreshold(300 << 10)
	}
}

// mixedRecords returns about 19 MB of random records, from empty ones to the biggest.
func mixedRecords() (records []Record) {
	random := rand.NewChaCha8([32]byte{})
	for i := range 3000 {
		r := Record{Key: fmt.Appendf(nil, "d%06d", i), Value: make([]byte, i%100)}
		if i%50 == 1 {
			r = Record{Key: append(r.Key, make([]byte, MaxKeyBytes-len(r.Key))...), Value: make([]byte, MaxValueBytes)}
		}
		random.Read(r.Value)
		records = append(records, r)
	}
	return records
}

// A restore of many memtables has all records. So has its database after a commit and a crash, although no table says
// where the replay begins.
func TestRestoreFillsSeveralLevels(t *testing.T) {
	dir, records := freshDir(t), mixedRecords()
	encrypted := func(c *Config) { c.EncryptionKeys = [][]byte{[]byte("0123456789abcdef")} }
	w, err := CreateRestore(testConfig(t, dir, smallLevels, encrypted))
	must(t, err)
	must(t, w.Write(records...))
	must(t, w.Close())
	paths, err := filepath.Glob(filepath.Join(dir, "*"))
	must(t, err)
	for _, path := range paths {
		data, err := os.ReadFile(path)
		must(t, err)
		if bytes.Contains(data, records[99].Value) {
			t.Errorf("%s has a value as plain text", path)
		}
	}

	e := open(t, dir, encrypted)
	levels := map[int]bool{}
	for _, table := range e.db.Tables(false) {
		levels[table.Level] = true
	}
	if len(levels) < 3 || levels[0] || levels[1] {
		t.Errorf("the tables are on the levels %v", levels)
	}
	records[0].Value = []byte("new")
	commitAll(t, e, "next", put(string(records[0].Key), "new"))
	r := read(t, open(t, copyDir(t, dir), encrypted))
	for i, want := range records {
		got, found, err := r.Get(want.Key)
		if !found || !bytes.Equal(got, want.Value) {
			t.Fatalf("record %d: found %v with %d bytes, want %d: %v", i, found, len(got), len(want.Value), err)
		}
	}
}

// If any of its tables can't be written, a restore returns the cause, and leaves neither files nor goroutines.
func TestRestoreReportsFailedTable(t *testing.T) {
	before, records := runtime.NumGoroutine(), mixedRecords()
	for _, c := range []struct {
		table   uint64
		records []Record
	}{{1, records[:1]}, {1, records}, {4, records}} {
		dir := freshDir(t)
		w, err := CreateRestore(testConfig(t, dir, smallLevels))
		must(t, err)
		must(t, os.Mkdir(sst.NewFilename(c.table, dir), 0o700))
		if err := w.Write(c.records...); err != nil && !errors.Is(err, os.ErrExist) {
			t.Errorf("table %d of %d records: write: %v", c.table, len(c.records), err)
		}
		if err := w.Close(); !errors.Is(err, os.ErrExist) {
			t.Errorf("table %d of %d records: close: %v", c.table, len(c.records), err)
		}
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("a failed restore left %s: %v", dir, err)
		}
	}
	eventually(t, "goroutines end", func() bool { return runtime.NumGoroutine() <= before+2 })
}

// Writes ask for the reserve twenty times a second, so it must not list the tables.
func TestReserveCountsUpperTablesWithoutListingThem(t *testing.T) {
	dir := freshDir(t)
	w, err := CreateRestore(testConfig(t, dir, smallLevels))
	must(t, err)
	must(t, w.Write(mixedRecords()...))
	must(t, w.Close())
	tableFiles := func(e *Engine) uint64 {
		lsm, _ := e.Sizes()
		return lsm
	}
	e := open(t, dir)
	before, deep := e.reserve(), tableFiles(e)
	commitAll(t, e, "", put("a", "b"))
	must(t, e.Close()) // writes the memtable to level 0
	e = open(t, dir)
	if got, want := e.reserve()-before, tableFiles(e)-deep; got != want || want == 0 {
		t.Errorf("the reserve has grown by %d bytes, and the tables by %d", got, want)
	}
	if n := testing.AllocsPerRun(1000, func() { e.reserve() }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
