package httpapi_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
)

// page is one page of a listing as a client parses it.
type page struct {
	Revision             kv.Revision `json:"revision"`
	Items                []form      `json:"items"`
	CommonPrefixes       *[]string   `json:"common_prefixes"`
	CommonPrefixesBase64 [][]byte    `json:"common_prefixes_base64"`
	Count                int         `json:"count"`
	More                 bool        `json:"more"`
	Next                 string      `json:"next"`
}

func strictJSON(t testing.TB, text []byte, v any) {
	t.Helper()
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(v); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
}

// list requests one page.
func (f *fixture) list(t testing.TB, query string) page {
	t.Helper()
	w := f.do(t, "GET", "/v1/kv?"+query, "")
	if w.Code != http.StatusOK || w.Header().Get("Content-Type") != "application/json" {
		t.Fatalf("%s: %d %s", query, w.Code, w.Body)
	}
	var p page
	strictJSON(t, w.Body.Bytes(), &p)
	if p.Items == nil {
		t.Fatalf("%s: items is not an array: %s", query, w.Body)
	}
	if got := w.Header().Get("Sett-Revision"); got != strconv.FormatUint(uint64(p.Revision), 10) {
		t.Fatalf("%s: Sett-Revision %s, revision %d", query, got, p.Revision)
	}
	return p
}

func (p *page) keys() string {
	var keys []string
	for i := range p.Items {
		keys = append(keys, p.Items[i].key())
	}
	if p.CommonPrefixes != nil {
		keys = append(keys, *p.CommonPrefixes...)
	}
	return strings.Join(keys, " ")
}

func put(t testing.TB, f *fixture, keys ...string) {
	t.Helper()
	for _, k := range keys {
		f.store.set(kv.Item{Key: k, Value: []byte("v-" + k)})
	}
}

func TestListings(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put(t, f, "a/1", "a/2", "a/x/1", "a/x/2", "a/y/1", "b", "c")
	for query, want := range map[string]string{
		"":                                       "a/1 a/2 a/x/1 a/x/2 a/y/1 b c",
		"prefix=":                                "a/1 a/2 a/x/1 a/x/2 a/y/1 b c",
		"prefix=a/x":                             "a/x/1 a/x/2",
		"prefix=nope":                            "",
		"start=b":                                "b c",
		"start=b&end=":                           "b c",
		"end=a/2":                                "a/1",
		"start=a/2&end=b":                        "a/2 a/x/1 a/x/2 a/y/1",
		"prefix=a&reverse=1":                     "a/y/1 a/x/2 a/x/1 a/2 a/1",
		"prefix=a/&limit=2":                      "a/1 a/2",
		"delimiter=/":                            "b c a/",
		"prefix=a/&delimiter=/":                  "a/1 a/2 a/x/ a/y/",
		"prefix=a/&delimiter=/&reverse=1":        "a/2 a/1 a/y/ a/x/",
		"prefix=a/&delimiter=/&limit=3":          "a/1 a/2 a/x/",
		"start=a/x&end=z&delimiter=x/":           "a/y/1 b c a/x/",
		"revision=3":                             "a/1 a/2",
		"keys_only=true&prefix=a/x/":             "a/x/1 a/x/2",
		"consistency=stale&start=c":              "c",
		"consistency=leader&start=c":             "c",
		"min_revision=7&timeout=1s&end=a%2F1%00": "a/1",
	} {
		p := f.list(t, query)
		if got := p.keys(); got != want {
			t.Errorf("%s: %q, want %q", query, got, want)
		}
		if len(strings.Fields(want)) != p.Count || p.More != strings.Contains(query, "limit=") || p.More != (p.Next != "") {
			t.Errorf("%s: count %d, more %v, next %q", query, p.Count, p.More, p.Next)
		}
		if strings.Contains(query, "delimiter") != (p.CommonPrefixes != nil) {
			t.Errorf("%s: common_prefixes %v", query, p.CommonPrefixes)
		}
		for _, it := range p.Items {
			if strings.Contains(query, "keys_only") != (it.Value == nil) {
				t.Errorf("%s: value %v", query, it.Value)
			}
			if it.ModRevision == 0 || it.Version != 1 {
				t.Errorf("%s: item %+v", query, it)
			}
		}
	}
	for query, want := range map[string]int{
		"count_only=1": 7, "count_only=1&prefix=a/": 5, "count_only=1&delimiter=/": 3,
		"count_only=1&reverse=1&keys_only=1": 7, "count_only=1&prefix=z": 0,
	} {
		if p := f.list(t, query); p.Count != want || len(p.Items) != 0 || p.More {
			t.Errorf("%s: %+v, want %d", query, p, want)
		}
	}
	head := f.do(t, "HEAD", "/v1/kv?prefix=a/", "")
	whole := f.do(t, "GET", "/v1/kv?prefix=a/", "")
	if head.Code != 200 || head.Body.Len() != 0 || head.Header().Get("Content-Length") != strconv.Itoa(whole.Body.Len()) {
		t.Errorf("HEAD: %d, %d bytes, Content-Length %s of %d", head.Code, head.Body.Len(), head.Header().Get("Content-Length"), whole.Body.Len())
	}
	// Keys that are not valid UTF-8.
	f.store.set(kv.Item{Key: "\xff\xff/1", Value: []byte("\xfe")}, kv.Item{Key: "\xff", Value: []byte("1")})
	p := f.list(t, "start=%ff&delimiter=/")
	if len(p.Items) != 1 || p.Items[0].key() != "\xff" || len(p.CommonPrefixesBase64) != 1 || string(p.CommonPrefixesBase64[0]) != "\xff\xff/" || len(*p.CommonPrefixes) != 0 || p.Count != 2 {
		t.Errorf("binary names: %+v", p)
	}
}

