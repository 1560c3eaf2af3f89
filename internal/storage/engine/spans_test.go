package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/property"
)

// scanCached returns the keys before "z" as "key=value" lines.
func scanCached(t testing.TB, r *Reader) (out []string) {
	t.Helper()
	it := r.ScanCached(ScanOptions{End: []byte("z")})
	for it.Next() {
		out = append(out, fmt.Sprintf("%s=%s", it.Key(), it.Value()))
	}
	must(t, it.Err())
	return out
}

// wantSameScans fails unless the scans that add, load and use the spans all agree with the tree.
func wantSameScans(t *testing.T, r *Reader) {
	t.Helper()
	want := scan(t, r, ScanOptions{})
	for i := range 3 {
		if got := scanCached(t, r); !slices.Equal(got, want) {
			t.Fatalf("cached scan %d returned %.20q, want %.20q", i, got, want)
		}
	}
}

// checkSpans verifies the order and the memory of the spans, and returns the number of their rows.
func checkSpans(t rapid.TB, c *spanCache) (rows int) {
	held, end := 0, ""
	c.spans.Ascend(func(s *span) bool {
		if s.lo < end {
			t.Fatalf("a span begins at %q, and the one before it ends at %q", s.lo, end)
		}
		held += len(s.lo) + len(s.hi) + spanOverheadBytes
		end = s.hi
		rows += len(s.rows)
		for _, r := range s.rows {
			held += r.bytes()
		}
		return true
	})
	if held != c.bytes || held != c.borrowed || held > c.limit {
		t.Fatalf("the spans take %d bytes, count %d, borrow %d, and may have %d", held, c.bytes, c.borrowed, c.limit)
	}
	return rows
}

// twinScan is a cached and an uncached scan of one range.
type twinScan struct{ cached, plain *Iterator }

func (s twinScan) compare(t *rapid.T, keys int) {
	for a, b := s.cached, s.plain; keys > 0; keys-- {
		got, want := a.Next(), b.Next()
		if got != want || a.Err() != nil {
			t.Fatalf("Next is %v at %q, want %v at %q: %v", got, a.Key(), want, b.Key(), a.Err())
		}
		if !got {
			return
		}
		if a.KeyString() != string(b.Key()) || !slices.Equal(a.Key(), b.Key()) || !slices.Equal(a.Value(), b.Value()) {
			t.Fatalf("got %s=%s, want %s=%s", a.Key(), a.Value(), b.Key(), b.Value())
		}
		clear(a.Value()) // this must not reach the cache
	}
}

func TestCachedScansEqualUncachedOnes(t *testing.T) {
	t.Parallel()
	e := open(t, freshDir(t))
	round := 0
	loaded := 0
	property.Check(t, func(rt *rapid.T) {
		round++
		e.spans.init(e)
		e.spans.bytes, e.spans.spanBytes = 0, 300
		e.spans.limit = rapid.SampledFrom([]int{1 << 20, 2500, 1000}).Draw(rt, "limit")
		number := func(below int) int { return rapid.IntRange(0, below-1).Draw(rt, "number") }
		key := func(i int) []byte { return fmt.Appendf(nil, "%06d/%02d%s", round, i/2, "\x00"[:i%2]) }
		var readers []*Reader // the newest first
		var scans []twinScan
		commit := func(*rapid.T) {
			var entries []entry
			step, deletes := 1+number(20), number(4) == 3
			for i := number(40); i < 40; i += step {
				value := strings.Repeat(fmt.Sprint(len(readers)), []int{1, 0, 30, 5, 2, 1, 700}[(i+step)%7])
				entries = append(entries, entry{string(key(i)), value, deletes})
			}
			commitAll(t, e, "", entries...)
			readers = slices.Insert(readers, 0, read(t, e))
		}
		start := func(*rapid.T) {
			r, opt := readers[number(len(readers))], ScanOptions{Start: key(number(30)), End: key(40 - number(30))}
			for range 1 + number(3) {
				scans = slices.Insert(scans, 0, twinScan{r.ScanCached(opt), r.Scan(opt)})
				scans[0].compare(rt, 41-number(42))
			}
		}
		commit(rt)
		start(rt)
		rt.Repeat(map[string]func(*rapid.T){
			"commit": commit, "start": start,
			"continue": func(*rapid.T) { scans[number(len(scans))].compare(rt, number(40)) },
			"seek": func(*rapid.T) {
				s, to := scans[number(len(scans))], key(number(42))
				s.cached.Seek(to)
				s.plain.Seek(to)
				s.compare(rt, number(3))
			},
			"close and park": func(*rapid.T) {
				scans[0].cached.Close()
				scans[0].plain.Close()
				e.parkAll()
			},
			"": func(*rapid.T) { loaded += checkSpans(rt, &e.spans) },
		})
		for _, s := range scans {
			s.compare(rt, 41)
		}
		for _, r := range readers {
			r.Close()
		}
	})
	if loaded == 0 {
		t.Error("no span was loaded")
	}
}

