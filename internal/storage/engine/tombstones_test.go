package engine

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
)

// first returns the first key of the range and the number of entries of deleted keys that the scan passed.
func first(t testing.TB, r *Reader, opt ScanOptions) (key string, passed uint64) {
	t.Helper()
	before := r.e.counters.passed.Load()
	it := r.Scan(opt)
	defer it.Close()
	if it.Next() {
		key = string(it.Key())
	}
	must(t, it.Err())
	return key, r.e.counters.passed.Load() - before
}

// TestQueueStaysFast removes keys from one end of a queue, one per commit, while others are added at the other end.
// An old reader stays open meanwhile. Except for the first time, finding the next key must pass few deleted ones.
func TestQueueStaysFast(t *testing.T) {
	const pops = 1000
	dead := long.Size(5000, 50_000)
	for _, reverse := range []bool{false, true} {
		e := open(t, freshDir(t))
		name := func(i int) []byte {
			if reverse {
				i = 90_000_000 - i
			}
			return fmt.Appendf(nil, "q%08d", i)
		}
		bulk := func(to int, fn func(w *Writer, key []byte)) {
			for i := 0; i < to; {
				w := begin(t, e)
				for ; i < to && w.Bytes() < e.BatchBytes()*9/10; i++ {
					fn(w, name(i))
				}
				must(t, w.Commit(nil))
			}
		}
		bulk(dead+pops, func(w *Writer, key []byte) { w.Set(key, []byte("job")) })
		bulk(dead, func(w *Writer, key []byte) { w.Delete(key) })
		queue := ScanOptions{Start: []byte("q"), End: []byte("r"), Reverse: reverse, KeysOnly: true}
		old := read(t, e)
		var most uint64
		began := time.Now()
		for i := range pops {
			r := read(t, e)
			key, passed := first(t, r, queue)
			if want := string(name(dead + i)); key != want {
				t.Fatalf("pop %d: %q, want %q", i, key, want)
			}
			r.Close()
			if i == 0 && passed < uint64(dead) {
				t.Fatalf("only %d entries passed: too small a test", passed)
			}
			if i > 0 {
				most = max(most, passed)
			}
			if i == pops/2 {
				old.Close() // as long as it is open, its ranges cannot be joined with newer ones
			}
			w := begin(t, e)
			w.Delete([]byte(key))
			w.Set(name(dead+pops+i), nil)
			must(t, w.Commit(nil))
		}
		t.Logf("reverse %v: %v for each pop and its commit, %d ranges", reverse, time.Since(began)/pops, len(e.tombstones.list))
		if most > 3*minRangeEntries {
			t.Errorf("a pop passed %d entries", most)
		}
		if len(e.tombstones.list) > 2 || len(e.tombstones.claims) > 1 {
			t.Errorf("%d ranges and %d claims for one queue", len(e.tombstones.list), len(e.tombstones.claims))
		}
	}
}

// TestLongDeletedKeysArePassedOnce: scans remember ranges of deleted keys even if the keys are long.
func TestLongDeletedKeysArePassedOnce(t *testing.T) {
	const keys = 10 * minRangeEntries
	for _, length := range long.Size([]int{10, 2000}, []int{10, 2000, MaxKeyBytes - 1}) {
		e := open(t, freshDir(t))
		var entries []entry
		for i := range keys {
			entries = append(entries, del(fmt.Sprintf("q%0*d", length, i)))
		}
		commitAll(t, e, "", entries...)
		r, all := read(t, e), ScanOptions{Start: []byte("q"), End: []byte("r")}
		first(t, r, all)
		if _, passed := first(t, r, all); passed > 2*minRangeEntries {
			t.Errorf("with keys of %d bytes the second scan passed %d deleted ones", length, passed)
		}
		r.Close()
	}
}

// TestTombstoneRangesNeverHideAKey compares scans of old and new readers with a model, while ranges of keys are written and
// deleted.
func TestTombstoneRangesNeverHideAKey(t *testing.T) {
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 1))
	e := open(t, freshDir(t))
	const keys = 2000
	name := func(i int) string { return fmt.Sprintf("k%04d", i) }
	m := model{}
	type past struct {
		r *Reader
		m model
	}
	var pasts []past
	known := 0
	for range 150 {
		var entries []entry
		switch lo, n := rnd.IntN(keys), 1+rnd.IntN(600); rnd.IntN(4) {
		case 0:
			for i := lo; i < min(lo+n, keys); i++ {
				entries = append(entries, put(name(i), "v"))
			}
		case 1:
			entries = append(entries, put(name(lo), "v"))
		default:
			for i := lo; i < min(lo+n, keys); i++ {
				entries = append(entries, del(name(i)))
			}
		}
		commitAll(t, e, "", entries...)
		m.apply(entries...)
		at := model{}
		for k, v := range m {
			at[k] = v
		}
		pasts = append(pasts, past{read(t, e), at})
		if len(pasts) > 5 {
			i := rnd.IntN(len(pasts))
			pasts[i].r.Close()
			pasts = slices.Delete(pasts, i, i+1)
		}
		for range 3 {
			p := pasts[rnd.IntN(len(pasts))]
			opt := ScanOptions{Start: []byte(name(rnd.IntN(keys))), End: []byte(name(rnd.IntN(keys))), Reverse: rnd.IntN(2) == 0, KeysOnly: true}
			if got, want := scan(t, p.r, opt), p.m.scan(opt); !reflect.DeepEqual(got, want) {
				t.Fatalf("scan %+v: %q, want %q", opt, got, want)
			}
		}
		known = max(known, len(e.tombstones.list))
	}
	if known < 3 {
		t.Errorf("at most %d ranges: too small a test", known)
	}
}

