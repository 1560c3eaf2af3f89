package integrity_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/crash"
	"github.com/settkv/sett/test/testfsm"
)

// tolerateCorruption is the OnFatal of a test that corrupts the data store.
func tolerateCorruption(err error) {
	if !errors.Is(err, engine.ErrCorrupt) {
		panic(err)
	}
}

// A value that has changed on disk since the start is reported as corruption, on which the node acts, and not as a
// temporary read error.
func TestScrubReportsCorruption(t *testing.T) {
	t.Parallel()
	m := testfsm.New(t)
	value := strings.Repeat("value", 50)
	m.Write(put("k", value))
	m.Restart()
	tables, err := filepath.Glob(filepath.Join(m.Dir, "*", "*", "*.sst")) // generation and database
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for _, name := range tables {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		at := bytes.Index(b, []byte(value))
		if at < 0 {
			continue
		}
		found = true
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt([]byte("X"), int64(at)); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if !found {
		t.Fatalf("the value is in none of %q", tables)
	}
	if _, _, err := m.ScrubStep(); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("%v", err)
	}
}

// The digest does not cover the history.
func TestScrubReadsHistory(t *testing.T) {
	t.Parallel()
	m := testfsm.New(t)
	m.Write(put("k", "a value of the past"))
	m.Write(put("k", ""))
	m.Restart() // flushes everything to tables
	m.OnFatal = tolerateCorruption
	crash.FlipInTables(t, m.Dir, []byte("a value of the past"))
	var err error
	for done := false; !done && err == nil; {
		_, done, err = m.ScrubStep()
	}
	if !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("%v", err)
	}
}

// A corrupt block looks like missing keys. If the expiry index loses keys, this node keeps keys that all others delete.
func TestScrubFindsLostExpiry(t *testing.T) {
	t.Parallel()
	m := testfsm.New(t)
	m.Write(kv.Op{Kind: kv.OpPut, Key: "k", TTL: time.Hour})
	if err := m.Scrub(context.Background()); err != nil {
		t.Fatal(err)
	}
	w, err := m.Store.Engine().Begin()
	if err != nil {
		t.Fatal(err)
	}
	w.Delete(mvcc.DataSet(0).ExpiryKey(uint64(time.Hour/time.Millisecond), "k"))
	if err := w.Commit(m.Store.Engine().State()); err != nil {
		t.Fatal(err)
	}
	if err := m.Scrub(context.Background()); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("%v", err)
	}
}

// The scrub must find all corruption that can stop a node. Otherwise the node would start, find the corruption again and stop,
// without end.
func TestScrubReadsAll(t *testing.T) {
	t.Parallel()
	for text, tx := range map[string]kv.Txn{
		"a big value of the past": {Then: []kv.Op{put("k", strings.Repeat("a big value of the past", 1000))}},
		"\x01k\x01\x07outcome":    {Then: []kv.Op{put("k", "outcome"), {Kind: kv.OpGet, Key: "k"}}, Once: kv.Idempotency{Key: "o"}},
	} {
		m := testfsm.New(t)
		cmd, err := command.EncodeTxn(tx, 0, request.Author{})
		check.Must(t, err)
		m.MustApply(0, cmd)
		m.Write(put("k", ""))
		m.Restart() // flushes everything to tables
		m.OnFatal = tolerateCorruption
		crash.FlipInTables(t, m.Dir, []byte(text))
		if err := m.Scrub(context.Background()); !errors.Is(err, engine.ErrCorrupt) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestScrubReusesTheMemoryOfItsPages(t *testing.T) {
	m := testfsm.New(t)
	const keys, valueBytes = 16_000, 500
	for first := 0; first < keys; first += 1000 {
		var ops []kv.Op
		for i := first; i < first+1000; i++ {
			ops = append(ops, put(strconv.Itoa(i), strings.Repeat("v", valueBytes)))
		}
		m.Write(ops...)
	}
	var allocated []uint64 // by each step that reads a whole page
	for done := false; !done; {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		read, last, err := m.ScrubStep()
		runtime.ReadMemStats(&after)
		check.Must(t, err)
		done = last
		if read > 1<<20 {
			allocated = append(allocated, after.TotalAlloc-before.TotalAlloc)
		}
	}
	// Other goroutines allocate too, so the cheapest page counts.
	if least := slices.Min(allocated[len(allocated)-4:]); least > 512<<10 {
		t.Errorf("the pages of 1 MiB allocate %v bytes", allocated)
	}
}