func TestSpansKeepReadersAtTheirCommits(t *testing.T) {
	t.Parallel()
	e := open(t, freshDir(t))
	commitAll(t, e, "", put("a", "1"), put("b", "1"))
	old := read(t, e)
	commitAll(t, e, "", put("b", "2"))
	wantSameScans(t, old) // it must not load the span
	wantSameScans(t, read(t, e))
	wantSameScans(t, old)
	it := read(t, e).ScanCached(ScanOptions{})
	it.Next()
	commitAll(t, e, "", put("b", "3"))
	if !it.Next() || string(it.Value()) != "2" {
		t.Errorf("a scan that began before the commit reads %q", it.Value())
	}
	wantSameScans(t, read(t, e))
}

func TestSpanRejectsALoadThatACommitHasOvertaken(t *testing.T) {
	t.Parallel()
	e := open(t, freshDir(t))
	commitAll(t, e, "", put("k", "old"))
	r := read(t, e)
	scanCached(t, r)
	_, s, _ := e.spans.find("k", r.at.seq)
	commitAll(t, e, "", put("k", "new"))
	r.ScanCached(ScanOptions{}).spans.load(s)
	wantSameScans(t, read(t, e))
}

func TestSpansIgnoreADiscardedCommit(t *testing.T) {
	t.Parallel()
	e := open(t, freshDir(t))
	commitAll(t, e, "", put("changed", "old"), put("deleted", "old"))
	for range 2 { // the span must not have the filler, which would drop it
		for it := read(t, e).ScanCached(ScanOptions{End: []byte("e")}); it.Next(); {
		}
	}
	w := begin(t, e)
	write(w, put("changed", "new"), del("deleted"), put("created", "new"))
	for i := 0; w.lists == 0; i++ {
		write(w, put(fmt.Sprint("filler", i), strings.Repeat("x", MaxValueBytes)))
	}
	w.Discard()
	if rows := checkSpans(t, &e.spans); rows != 2 {
		t.Errorf("the spans have %d rows", rows)
	}
	wantSameScans(t, read(t, e))
}

func TestCachedScanWaitsForAPendingCommit(t *testing.T) {
	t.Parallel()
	_, w, r, release := continued(t, func(e *Engine) func() {
		wantSameScans(t, read(t, e))
		return holdRows(e)
	})
	defer w.Discard()
	go func() { awhile(nil); release() }()
	if got := scanCached(t, r); !slices.Equal(got, scan(t, r, ScanOptions{})) {
		t.Errorf("the scan returned %q", got)
	}
}

