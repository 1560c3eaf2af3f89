package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestRevokedReaderNeverPartial: a reader that is too old returns an error. It never returns only a part of its
// commit, even if compactions drop that data meanwhile.
func TestRevokedReaderNeverPartial(t *testing.T) {
	dir := freshDir(t)
	e := open(t, dir, func(c *Config) {
		c.MaxReaderAge = 50 * time.Millisecond
		c.pollInterval = 5 * time.Millisecond
	})
	m := fill(t, e, 200, 40)
	want := m.scan(ScanOptions{})
	r := read(t, e)
	it := r.Scan(ScanOptions{})
	if !it.Next() {
		t.Fatal("nothing to scan")
	}
	slow := read(t, e)
	slow.Extend(time.Hour)
	fill(t, e, 200, 41)

	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for {
				it := r.Scan(ScanOptions{})
				var got []string
				for it.Next() {
					got = append(got, fmt.Sprintf("%s=%s", it.Key(), it.Value()))
				}
				err := it.Err()
				it.Close()
				if errors.Is(err, ErrRevoked) {
					return
				}
				if err != nil || !reflect.DeepEqual(got, want) {
					t.Errorf("%v, %d of %d keys", err, len(got), len(want))
					return
				}
			}
		})
	}
	must(t, e.Compact(context.Background()))
	wg.Wait()
	if it.Next() || !errors.Is(it.Err(), ErrRevoked) {
		t.Errorf("an open iterator of a revoked reader: %v", it.Err())
	}
	if _, _, err := r.Get([]byte("d001")); !errors.Is(err, ErrRevoked) {
		t.Errorf("get: %v", err)
	}
	if err := r.Export(func(Record) error { return nil }); !errors.Is(err, ErrRevoked) {
		t.Errorf("export: %v", err)
	}
	if got := scan(t, slow, ScanOptions{}); !reflect.DeepEqual(got, want) {
		t.Error("a reader with more time was disturbed")
	}
	if n := e.Stats().Readers; n != 1 {
		t.Errorf("%d readers are left", n)
	}
	r.Close()
}

// TestScanGoesOnAfterParking: a collection of the log closes Badger's iterator. The scan continues with the next key.
func TestScanGoesOnAfterParking(t *testing.T) {
	e := open(t, freshDir(t))
	m := fill(t, e, 300, 7)
	for _, reverse := range []bool{false, true} {
		r := read(t, e)
		opt := ScanOptions{Start: []byte("d"), End: []byte("e"), Reverse: reverse}
		it := r.Scan(opt)
		other := r.Scan(ScanOptions{})
		other.Next()
		var stop, wg = make(chan struct{}), sync.WaitGroup{}
		wg.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					e.parkAll()
				}
			}
		})
		var got []string
		for it.Next() {
			got = append(got, fmt.Sprintf("%s=%s", it.Key(), it.Value()))
		}
		close(stop)
		wg.Wait()
		must(t, it.Err())
		if want := m.scan(opt); !reflect.DeepEqual(got, want) {
			t.Errorf("reverse %v: %d keys, want %d", reverse, len(got), len(want))
		}
		r.Close()
	}
}

// TestSeekOnlyMovesAhead: Seek moves neither backwards nor out of the range.
func TestSeekOnlyMovesAhead(t *testing.T) {
	e := open(t, freshDir(t))
	commitAll(t, e, "", put("da", "1"), put("db", "2"), put("dc", "3"), put("dd", "4"), put("de", "5"))
	for _, c := range []struct {
		opt              ScanOptions
		before, to, back string
		first, next      string
		beyond           string
	}{
		{ScanOptions{Start: []byte("db"), End: []byte("e")}, "d", "dd", "dc", "db", "dd", "e"},
		{ScanOptions{Start: []byte("db"), End: []byte("de"), Reverse: true}, "f", "dc", "dd", "dd", "db", "db"},
	} {
		it := read(t, e).Scan(c.opt)
		it.Seek([]byte(c.before))
		if !it.Next() || string(it.Key()) != c.first {
			t.Errorf("seek in front of the range: %q, want %s", it.Key(), c.first)
		}
		it.Seek([]byte(c.to))
		it.Seek([]byte(c.back))
		if !it.Next() || string(it.Key()) != c.next {
			t.Errorf("two seeks, the second to an earlier key: %q, want %s", it.Key(), c.next)
		}
		it.Seek([]byte(c.beyond))
		if it.Next() {
			t.Errorf("beyond the range: %q", it.Key())
		}
	}
}

// TestManyValuesOfAKey: scans skip the old versions of a key that is written often.
func TestManyValuesOfAKey(t *testing.T) {
	e := open(t, freshDir(t))
	commitAll(t, e, "", put("a", "1"), put("c", "3"))
	r := read(t, e) // keeps all versions
	for i := range 100 {
		commitAll(t, e, "", put("b", fmt.Sprint(i)))
	}
	want := []string{"a=1", "b=99", "c=3"}
	if got := scan(t, read(t, e), ScanOptions{}); !reflect.DeepEqual(got, want) {
		t.Errorf("%q", got)
	}
	if got := scan(t, read(t, e), ScanOptions{Reverse: true}); !reflect.DeepEqual(got, []string{"c=3", "b=99", "a=1"}) {
		t.Errorf("reverse: %q", got)
	}
	if got := scan(t, r, ScanOptions{}); !reflect.DeepEqual(got, []string{"a=1", "c=3"}) {
		t.Errorf("before: %q", got)
	}
}