func TestBadListings(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put(t, f, "a", "b", "c")
	next := f.list(t, "limit=1").Next
	for _, query := range []string{
		"prefix=a&start=a", "prefix=a&end=b", "start=b&end=a", "start=b&end=b", "limit=0", "limit=10001", "limit=-1", "limit=x", "limit=", "limit=0x10", "limit=1.0", "limit=99999999999999999999",
		"delimiter=", "reverse=2", "keys_only=maybe", "count_only=x", "after=x", "after=" + next + "A",
		"after=" + next[:len(next)-1], "after=" + next + "&prefix=a", "after=" + next + "&reverse=1",
		"after=" + next + "&keys_only=1", "after=" + next + "&count_only=1", "after=" + next + "&delimiter=/", "after=" + next + "&start=a", "after=" + next + "&revision=2", "after=" + next + "%0A",
		"revision=5", "revision=0", "key=a&prefix=a", "key=a&limit=1", "key=a&reverse=1", "ttl=1s", "all=true", "from=2", "previous=1", "max_staleness=1s", "prefix=a&prefix=b", "Prefix=a",
	} {
		if w := f.do(t, "GET", "/v1/kv?"+query, ""); w.Code != 400 {
			t.Errorf("%s: %d %s", query, w.Code, w.Body)
		} else {
			wantProblem(t, w, 400, kv.CodeInvalidArgument)
		}
	}
	for _, query := range []string{"limit=1", "after=" + next, "count_only=1"} {
		wantProblem(t, f.do(t, "GET", "/v1/kv?"+query, "", "Accept: application/x-ndjson"), 400, kv.CodeInvalidArgument)
	}
	for _, h := range []string{`If-Match: "2"`, `If-None-Match: "2"`} {
		wantProblem(t, f.do(t, "GET", "/v1/kv", "", h), 400, kv.CodeInvalidArgument)
	}
	wantProblem(t, f.do(t, "GET", "/v1/kv", "body"), 400, kv.CodeInvalidArgument)
	wantProblem(t, f.do(t, "GET", "/v1/kv?start="+strings.Repeat("a", kv.MaxKeyBytesBound+2), ""), 413, kv.CodeTooLarge)
	f.list(t, "limit=3&after="+next+"&revision=4&timeout=1s&consistency=stale") // limit, revision and read options may differ between pages
	put(t, f, "aa")
	if p := f.list(t, "after="+next); p.keys() != "b c" || p.Revision != 4 {
		t.Errorf("the next page has another revision: %+v", p)
	}
	f.store.compact(5)
	if p := wantProblem(t, f.do(t, "GET", "/v1/kv?after="+next, ""), 410, kv.CodeCompacted); *p.OldestRevision != 5 {
		t.Errorf("oldest revision %v", p.OldestRevision)
	}
}

