package fsm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/kv"
)

// count returns the count of a listing, after it has compared it with the number of its keys.
func (m *machine) count(r kv.Range, rev kv.Revision) uint64 {
	m.t.Helper()
	l, err := m.List(kv.Scan{Range: r, KeysOnly: true}, rev)
	if err != nil {
		m.t.Fatal(err)
	}
	defer l.Close()
	got, err := l.Count(context.Background())
	want := uint64(0)
	for l.Next() {
		want++
	}
	if err = errors.Join(err, l.Err()); err != nil || got != want {
		m.t.Fatalf("%.20q at revision %d: counted %d keys, scanned %d: %v", r, rev, got, want, err)
	}
	return got
}

func (m *machine) putNumbered(format string, n int) kv.Revision {
	ops := make([]kv.Op, n)
	for i := range ops {
		ops[i] = put(fmt.Sprintf(format, i), "v")
	}
	return m.mustTxn(ops...).Revision
}

func TestCountEqualsScanUnderRandomWrites(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rng, m := rand.New(rand.NewPCG(seed, 0)), newMachine(t)
	key := func() string { return fmt.Sprintf("%c/%03d", 'a'+rng.IntN(2), rng.IntN(600)) }
	var revs []kv.Revision
	for round := range 12 {
		if round == 8 {
			m.restore(1, kv.Item{Key: key(), Value: []byte("v"), Version: 1})
			revs = nil
		}
		ops := make([]kv.Op, 600)
		for i := range ops {
			if ops[i] = put(key(), "v"); rng.IntN(4) == 0 {
				ops[i] = del(key())
			}
		}
		revs = append(revs, m.mustTxn(ops...).Revision)
		for range long.Size(10, 30) {
			starts, ends := []string{"", "a/", "b/", key(), key()}, []string{"", "a0", "b0", key()}
			m.count(kv.Range{Start: starts[rng.IntN(len(starts))], End: ends[rng.IntN(len(ends))]}, revs[max(0, len(revs)-1-rng.IntN(3))])
		}
	}
}

func TestCountOfAPageScansOnlyToTheNextMark(t *testing.T) {
	m := newMachine(t)
	rev := m.putNumbered("d/%04d", 4000)
	allocations := func(r kv.Range, want uint64) float64 { // each scanned key allocates
		return testing.AllocsPerRun(1, func() {
			l, err := m.List(kv.Scan{Range: r}, rev)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			if n, err := l.Count(t.Context()); n != want || err != nil {
				t.Fatalf("%q has %d keys, want %d: %v", r, n, want, err)
			}
		})
	}
	if n := allocations(kv.PrefixRange("d/"), 4000); n > markKeys {
		t.Errorf("counting a directory allocates %v times", n)
	}
	m.mustTxn(del("d/3000"))
	m.count(kv.PrefixRange("d/"), rev)
	if n := allocations(kv.Range{Start: "d/0500", End: "d0"}, 3500); n > 8*markKeys {
		t.Errorf("counting for the second page allocates %v times", n)
	}
}

func TestMarksAreBounded(t *testing.T) {
	t.Parallel()
	m, long := newMachine(t), strings.Repeat("k", kv.MaxKeyBytesBound)
	m.counts.rangeBytes = 3 * marks{{key: "k0000"}}.bytes()
	rev := m.putNumbered("k%04d", 2000)
	for _, start := range []string{"k", "k0600", "k1537"} {
		m.count(kv.Range{Start: start}, rev)
	}
	if got := fmt.Sprint(m.counts.ranges[0].marks); got != "[{k0512 1488} {k1024 976} {k1536 464}]" {
		t.Errorf("the marks are %s", got)
	}
	for i := range 2 * maxCountedRanges {
		m.counts.put(countID{rev: kv.Revision(i)}, marks{{key: "k"}})
	}
	if n := len(m.counts.ranges); n != maxCountedRanges {
		t.Errorf("the cache has %d ranges", n)
	}
	for i := range maxCountedRanges {
		m.counts.put(countID{rev: kv.Revision(i), end: long}, marks{{key: long}})
	}
	if n := len(m.counts.ranges); n != allMarkBytes/(len(long)+marks{{key: long}}.bytes()) {
		t.Errorf("the cache has %d ranges with long keys", n)
	}
}

func TestCountEndsWithItsContext(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	l, err := m.List(kv.Scan{Range: kv.PrefixRange("k")}, m.putNumbered("k%d", 3))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := l.Count(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
