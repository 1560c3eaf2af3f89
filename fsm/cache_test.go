package fsm

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/crash"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/property"
)

// drained returns copies of a scan's items, and then overwrites the values as a careless caller would.
func drained(t testing.TB, s request.Scanner, err error) (items []kv.Item) {
	t.Helper()
	for err == nil && s.Next() {
		it := s.Entry().Item
		it.Value = append([]byte{}, it.Value...)
		items = append(items, it)
		clear(s.Entry().Item.Value)
	}
	if err != nil {
		t.Fatal(err)
	} else if s.Err() != nil {
		t.Fatal(s.Err())
	}
	return items
}

// listed reads all keys at rev through the caches.
func (m *machine) listed(rev kv.Revision) []kv.Item {
	l, err := m.List(kv.Scan{}, rev)
	if err == nil {
		l.Admit(nil)
	}
	return drained(m.t, l, err)
}

func TestCachedReadsEqualThoseFromDisk(t *testing.T) {
	long.Test(t)
	t.Parallel()
	property.Check(t, func(rt *rapid.T) {
		m := newMachine(t)
		defer func() { _ = m.store.Close() }()
		m.cacheBytes = rapid.SampledFrom([]int64{1 << 20, 0}).Draw(rt, "cache")
		m.restart()
		m.apply(EncodeLevel(Level))
		number := func(below int) int { return rapid.IntRange(0, below-1).Draw(rt, "number") }
		sizes := []int{0, 500, mvcc.InlineBytes, mvcc.InlineBytes + 1, 400, 300, 20_000}
		value := func(i int) []byte { return fmt.Appendf(nil, "%*d", sizes[i%len(sizes)], i) }
		for id := range uint64(5) {
			var ops []kv.Op
			kind := []kv.OpKind{kv.OpPut, kv.OpAppend, kv.OpDelete}[number(3)]
			for i, step := number(20), 1+number(10); i < 400; i += step {
				ops = append(ops, kv.Op{Kind: kind, Key: fmt.Sprint(i)})
				if kind != kv.OpDelete {
					ops[len(ops)-1].Value = value(i + step)
				}
			}
			m.mustTxn(ops...)
			switch number(12) {
			case 5:
				m.apply(EncodeErase())
			case 6:
				m.restore(id+1, kv.Item{Key: "3", Value: value(number(100))})
			}
			rev := max(m.state.Compact, m.state.Rev-kv.Revision(number(2)))
			im, err := m.imageAt(rev)
			want := drained(t, m.scanHeld(im, kv.Scan{}), err)
			for range 2 {
				if got := m.listed(rev); !reflect.DeepEqual(got, want) {
					rt.Fatalf("at revision %d, %d cached items differ from %d on disk", rev, len(got), len(want))
				}
			}
		}
	})
}

func TestCallersCannotAlterACachedValue(t *testing.T) {
	t.Parallel()
	m, value := newMachine(t), strings.Repeat("v", 2000)
	w := watchFrom(t, m, 0)
	m.mustTxn(put("k", value))
	get := kv.Op{Kind: kv.OpGet, Key: "k"}
	for name, alter := range map[string]func(){
		"get":   func() { it, _, _ := m.Get("k", 0); clear(it.Value) },
		"list":  func() { m.listed(0) },
		"event": func() { clear(next(t, w).Events[0].Item.Value) },
		"write": func() { clear(m.mustTxn(get, put("other", "")).Ops[0].Item.Value) },
		"previous value": func() {
			previous, _ := m.Watch(kv.Watch{Previous: true})
			defer previous.Close()
			m.mustTxn(put("k", value))
			clear(next(t, previous).Events[0].Previous.Value)
		},
	} {
		alter()
		if it, _, err := m.Get("k", 0); err != nil || string(it.Value) != value {
			t.Fatalf("after a change of the %s, the value is %.20q: %v", name, it.Value, err)
		}
	}
}