// listSorted returns the entries of a scan of sorted keys, in ascending order.
func listSorted(keys []string, q kv.Scan) []kv.ScanEntry {
	var entries []kv.ScanEntry
	for _, k := range keys {
		if !q.Range.Contains(k) {
			continue
		}
		e := kv.ScanEntry{Item: kv.Item{Key: k}}
		if dir, _, ok := strings.Cut(k[len(q.Prefix):], q.Delimiter); ok && q.Delimiter != "" {
			e = kv.ScanEntry{CommonPrefix: q.Prefix + dir + q.Delimiter}
		}
		entries = append(entries, e)
	}
	return slices.CompactFunc(entries, func(a, b kv.ScanEntry) bool { return a.CommonPrefix != "" && a.CommonPrefix == b.CommonPrefix })
}

// The pages of random listings equal those of a sorted map.
func TestPagesAgainstAModel(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	word := func() string {
		b := make([]byte, r.IntN(5))
		for i := range b {
			b[i] = "ab/\x00\xff"[r.IntN(5)]
		}
		return string(b)
	}
	f := newFixture(t)
	var keys []string
	for range 60 {
		if k := word(); k != "" {
			put(t, f, k)
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	for range 400 {
		q := url.Values{}
		scan := kv.Scan{}
		if r.IntN(2) == 0 {
			p := word()
			q.Set("prefix", p)
			scan.Range, scan.Prefix = kv.PrefixRange(p), p
		} else {
			if r.IntN(2) == 0 {
				scan.Range.Start = word()
				q.Set("start", scan.Range.Start)
			}
			if r.IntN(2) == 0 {
				scan.Range.End = word()
				q.Set("end", scan.Range.End)
			}
		}
		if r.IntN(2) == 0 {
			scan.Delimiter = []string{"/", "a", "b/", "\xff"}[r.IntN(4)]
			q.Set("delimiter", scan.Delimiter)
		}
		if scan.Reverse = r.IntN(2) == 0; scan.Reverse {
			q.Set("reverse", "1")
		}
		if scan.Range.Empty() {
			wantProblem(t, f.do(t, "GET", "/v1/kv?"+q.Encode(), ""), 400, kv.CodeInvalidArgument)
			continue
		}
		var want, got []string
		for _, e := range listSorted(keys, scan) {
			want = append(want, fmt.Sprintf("%q%q", e.Item.Key, e.CommonPrefix))
		}
		for n := 0; ; n++ {
			q.Set("limit", strconv.Itoa(1+r.IntN(6)))
			p := f.list(t, q.Encode())
			page := []string{}
			for i := range p.Items {
				page = append(page, fmt.Sprintf("%q%q", p.Items[i].key(), ""))
			}
			if p.CommonPrefixes != nil {
				for _, c := range *p.CommonPrefixes {
					page = append(page, fmt.Sprintf("%q%q", "", c))
				}
			}
			for _, c := range p.CommonPrefixesBase64 {
				page = append(page, fmt.Sprintf("%q%q", "", c))
			}
			if len(page) != p.Count || strconv.Itoa(p.Count) > q.Get("limit") {
				t.Fatalf("%s: %d results, count %d", q.Encode(), len(page), p.Count)
			}
			got = append(got, page...)
			if !p.More {
				break
			}
			q.Set("after", p.Next)
		}
		slices.Sort(want) // within a page, items and prefixes are separate
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Fatalf("%s: %v, want %v", q.Encode(), got, want)
		}
		count := url.Values{"count_only": {"1"}}
		for _, name := range []string{"prefix", "start", "end", "delimiter"} {
			if q.Has(name) {
				count.Set(name, q.Get(name))
			}
		}
		if p := f.list(t, count.Encode()); p.Count != len(want) {
			t.Fatalf("%s: count %d, want %d", count.Encode(), p.Count, len(want))
		}
	}
}

// A page also ends at its maximum size, and its bytes are admitted.
func TestBigPages(t *testing.T) {
	long.Test(t)
	t.Parallel()
	f := fixtureWithLimits(t, 2<<20, 4<<20)
	v := bytes.Repeat([]byte("x"), 1<<20)
	for i := range 20 {
		f.store.set(kv.Item{Key: fmt.Sprintf("k%02d", i), Value: v})
	}
	f.store.set(kv.Item{Key: "z", Value: bytes.Repeat([]byte("\x01"), 2<<20)}) // 12 MiB as JSON
	var counts []int
	q := ""
	for {
		p := f.list(t, q)
		counts = append(counts, p.Count)
		if !p.More {
			break
		}
		q = "after=" + p.Next
	}
	if !slices.Equal(counts, []int{7, 7, 6, 1}) {
		t.Errorf("pages of %v", counts)
	}
	small := fixtureOf(t, f.store.node, func(c *Config) { c.MaxInflightBytes = 4 << 20 })
	other := small.budget.Hold("")
	if err := other.Await(t.Context(), budget.Value{Bytes: 4 << 20, Shared: [32]byte{1}}); err != nil {
		t.Fatal(err)
	}
	status := make(chan int)
	go func() { status <- small.do(t, "GET", "/v1/kv?timeout=1m", "").Code }()
	eventually(t, "the page waits", func() bool { return small.budget.Waiting() == 1 })
	other.Release()
	if got := <-status; got != 200 {
		t.Errorf("a page that has waited: status %d", got)
	}
	if used := small.budget.ResponseBytes(); used != 0 {
		t.Errorf("%d bytes are still admitted", used)
	}
}

func TestListingErrors(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put(t, f, "a", "b", "c")
	f.store.onScan = func(ctx context.Context, q kv.Scan, o kv.ReadOptions) (request.Scanner, error) {
		s, err := f.store.session.Scan(ctx, q, o, new(request.Trace))
		return &failingScanner{s, 2, &kv.Error{Code: kv.CodeCompacted, Msg: "took too long", OldestRevision: 9}}, err
	}
	if p := wantProblem(t, f.do(t, "GET", "/v1/kv", ""), 410, kv.CodeCompacted); *p.OldestRevision != 9 {
		t.Errorf("problem %+v", p)
	}
	f.list(t, "limit=1")
	f.store.onScan = func(ctx context.Context, q kv.Scan, o kv.ReadOptions) (request.Scanner, error) {
		return nil, errSecret
	}
	wantProblem(t, f.do(t, "GET", "/v1/kv", ""), 500, kv.CodeInternal)
	// A count that takes too long ends at the request's timeout.
	f.store.onScan = func(ctx context.Context, q kv.Scan, o kv.ReadOptions) (request.Scanner, error) {
		return endlessScanner{}, nil
	}
	wantProblem(t, f.do(t, "GET", "/v1/kv?count_only=1&match=*a&timeout=20ms", ""), 504, kv.CodeTimeout)
}

// failingScanner fails with err after left entries.
type failingScanner struct {
	request.Scanner
	left int
	err  error
}

func (s *failingScanner) Next() bool { s.left--; return s.left >= 0 && s.Scanner.Next() }

func (s *failingScanner) Err() error {
	if s.left < 0 {
		return s.err
	}
	return s.Scanner.Err()
}

// endlessScanner returns the same entry for ever.
type endlessScanner struct{ value []byte }

func (endlessScanner) Revision() kv.Revision { return 7 }
func (endlessScanner) Next() bool            { return true }
func (s endlessScanner) Entry() *kv.ScanEntry {
	return &kv.ScanEntry{Item: kv.Item{Key: "k", Value: s.value, CreateRevision: 1, ModRevision: 1, Version: 1}}
}
func (endlessScanner) Err() error { return nil }
func (endlessScanner) Close()     {}

func TestLeaderListings(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.lead("n2", "h:1")
	var items []kv.Item
	for i := range 3000 {
		items = append(items, kv.Item{Key: fmt.Sprintf("k%04d", i), Value: []byte("some value that is not too short")})
	}
	f.store.set(items...)
	got := f.list(t, "consistency=leader&limit=2000&prefix=k")
	if got.Count != 2000 || !got.More {
		t.Errorf("count %d, more %v", got.Count, got.More)
	}
	if got := f.list(t, "consistency=leader&limit=2000&prefix=k&after="+got.Next); got.Count != 1000 || got.More || got.Items[0].key() != "k2000" {
		t.Errorf("count %d, more %v, first %s", got.Count, got.More, got.Items[0].key())
	}
	w := f.do(t, "GET", "/v1/kv?consistency=leader&timeout=1m", "", "Accept: application/x-ndjson")
	lines := streamLines(t, w.Body)
	if len(lines) != 3001 || lines[3000] != `{"end":true,"count":3000,"revision":2}` || w.Header().Get("Sett-Served-By") != "n2" {
		t.Errorf("%d lines, the last %s", len(lines), lines[len(lines)-1])
	}
}

func BenchmarkPage(b *testing.B) {
	f := newFixture(b)
	v := bytes.Repeat([]byte("v"), 256)
	var items []kv.Item
	for i := range 1000 {
		items = append(items, kv.Item{Key: fmt.Sprintf("app/config/%06d", i), Value: v})
	}
	f.store.set(items...)
	b.ReportAllocs()
	for b.Loop() {
		if w := f.do(b, "GET", "/v1/kv", ""); w.Code != 200 {
			b.Fatal(w.Code)
		}
	}
}

func TestCursorNamesItsCluster(t *testing.T) {
	longKeys := func(c *config.Config, _ *node.Options) { c.MaxKeyBytes = kv.MaxKeyBytesBound }
	ours, theirs := fixtureOf(t, testnode.Start(t, longKeys)), fixtureOf(t, testnode.Start(t, longKeys))
	long := strings.Repeat("l", kv.MaxKeyBytesBound-1)
	for _, f := range []*fixture{ours, theirs} {
		f.store.set(kv.Item{Key: "a"}, kv.Item{Key: "a\x00"}, kv.Item{Key: long + "1"}, kv.Item{Key: long + "2"})
	}
	for query, want := range map[string]string{
		"prefix=a": "a\x00", "prefix=a&reverse=1": "a", "prefix=l": long + "2", "prefix=l&reverse=1": long + "1",
	} {
		query += "&limit=1"
		next := query + "&after=" + ours.list(t, query).Next
		if p := ours.list(t, next); len(p.Items) != 1 || *p.Items[0].Key != want || p.More {
			t.Errorf("%s: the second page is %.40q", query, p.keys())
		}
		if w := theirs.do(t, "GET", "/v1/kv?"+next, ""); w.Code != http.StatusGone {
			t.Errorf("%s: status %d at another cluster", query, w.Code)
		}
	}
}

func TestCountScansOnlyWhereNoCounterHelps(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put(t, f, "a/1", "a/2")
	earlier := f.list(t, "").Revision
	put(t, f, "a/3", "b")
	scans := 0
	f.store.onScan = func(ctx context.Context, q kv.Scan, o kv.ReadOptions) (request.Scanner, error) {
		scans++
		return f.store.session.Scan(ctx, q, o, new(request.Trace))
	}
	for query, want := range map[string]struct{ count, scans int }{
		"prefix=": {4, 0}, "prefix=a/": {3, 0}, "start=a/2&end=a0": {2, 0}, "prefix=a/&match=a/*3": {1, 1},
		"prefix=a/&revision=" + strconv.Itoa(int(earlier)): {2, 1},
	} {
		scans = 0
		if p := f.list(t, "count_only=1&"+query); p.Count != want.count || scans != want.scans || p.Revision < earlier {
			t.Errorf("%s: %+v after %d scans, want %+v", query, p, scans, want)
		}
	}
}
