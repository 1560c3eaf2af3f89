package engine

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
)

// TestReadersSeeWholeCommits opens a reader after each commit and reads all of them at the end.
func TestReadersSeeWholeCommits(t *testing.T) {
	dir := freshDir(t)
	e := open(t, dir)
	if s := e.State(); s != nil {
		t.Errorf("state %q before the first commit", s)
	}
	ranges := []ScanOptions{
		{},
		{Reverse: true},
		{KeysOnly: true},
		{Start: []byte("d"), End: []byte("e")},
		{Start: []byte("d"), End: []byte("e"), Reverse: true},
		{Start: []byte("da"), End: []byte("db")},
		{Start: []byte("da"), End: []byte("db"), Reverse: true},
		{Start: []byte("db"), End: []byte("dc"), Reverse: true},
		{Start: []byte("db"), End: []byte("db\x00")},
		{Start: []byte("dab"), End: []byte("dbb")},
		{Start: []byte("dd"), End: []byte("da")},
		{Start: []byte("dc"), Reverse: true},
		{End: []byte("dc")},
		{End: []byte("dc"), Reverse: true},
	}
	m := model{}
	check := func(t *testing.T, r *Reader, m model) {
		t.Helper()
		for _, k := range []string{"da", "db", "dc", "db\x00", "never", "absent"} {
			want, ok := m[k]
			if v, found, err := r.Get([]byte(k)); err != nil || found != ok || string(v) != want {
				t.Errorf("get %q: %q %v %v, want %q %v", k, v, found, err, want, ok)
			}
		}
		for _, opt := range ranges {
			if got, want := scan(t, r, opt), m.scan(opt); !reflect.DeepEqual(got, want) {
				t.Errorf("scan %+v: %q, want %q", opt, got, want)
			}
		}
	}
	type past struct {
		r *Reader
		m model
	}
	pasts := []past{{read(t, e), model{}}}
	for i, entries := range [][]entry{
		{put("da", "1"), put("db", ""), put("dc", "x")},
		{put("da", "2"), del("dc")},
		{del("da"), put("db\x00", "nul")},
		{put("da", "4"), put("dc", "again")},
		{del("never"), del("db")},
	} {
		state := string(rune('1' + i))
		commitAll(t, e, state, entries...)
		m.apply(entries...)
		at := model{}
		for k, v := range m {
			at[k] = v
		}
		pasts = append(pasts, past{read(t, e), at})
		if s := e.State(); string(s) != state {
			t.Errorf("state %q, want %q", s, state)
		}
	}
	for _, p := range pasts {
		check(t, p.r, p.m)
		p.r.Close()
	}
	must(t, e.Close())
	e = open(t, dir)
	if s := e.State(); string(s) != "5" {
		t.Errorf("state %q after reopening", s)
	}
	check(t, read(t, e), m)
}

// restored exports e into a new database and opens it.
func restored(t testing.TB, e *Engine) *Engine {
	t.Helper()
	r := read(t, e)
	defer r.Close()
	dir := freshDir(t)
	w, err := CreateRestore(testConfig(t, dir))
	must(t, err)
	defer w.Abort()
	must(t, r.Export(func(rec Record) error { return w.Write(rec) }))
	must(t, w.Close())
	return open(t, dir)
}

// TestRestoredDatabaseGoesOn: a restored database has the keys and the state of the export, and accepts new commits.
func TestRestoredDatabaseGoesOn(t *testing.T) {
	for _, state := range []string{"state", ""} {
		testRestored(t, state)
	}
}

func testRestored(t *testing.T, state string) {
	e := open(t, freshDir(t))
	m := model{}
	for _, entries := range [][]entry{{put("a", "1"), put("b", "")}, {put("a", "2"), put("c", "3"), del("b")}} {
		commitAll(t, e, state, entries...)
		m.apply(entries...)
	}
	e = restored(t, e)
	if s := e.State(); string(s) != state {
		t.Errorf("restored state %q, want %q", s, state)
	}
	if got, want := scan(t, read(t, e), ScanOptions{}), m.scan(ScanOptions{}); !reflect.DeepEqual(got, want) {
		t.Errorf("restored %q, want %q", got, want)
	}
	commitAll(t, e, "next", put("a", "3"), del("c"))
	m.apply(put("a", "3"), del("c"))
	if got, want := scan(t, read(t, e), ScanOptions{}), m.scan(ScanOptions{}); !reflect.DeepEqual(got, want) || string(e.State()) != "next" {
		t.Errorf("after a commit %q at %q, want %q", got, e.State(), want)
	}
}

// bigCommit returns entries that take several Badger transactions.
func bigCommit(e *Engine, value string) []entry {
	var out []entry
	value += string(make([]byte, 1000))
	for i := 0; i*1000 < 4*e.BatchBytes(); i++ {
		k := fmt.Sprintf("big%06d", i)
		switch i % 3 {
		case 0:
			out = append(out, del(k))
		default:
			out = append(out, put(k, value))
		}
	}
	return out
}

func TestCommitInPartsIsAtomic(t *testing.T) {
	dir := freshDir(t)
	e := open(t, dir)
	m := model{}
	check := func(what, state string) {
		t.Helper()
		r := read(t, e)
		defer r.Close()
		if got, want := scan(t, r, ScanOptions{}), m.scan(ScanOptions{}); !reflect.DeepEqual(got, want) || string(r.State()) != state {
			t.Errorf("%s: %d keys at %q, want %d at %q", what, len(got), r.State(), len(want), state)
		}
	}
	discard := func(value string) {
		t.Helper()
		w := begin(t, e)
		write(w, bigCommit(e, value)...)
		if w.lists < 3 {
			t.Fatalf("only %d parts", w.lists)
		}
		w.Discard()
		w.Discard()
	}
	discard("x")
	check("first discarded", "")
	for _, value := range []string{"1", "2"} {
		entries := bigCommit(e, value)
		commitAll(t, e, value, entries...)
		m.apply(entries...)
		check("committed", value)
		discard("x")
		check("discarded", value)
	}
	must(t, e.Close())
	e = open(t, dir)
	check("reopened", "2")
}

// TestScansPassOldValues compares scans with a model. Neighbouring keys have many old versions, which scans skip.
func TestScansPassOldValues(t *testing.T) {
	e := open(t, freshDir(t))
	m := model{}
	keys := []string{"\x01", "a", "a\x00", "a\x00\x00", "a\xff", "b", "b\xff\xff", "c", "\xff", "\xff\xff"}
	for i := range 20 * maxSteps {
		k := keys[i*7%len(keys)]
		en := put(k, fmt.Sprint(i))
		if i*7%len(keys) == i/len(keys)%len(keys) {
			en = del(k)
		}
		commitAll(t, e, "", en)
		m.apply(en)
	}
	r := read(t, e)
	for _, reverse := range []bool{false, true} {
		for _, start := range append(keys, "") {
			for _, end := range append(keys, "") {
				for _, keysOnly := range []bool{false, true} {
					opt := ScanOptions{Start: []byte(start), End: []byte(end), Reverse: reverse, KeysOnly: keysOnly}
					if got, want := scan(t, r, opt), m.scan(opt); !slices.Equal(got, want) {
						t.Fatalf("scan from %q to %q, reverse %v: %q, want %q", start, end, reverse, got, want)
					}
				}
			}
		}
	}
}