func TestErasedValuesLeaveTheCache(t *testing.T) {
	t.Parallel()
	m, secret := newMachine(t), strings.Repeat("secret", 200)
	want := func(when string, cached bool) {
		t.Helper()
		if got := m.hot.Get(&mvcc.Record{Hash: mvcc.HashValue([]byte(secret))}) != nil; got != cached {
			t.Errorf("after %s, the value is cached: %v", when, got)
		}
	}
	m.apply(EncodeLevel(Level))
	m.mustTxn(put("k", secret))
	want("a put", true)
	early, err := m.Scan(kv.Scan{}, 0)
	late, lateErr := m.Scan(kv.Scan{}, 0)
	m.mustTxn(del("k"))
	want("a delete", false)
	drained(t, early, err)
	m.apply(EncodeErase())
	want("an erase", false)
	drained(t, late, lateErr)
	want("a read that began before the erase", false)
	m.mustTxn(put("k", secret))
	m.restore(1, kv.Item{Key: "other"})
	want("a restore", false)

	leader := newMachine(t)
	leader.mustTxn(put("k", secret))
	leader.mustTxn(put("k", "public"))
	leader.snapshot()
	m = newMachine(t)
	m.mustTxn(put("k", secret))
	m.listed(0)
	m.listed(0)
	if err := m.receive(leader); err != nil || string(m.listed(0)[0].Value) != "public" {
		t.Errorf("a list after an install has the old value, or: %v", err)
	}
	want("an install", false)
}

func TestCachesHideNoRot(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, check := range map[string]func(m *machine) error{
		"scrub": func(m *machine) error { return m.Scrub(t.Context()) },
		"backup": func(m *machine) error {
			b, err := m.Backup(kv.BackupQuery{}, "n1")
			if err != nil {
				return err
			}
			defer b.Close()
			for b.Next() {
			}
			return b.Err()
		},
		"snapshot": func(m *machine) error {
			_, r, err := m.Capture()
			if err != nil {
				return err
			}
			defer r.Close()
			return r.Export(func(engine.Record) error { return nil })
		},
	} {
		for _, size := range []int{100, 2000} { // in the record, and in a piece
			t.Run(fmt.Sprint(name, size), func(t *testing.T) {
				t.Parallel()
				m, value := newMachine(t), "rot in here"+strings.Repeat(".", size)
				ops := []kv.Op{put("50k", value)}
				for i := range 200 { // so that no other read needs the block of the value
					ops = slices.Insert(ops, i%2*len(ops), put(fmt.Sprint(i), fmt.Sprintf("%*d", 4*size, i)))
				}
				m.mustTxn(ops...)
				m.restart() // flushes everything to tables
				m.rots.Store(true)
				m.cfg.OnFatal = func(error) {}
				m.store.Engine().BorrowCache(1 << 30) // leaves no memory for blocks
				m.listed(0)
				before := m.listed(0)
				crash.FlipInTables(t, m.dir, []byte("rot in here"))
				if !reflect.DeepEqual(m.listed(0), before) {
					t.Error("the caches lack their intact copy")
				}
				if err := check(m); !errors.Is(err, kv.ErrCorruption) && !errors.Is(err, engine.ErrCorrupt) {
					t.Errorf("the corruption is reported as %v", err)
				}
			})
		}
	}
}

// The pieces of both restores have the same names, and their values the same size.
func TestCachedListsFollowRestoresAndTheirUndo(t *testing.T) {
	t.Parallel()
	m := newRestorable(t)
	inPiece := func(s string) string { return strings.Repeat(s, 2*mvcc.InlineBytes) }
	want := func(s string) {
		t.Helper()
		for range 3 {
			if got := m.currentValues(); len(got) != 2 || got["short"] != s || got["long"] != inPiece(s) {
				t.Fatalf("got %.5q, want %q", got, s)
			}
		}
	}
	var rev kv.Revision
	for i, s := range []string{"a", "b"} {
		rev = m.restore(uint64(i+1), itemOf("long", inPiece(s)), itemOf("short", s)).Revision
		want(s)
	}
	if _, err := m.takeBack(onlyRevision(rev)); err != nil {
		t.Fatal(err)
	}
	want("a")
}

func TestValuesAroundOnePieceAreReadWhole(t *testing.T) {
	t.Parallel()
	m, value := newMachine(t), strings.Repeat("v", mvcc.PieceBytes-2)
	m.mustTxn(put("k", value))
	for range 3 {
		value += "+"
		m.mustTxn(kv.Op{Kind: kv.OpAppend, Key: "k", Value: []byte("+")})
		if got := m.currentValues()["k"]; got != value {
			t.Errorf("a value of %d bytes is read with %d", len(value), len(got))
		}
	}
}
