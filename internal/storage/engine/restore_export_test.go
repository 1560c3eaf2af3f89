package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
)

func appendRecord(b []byte, r Record) []byte { return fmt.Appendf(b, "%q=%q\n", r.Key, r.Value) }

// exported returns the export of r as text.
func exported(r *Reader) (string, error) {
	var b []byte
	err := r.Export(func(rec Record) error {
		b = appendRecord(b, rec)
		return nil
	})
	return string(b), err
}

// TestExportIsOneCommit exports one reader several times during writes and compactions. All exports must be equal,
// byte by byte.
func TestExportIsOneCommit(t *testing.T) {
	e := open(t, freshDir(t))
	m := fill(t, e, 500, 40)
	r := read(t, e)
	want := string(appendRecord(nil, Record{Key: stateKey, Value: []byte("40")}))
	for _, line := range m.scan(ScanOptions{}) {
		k, v, _ := strings.Cut(line, "=")
		want += string(appendRecord(nil, Record{Key: []byte(k), Value: []byte(v)}))
	}
	written := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		defer close(written)
		for n := range 260 {
			var entries []entry
			for k := range 100 {
				entries = append(entries, put(fmt.Sprintf("d%03d", (n*100+k)%600), strings.Repeat("new", 100)))
			}
			if err := tryCommit(e, n, entries); err != nil {
				t.Error(err)
			}
		}
	})
	wg.Go(func() {
		for done := false; !done; {
			select {
			case <-written:
				done = true
			default:
			}
			if err := e.Compact(context.Background()); err != nil {
				t.Error(err)
			}
		}
	})
	during := 0
	for done := false; !done && !t.Failed(); {
		select {
		case <-written:
			done = true // one more export after the last write
		default:
			during++
		}
		if got, err := exported(r); got != want || err != nil {
			t.Errorf("pass %d: %d bytes, want %d, %v", during, len(got), len(want), err)
		}
	}
	wg.Wait()
	if during == 0 {
		t.Error("the writer was done before the first pass")
	}
}

// TestExportWriterFails: an error of the callback ends the export and leaves no iterator open.
func TestExportWriterFails(t *testing.T) {
	e := open(t, freshDir(t))
	fill(t, e, 500, 2)
	full := errors.New("connection lost")
	for stop := range 20 {
		r := read(t, e)
		n := 0
		err := r.Export(func(Record) error {
			if n++; n > stop*20 {
				return full
			}
			return nil
		})
		if !errors.Is(err, full) {
			t.Fatalf("after %d records: %v", n, err)
		}
		if len(r.iters) != 0 {
			t.Fatalf("%d iterators left open", len(r.iters))
		}
		r.Close()
	}
	if s := e.Stats(); s.Readers != 0 {
		t.Errorf("%d readers left", s.Readers)
	}
}

// TestSlowExportDoesNotBlock: reads, writes, compactions and Close proceed while an export waits in its callback.
func TestSlowExportDoesNotBlock(t *testing.T) {
	e := open(t, freshDir(t))
	fill(t, e, 100, 10)
	r := read(t, e)
	entered, release := make(chan struct{}), make(chan struct{})
	var once sync.Once
	result := make(chan error, 1)
	go func() {
		result <- r.Export(func(Record) error {
			once.Do(func() { close(entered) })
			<-release
			return nil
		})
	}()
	<-entered
	commitAll(t, e, "", put("x", ""))
	must(t, e.Compact(context.Background()))
	if _, _, err := r.Get([]byte("d001")); err != nil {
		t.Errorf("get beside an export: %v", err)
	}
	must(t, e.Close())
	close(release)
	if err := <-result; !errors.Is(err, ErrClosed) {
		t.Errorf("export over a close: %v", err)
	}
}

func TestRestoreRejectsInvalidRecords(t *testing.T) {
	ok := []Record{{Key: []byte("b"), Value: []byte("v")}}
	for name, bad := range map[string]Record{
		"equal":          ok[0],
		"key descending": {Key: []byte("a")},
		"no key":         {},
		"badger's key":   {Key: []byte("!badger!head")},
		"engine's key":   {Key: partKey(0)},
		"value too long": {Key: []byte("c"), Value: make([]byte, MaxValueBytes+1)},
	} {
		t.Run(name, func(t *testing.T) {
			dir := freshDir(t)
			w, err := CreateRestore(testConfig(t, dir))
			must(t, err)
			must(t, w.Write(ok...))
			if err := w.Write(bad); !errors.Is(err, ErrInvalid) {
				t.Errorf("write: %v", err)
			}
			if err := w.Write(Record{Key: []byte("z")}); !errors.Is(err, ErrInvalid) {
				t.Errorf("write after an error: %v", err)
			}
			if err := w.Close(); !errors.Is(err, ErrInvalid) {
				t.Errorf("close after an error: %v", err)
			}
			if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("a failed restore left %s: %v", dir, err)
			}
			w.Abort()
		})
	}
	dir := freshDir(t)
	e := open(t, dir)
	commitAll(t, e, "", put("da", "1"))
	must(t, e.Close())
	if _, err := CreateRestore(testConfig(t, dir)); err == nil {
		t.Error("restored over a database")
	}
	e = open(t, dir)
	if _, found, _ := read(t, e).Get([]byte("da")); !found {
		t.Error("the rejection harmed the database")
	}
}

// TestRestoreAbort: an aborted restore leaves no files and no goroutines. A restore without records makes an empty
// database.
func TestRestoreAbort(t *testing.T) {
	before := runtime.NumGoroutine()
	for _, n := range []int{0, 1, 5000} {
		dir := freshDir(t)
		w, err := CreateRestore(testConfig(t, dir))
		must(t, err)
		for i := range n {
			must(t, w.Write(Record{Key: fmt.Appendf(nil, "d%06d", i), Value: make([]byte, 4000)}))
		}
		w.Abort()
		w.Abort()
		if err := w.Write(); !errors.Is(err, ErrClosed) {
			t.Errorf("write after abort: %v", err)
		}
		if err := w.Close(); !errors.Is(err, ErrClosed) {
			t.Errorf("close after abort: %v", err)
		}
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("abort left %s: %v", dir, err)
		}
	}
	eventually(t, "goroutines end", func() bool { return runtime.NumGoroutine() <= before+2 })

	dir := freshDir(t)
	w, err := CreateRestore(testConfig(t, dir))
	must(t, err)
	must(t, w.Close())
	w.Abort()
	e := open(t, dir)
	if got := scan(t, read(t, e), ScanOptions{}); len(got) != 0 || e.State() != nil {
		t.Errorf("empty restore has %q, state %q", got, e.State())
	}
	commitAll(t, e, "", put("da", "1"))
}

// TestRestoreDiskFull: a restore returns an error before the disk is full.
func TestRestoreDiskFull(t *testing.T) {
	free := uint64(1 << 30)
	dir := freshDir(t)
	w, err := CreateRestore(testConfig(t, dir, func(c *Config) {
		c.freeBytes = func(string) (uint64, error) { return free, nil }
	}))
	must(t, err)
	for i := 0; i < 2000 && err == nil; i++ {
		if i == 1000 {
			free = 1 << 20
		}
		err = w.Write(Record{Key: fmt.Appendf(nil, "d%06d", i), Value: make([]byte, 4000)})
	}
	if err == nil || !strings.Contains(err.Error(), "1 MiB free") {
		t.Fatalf("write with a full disk: %v", err)
	}
	if err := w.Close(); err == nil {
		t.Fatal("closed with a full disk")
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("left behind: %v", err)
	}
}