// TestCorruptValueIsNoMissingKey writes corrupt values directly to Badger. Reads must return an error.
func TestCorruptValueIsNoMissingKey(t *testing.T) {
	e := open(t, freshDir(t))
	commitAll(t, e, "", put("da", "right"), put("db", "other"))
	txn := e.db.NewTransactionAt(e.newest.Load().seq, true)
	stored := sealed([]byte("da"), []byte("right"))
	stored[2] ^= 1
	must(t, txn.Set([]byte("da"), stored))
	must(t, txn.Set([]byte("db"), sealed([]byte("da"), []byte("of another key"))))
	must(t, txn.Set([]byte("dc"), nil))
	seq := e.newest.Load().seq + 2
	must(t, txn.CommitAt(seq, nil))
	e.publish(seq, nil)
	r := read(t, e)
	for _, key := range []string{"da", "db", "dc"} {
		if _, found, err := r.Get([]byte(key)); !errors.Is(err, ErrCorrupt) || found {
			t.Errorf("get %s: %v %v", key, found, err)
		}
		it := r.Scan(ScanOptions{Start: []byte(key)})
		if it.Next() || !errors.Is(it.Err(), ErrCorrupt) {
			t.Errorf("scan from %s: %v", key, it.Err())
		}
	}
	if err := r.Export(func(Record) error { return nil }); !errors.Is(err, ErrCorrupt) {
		t.Errorf("export: %v", err)
	}
}

func TestInvalidWritesAreRejected(t *testing.T) {
	dir := freshDir(t)
	e := open(t, dir)
	commitAll(t, e, "1", put("da", "1"))
	long := strings.Repeat("k", MaxKeyBytes+1)
	for _, c := range []struct {
		name  string
		entry entry
	}{
		{"empty key", put("", "")},
		{"long key", put(long, "")},
		{"long deleted key", del(long)},
		{"badger's key", put("!badger!head", "")},
		{"engine's key", put("\x00s", "")},
		{"long value", put("d", string(make([]byte, MaxValueBytes+1)))},
	} {
		w := begin(t, e)
		write(w, put("db", "x"), c.entry, put("dc", "x"))
		if err := w.Commit(nil); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", c.name, err)
		}
		if err := w.Commit(nil); !errors.Is(err, ErrClosed) {
			t.Errorf("%s, committed again: %v", c.name, err)
		}
	}
	if got := scan(t, read(t, e), ScanOptions{}); !reflect.DeepEqual(got, []string{"da=1"}) || string(e.State()) != "1" {
		t.Errorf("a rejected write left something behind: %q", got)
	}
	// The engine still works after it has rejected writes.
	biggest := long[1:]
	commitAll(t, e, string(make([]byte, MaxValueBytes)), put(biggest, string(make([]byte, MaxValueBytes))), put("da", string(make([]byte, MaxValueBytes))))
	if v, _, err := read(t, e).Get([]byte(biggest)); err != nil || len(v) != MaxValueBytes {
		t.Errorf("the biggest entry: %d bytes, %v", len(v), err)
	}
	must(t, e.Close())
	if e = open(t, dir); len(e.State()) != MaxValueBytes {
		t.Errorf("the biggest state: %d bytes", len(e.State()))
	}
}

// TestClosedEngine: all calls fail after Close. Data that was read before stays valid.
func TestClosedEngine(t *testing.T) {
	e := open(t, freshDir(t))
	commitAll(t, e, "1", put("da", "1"))
	r := read(t, e)
	it := r.Scan(ScanOptions{})
	if !it.Next() {
		t.Fatal("nothing to scan")
	}
	key, value := it.Key(), it.Value()
	// The reader stays open, so that Close has to close it.
	must(t, e.Close())
	must(t, e.Close())
	if string(key) != "da" || string(value) != "1" {
		t.Errorf("after close: %q %q", key, value)
	}
	if it.Next() || !errors.Is(it.Err(), ErrClosed) {
		t.Errorf("iterator: %v", it.Err())
	}
	it.Close()
	_, _, getErr := r.Get([]byte("da"))
	_, readErr := e.Read()
	for name, err := range map[string]error{
		"get": getErr, "read": readErr, "commit": tryCommit(e, 2, nil), "sync": e.Sync(),
		"export": r.Export(func(Record) error { return nil }), "compact": e.Compact(context.Background()),
	} {
		if !errors.Is(err, ErrClosed) {
			t.Errorf("%s after close: %v", name, err)
		}
	}
	r.Close()
	if s := e.Stats(); s != (Stats{}) {
		t.Errorf("stats after close: %+v", s)
	}
}

// TestOneWriterAtATime: Begin blocks until the previous writer has ended.
func TestOneWriterAtATime(t *testing.T) {
	e := open(t, freshDir(t))
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 100 {
				w, err := e.Begin()
				if err != nil {
					t.Error(err)
					return
				}
				r, err := e.Read()
				if err != nil {
					t.Error(err)
					return
				}
				v, _, err := r.Get([]byte("count"))
				r.Close()
				if err != nil {
					t.Error(err)
				}
				w.Set([]byte("count"), append(v, 'x'))
				if err := w.Commit(nil); err != nil {
					t.Error(err)
				}
				w.Discard()
			}
		})
	}
	wg.Wait()
	if v, _, err := read(t, e).Get([]byte("count")); len(v) != 800 || !bytes.Equal(v, bytes.Repeat([]byte{'x'}, 800)) || err != nil {
		t.Errorf("%d increments of 800, %v", len(v), err)
	}
}