// TestTombstoneRangesFollowCommits moves a single key around, with one commit for each move, while scans run. Each scan must
// find the key exactly once.
func TestTombstoneRangesFollowCommits(t *testing.T) {
	e := open(t, freshDir(t))
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	name := func() string { return fmt.Sprintf("k%04d", rnd.IntN(3000)) }
	at := name()
	commitAll(t, e, at, put(at, ""))
	done := make(chan struct{})
	var wg sync.WaitGroup
	for i := range 4 { // two in each direction; they share claims
		wg.Go(func() {
			for !t.Failed() {
				select {
				case <-done:
					return
				default:
				}
				r, err := e.Read()
				if err != nil {
					t.Error(err)
					return
				}
				var got []string
				it := r.Scan(ScanOptions{Reverse: i%2 == 0})
				for it.Next() {
					got = append(got, string(it.Key()))
				}
				if want := string(r.State()); len(got) != 1 || got[0] != want || it.Err() != nil {
					t.Errorf("found %q, %v, want %q", got, it.Err(), want)
				}
				r.Close()
			}
		})
	}
	known := 0
	for range long.Size(1500, 20_000) {
		next := name()
		if next == at {
			continue
		}
		commitAll(t, e, next, del(at), put(next, ""))
		at = next
		e.tombstones.mu.Lock()
		known = max(known, len(e.tombstones.list))
		e.tombstones.mu.Unlock()
	}
	close(done)
	wg.Wait()
	if known == 0 {
		t.Error("no range was ever known")
	}
}

// TestLateScanTeachesNothing: two scans pass the same deleted keys. A commit then sets one of these keys before the
// second scan ends. The second scan has not seen that key, so it must not add a range.
func TestLateScanTeachesNothing(t *testing.T) {
	var rs tombstoneRanges
	opt := ScanOptions{End: []byte("z")}
	rs.cut(nil, 10)
	found := tombstoneRange{lo: "a", hi: "y", since: 10, entries: 1000}
	first, second := rs.claim([]byte("a"), opt), rs.claim([]byte("a"), opt)
	rs.learn(first, found, 10)
	rs.cut([]writtenKey{{key: []byte("m")}}, 12)
	rs.learn(second, found, 10)
	if to, _ := rs.jump([]byte("b"), 12, false); to != "m" {
		t.Errorf("a scan jumps from b to %s, want m", to)
	}
}

// TestTombstoneRangesAreBounded: beyond the limit, the ranges with the fewest entries are removed first.
func TestTombstoneRangesAreBounded(t *testing.T) {
	var rs tombstoneRanges
	for i := range 2 * maxRanges {
		from := fmt.Appendf(nil, "k%04d", i)
		c := rs.claim(from, ScanOptions{End: lastKey})
		rs.learn(c, tombstoneRange{lo: string(from), hi: string(from) + "x", entries: 100 + i}, 0)
	}
	if len(rs.list) != maxRanges || len(rs.claims) != 0 {
		t.Fatalf("%d ranges, %d claims", len(rs.list), len(rs.claims))
	}
	if cheapest := rs.list[0]; cheapest.entries != 100+maxRanges {
		t.Errorf("the cheapest has %d entries", cheapest.entries)
	}
	longKey := strings.Repeat("k", MaxKeyBytes-10)
	for i := range 2 * maxRangeBytes / len(longKey) {
		from := fmt.Sprintf("z%04d", i)
		rs.learn(rs.claim([]byte(from), ScanOptions{End: lastKey}),
			tombstoneRange{lo: from, hi: from + longKey, entries: 4*maxRanges + i}, 0)
	}
	bytes := 0
	for _, r := range rs.list {
		bytes += len(r.lo) + len(r.hi)
	}
	if bytes > maxRangeBytes || bytes < maxRangeBytes/2 {
		t.Errorf("the bounds of %d ranges take %d bytes", len(rs.list), bytes)
	}
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for range 2 * maxClaims {
		rs.claim([]byte{byte(rnd.IntN(200))}, ScanOptions{End: []byte{byte(rnd.IntN(200))}})
	}
	if len(rs.claims) > maxClaims {
		t.Errorf("%d claims", len(rs.claims))
	}
}

// TestPutsAmongDeletedKeys: new keys split a range of deleted keys. The cache must keep few of the resulting ranges,
// because each scan that adds a range walks all of them, but those few must still cover most of the range.
func TestPutsAmongDeletedKeys(t *testing.T) {
	const keys, puts = 1_000_000, 10_000
	for name, c := range map[string]struct {
		key      func(i int) int
		from, to string // a scan at from skips to to
	}{
		"upwards":   {func(i int) int { return i }, "q/009999\x00", "q0"},
		"downwards": {func(i int) int { return keys - 1 - i }, "q/", "q/990000"},
		"anywhere":  {func(i int) int { return i * 7919 % keys }, "q/", "q/000000"},
	} {
		rs := tombstoneRanges{list: []tombstoneRange{{lo: "q/", hi: "q0", since: 1, entries: keys}}}
		for i := range puts {
			rs.cut([]writtenKey{{key: fmt.Appendf(nil, "q/%06d", c.key(i))}}, uint64(2+i))
			if len(rs.list) > maxRanges {
				t.Fatalf("%s: %d ranges after %d puts", name, len(rs.list), i+1)
			}
		}
		if to, _ := rs.jump([]byte(c.from), 1, false); to != c.to {
			t.Errorf("%s: a scan jumps from %q to %q, want %q", name, c.from, to, c.to)
		}
	}
}
