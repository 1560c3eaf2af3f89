package engine

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/settkv/sett/test/property"
)

// TestAgainstModel applies the same random steps to an engine and to an in-memory model, and compares the content
// that old and new readers see.
func TestAgainstModel(t *testing.T) {
	property.Check(t, func(rt *rapid.T) {
		m := &machine{t: rt, dir: freshDir(t), now: model{}}
		m.open()
		defer func() { m.e.Close() }() //nolint:errcheck // only after a failure
		for range rapid.IntRange(5, 30).Draw(rt, "steps") {
			switch rapid.SampledFrom([]string{"commit", "commit", "commit", "commit", "discard", "open", "read", "read", "reopen", "flatten", "restore"}).Draw(rt, "step") {
			case "commit":
				w := m.write()
				m.must(w.Commit([]byte(fmt.Sprint(len(m.now)))))
			case "discard":
				before := m.now
				m.write().Discard()
				m.now = before
			case "open":
				r, err := m.e.Read()
				m.must(err)
				m.readers = append(m.readers, modelReader{r, m.now})
			case "read":
				m.read()
			case "reopen":
				m.reopen()
			case "flatten":
				m.must(m.e.Compact(context.Background()))
			case "restore":
				m.restore()
			}
		}
		m.read()
		m.closeReaders()
		m.must(m.e.Close())
	})
}

type machine struct {
	t       *rapid.T
	dir     string
	e       *Engine
	now     model // never changed, only replaced
	readers []modelReader
	copies  int
}

type modelReader struct {
	r *Reader
	m model
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) config(dir string) Config {
	return Config{Dir: dir, OnFatal: func(err error) { panic(err) }, tune: smallTables}
}

func (m *machine) open() {
	e, err := Open(m.config(m.dir))
	m.must(err)
	m.e = e
}

func (m *machine) closeReaders() {
	for _, r := range m.readers {
		r.r.Close()
	}
	m.readers = nil
}

func (m *machine) reopen() {
	m.closeReaders()
	m.must(m.e.Close())
	m.open()
}

// write starts a commit of random changes, applies them to the model, and returns the open writer.
func (m *machine) write() *Writer {
	next := model{}
	for k, v := range m.now {
		next[k] = v
	}
	w, err := m.e.Begin()
	m.must(err)
	if rapid.Bool().Draw(m.t, "replayable") {
		w.Replayable(LogEntry{Index: 1})
	}
	used := make(map[string]bool)
	for range rapid.IntRange(0, 6).Draw(m.t, "entries") {
		en := entry{key: rapid.StringMatching(`[ab]{1,4}`).Draw(m.t, "key")}
		if used[en.key] {
			continue
		}
		used[en.key] = true
		if en.del = rapid.Bool().Draw(m.t, "delete"); !en.del {
			// The biggest commits take several parts.
			n := rapid.SampledFrom([]int{0, 1, 50, 3000, 100_000}).Draw(m.t, "size")
			en.value = strings.Repeat(string(rune('a'+len(next)%26)), n)
		}
		write(w, en)
		next.apply(en)
	}
	m.now = next
	return w
}

func (m *machine) read() {
	r, err := m.e.Read()
	m.must(err)
	defer r.Close()
	at := rapid.SampledFrom(append(m.readers, modelReader{r, m.now})).Draw(m.t, "reader")
	for k := range m.now {
		want, ok := at.m[k]
		if v, found, err := at.r.Get([]byte(k)); err != nil || found != ok || string(v) != want {
			m.t.Fatalf("get %q: %d bytes, %v %v; want %d bytes, %v", k, len(v), found, err, len(want), ok)
		}
	}
	bound := rapid.StringMatching(`[ab]{0,4}`)
	opt := ScanOptions{
		Start: []byte(bound.Draw(m.t, "start")), End: []byte(bound.Draw(m.t, "end")),
		Reverse: rapid.Bool().Draw(m.t, "reverse"), KeysOnly: rapid.Bool().Draw(m.t, "keys only"),
	}
	park := rapid.IntRange(0, 3).Draw(m.t, "park every")
	it := at.r.Scan(opt)
	defer it.Close()
	var got []string
	for it.Next() {
		got = append(got, fmt.Sprintf("%s=%s", it.Key(), it.Value()))
		if park > 0 && len(got)%park == 0 {
			m.e.parkAll()
		}
	}
	m.must(it.Err())
	if want := at.m.scan(opt); !reflect.DeepEqual(got, want) {
		m.t.Fatalf("scan %+v: %d keys, want %d", opt, len(got), len(want))
	}
}

// restore replaces the engine by a restored copy.
func (m *machine) restore() {
	m.closeReaders()
	r, err := m.e.Read()
	m.must(err)
	defer r.Close()
	m.copies++
	dir := fmt.Sprintf("%s-%d", m.dir, m.copies)
	w, err := CreateRestore(m.config(dir))
	m.must(err)
	defer w.Abort()
	m.must(r.Export(func(rec Record) error { return w.Write(rec) }))
	m.must(w.Close())
	r.Close()
	m.must(m.e.Close())
	m.dir = dir
	m.open()
}