func TestSpansKeepAPartOfTooMuchData(t *testing.T) {
	t.Parallel()
	e := open(t, freshDir(t))
	e.spans.limit, e.spans.spanBytes = 64<<10, 4<<10
	var entries []entry
	for i := range 1000 {
		entries = append(entries, put(fmt.Sprint(i), strings.Repeat("v", 200)))
	}
	commitAll(t, e, "", entries...)
	for range 5 {
		wantSameScans(t, read(t, e))
		if rows := checkSpans(t, &e.spans); rows < 120 {
			t.Fatalf("the spans have %d rows, and space for 250", rows)
		}
	}
	for i := range entries { // the spans grow beyond the limit, but none is too big
		entries[i] = put(fmt.Sprint(i), strings.Repeat("v", 350))
	}
	commitAll(t, e, "", entries...)
	checkSpans(t, &e.spans)
}

func TestQueueLeavesNoTrailOfSpans(t *testing.T) {
	t.Parallel()
	e := open(t, freshDir(t))
	e.spans.spanBytes = 300
	for i := 1000; i < 1300; i++ {
		commitAll(t, e, "", put(fmt.Sprint(i+20), "job"), del(fmt.Sprint(i)))
		scanCached(t, read(t, e))
	}
	if n := e.spans.spans.Len(); n > 10 {
		t.Errorf("20 keys have %d spans", n)
	}
}

// A load reads a whole span, which has the rows of many short scans.
func TestShortScansOfTooMuchDataLoadLittle(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const keys = 15_000
	const scans, length = 5000, 20
	e := open(t, freshDir(t))
	row := spanRow{"00000", strings.Repeat("v", 100)}
	e.spans.limit = keys * row.bytes() / 10
	var entries []entry
	for i := range keys {
		entries = append(entries, put(fmt.Sprintf("%05d", i), row.value))
	}
	commitAll(t, e, "", entries...)
	r := read(t, e)
	scanFrom := func(first, n int) (inMemory bool) {
		it := r.ScanCached(ScanOptions{Start: fmt.Appendf(nil, "%05d", first), End: []byte("z")})
		defer it.Close()
		for ; n > 0 && it.Next(); n-- {
		}
		return it.spans.how == fromMemory
	}
	scanFrom(0, keys)
	scanFrom(0, keys)
	loaded, hits := 0, 0
	e.spans.borrow = func(bytes int64) { loaded += max(0, int(bytes)) }
	rnd := rand.New(rand.NewPCG(1, 1))
	for range scans {
		if scanFrom(rnd.IntN(keys-length), length) {
			hits++
		}
	}
	t.Logf("%d scans: %d from memory; loaded the rows of %d", scans, hits, loaded/(length*row.bytes()))
	if loaded > hits*length*row.bytes() {
		t.Error("the loads have read more rows than the cache has served")
	}
	for first := range 3 {
		n := 0
		for ; n < scans && !scanFrom(first*keys/3, length); n++ {
		}
		if n == scans {
			t.Error("a range that is read again and again is never loaded")
		}
	}
}

func TestCachedScansBesideCommitsAreNeverTorn(t *testing.T) {
	long.Test(t)
	t.Parallel()
	e := open(t, freshDir(t))
	e.spans.limit, e.spans.spanBytes = 4000, 300
	e.batchBytes = 2000 // most commits have parts
	var scanners sync.WaitGroup
	var scans atomic.Int64
	const enough = 3000
	defer scanners.Wait()
	defer scans.Store(enough)
	for range 3 {
		scanners.Go(func() {
			for scans.Add(1) < enough && !t.Failed() {
				r := read(t, e)
				if got, want := scanCached(t, r), scan(t, r, ScanOptions{}); !slices.Equal(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
				r.Close()
			}
		})
	}
	for n := 0; scans.Load() < enough && !t.Failed(); n++ {
		w := begin(t, e)
		for i := n % 3; i < 50; i += 1 + n%5 {
			write(w, entry{fmt.Sprint(i), fmt.Sprint(n), (i+n)%11 == 0})
		}
		if n%7 != 0 {
			must(t, w.Commit(nil))
		}
		w.Discard()
	}
}
