package fsm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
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

func TestCountsScanOnlyFromTheLastMark(t *testing.T) {
	m := newMachine(t)
	m.cacheBytes = -1 // the allocations count the keys only if they come from disk
	m.restart()
	rev := m.putNumbered("d/%04d", 4000)
	m.mustTxn(del("d/3000"), put("d/new", "v"), put("d/0001", "v"), del("d/3001"))
	for _, c := range []struct {
		keys        kv.Range
		want, scans uint64
	}{
		{kv.PrefixRange("d/"), 4000, 0},
		{kv.Range{Start: "d/0100", End: "d0"}, 3900, 100},
		{kv.Range{Start: "d/3990", End: "d0"}, 10, 10 + aheadSteps*fewKeys},
		{kv.Range{Start: "d/1", End: "e"}, 3000, 3000},
		{kv.Range{Start: "d/1100", End: "e"}, 2900, 100},
		{kv.Range{Start: "d/1200", End: "e"}, 2800, 100},
	} {
		l, err := m.List(kv.Scan{Range: c.keys}, rev)
		if err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		n, err := l.Count(t.Context())
		runtime.ReadMemStats(&after)
		l.Close()
		// Each scanned key allocates.
		if allocations := after.Mallocs - before.Mallocs; n != c.want || err != nil || allocations > 4*c.scans+300 {
			t.Errorf("%q has %d keys after %d allocations, want %d after a scan of %d: %v", c.keys, n, allocations, c.want, c.scans, err)
		}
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

func TestBigRevisionCostsLaterScansOfThePastNothing(t *testing.T) {
	m := newMachine(t)
	rev := m.putNumbered("a/%d", 10)
	m.putNumbered("b/%05d"+strings.Repeat("k", 500), 3000)
	if n := testing.AllocsPerRun(1, func() { m.count(kv.PrefixRange("a/"), rev) }); n > 1000 { // each decoded change allocates
		t.Errorf("a count and a scan of ten keys allocate %v times", n)
	}
}
