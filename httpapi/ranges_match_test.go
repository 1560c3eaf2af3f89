package httpapi_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/wire"
)

// fillNumbered puts n keys, whose names are a format with their number.
func fillNumbered(f *fixture, format string, n int) {
	items := make([]kv.Item, n)
	for i := range items {
		items[i].Key = fmt.Sprintf(format, i)
	}
	f.store.set(items...)
}

// wantPages compares the names of a listing, cut to 8 bytes, with | between its pages. It returns the last cursor.
func wantPages(t *testing.T, f *fixture, query, want string) (after string) {
	t.Helper()
	var got []string
	for {
		var p wire.Page
		w := f.do(t, "GET", "/v1/kv?"+query+after, "")
		if err := wire.Unmarshal(w.Body.Bytes(), &p); err != nil || w.Code != 200 {
			t.Fatalf("%s: %s: %v", query, w.Body, err)
		}
		for _, it := range p.Items {
			got = append(got, fmt.Sprintf("%.8s", it.Key))
		}
		got = append(got, p.CommonPrefixes...)
		if !p.More {
			break
		}
		got, after = append(got, "|"), "&after="+p.Next
	}
	if !slices.Equal(got, strings.Fields(want)) {
		t.Errorf("%s: %.200s, want %s", query, strings.Join(got, " "), want)
	}
	return after
}

func TestListWithPatterns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put(t, f, "a/*", "a/1/w", "a/1/x", "a/1/y", "a/2/y", "a/3/x", "b/x", "c")
	for query, want := range map[string]string{
		"match=a/*/x": "a/1/x a/3/x", "match=c&match=b*": "b/x c", "match=a/%5C*": "a/*", "match=a": "",
		"match=*x&limit=2&reverse=1":                       "b/x a/3/x | a/1/x",
		"prefix=a/&match=*x&delimiter=/&limit=1":           "a/1/ | a/3/",
		"prefix=a/&match=*x&delimiter=/&limit=1&reverse=1": "a/3/ | a/1/",
	} {
		wantPages(t, f, query, want)
	}
	after := wantPages(t, f, "match=*y&limit=1", "a/1/y | a/2/y")
	for _, bad := range []string{
		"match=*x" + after, after, "match=", "prefix=a/&match=1*", "prefix=a&prefix=b", "key=c&match=c",
		strings.Repeat("match=a&", 101), "match=" + strings.Repeat("*", 5000),
	} {
		wantProblem(t, f.do(t, "GET", "/v1/kv?"+bad, ""), 400, kv.CodeInvalidArgument)
	}
	for query, accept := range map[string]string{"&count_only=1": "application/json", "": ndjson} {
		got := f.do(t, "GET", "/v1/kv?match=*x"+query, "", "Accept: "+accept).Body.String()
		if !strings.Contains(got, `"count":3,`) || strings.Contains(got, "/y") {
			t.Errorf("%s: %s", accept, got)
		}
	}
}

func TestPageEndsEvenIfNothingMatches(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	fillNumbered(f, "%08d"+strings.Repeat("k", 952), 4098) // a page passes 4096 of them
	wantPages(t, f, "match=*4096k*", "00004096 |")
	wantPages(t, f, "match=*4097k*", "| 00004097")
	wantPages(t, f, "match=*0000k*&reverse=1", "| 00000000")
}

func TestDeleteWithPatterns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put(t, f, "a/1.tmp", "a/2", "a/3.tmp", "b.tmp", "c")
	for _, bad := range []string{
		"match=*", "prefix=&match=*.tmp", "prefix=a&match=", "prefix=a&prefix=b", "key=c&match=d",
	} {
		wantProblem(t, f.do(t, "DELETE", "/v1/kv?"+bad, ""), 400, kv.CodeInvalidArgument)
	}
	once := step{req: "DELETE /v1/kv?prefix=a/&match=*.tmp", headers: []string{"Idempotency-Key: K"}, status: 200}
	once.want = body(`{"deleted":2,"revision":7}` + "\n")
	runSteps(t, f, []step{once, once})
	put(t, f, "a/4.tmp")
	runSteps(t, f, []step{
		once,
		{req: "DELETE /v1/kv?match=a/*z", status: 200, want: body(`{"deleted":0,"revision":8}` + "\n")},
		{req: "DELETE /v1/kv?match=c*z", status: 200, want: body(`{"deleted":0,"revision":8}` + "\n")},
		{req: "DELETE /v1/kv?all=true&match=*.tmp", status: 200, want: body(`{"deleted":2,"revision":9}` + "\n")},
	})
	wantPages(t, f, "", "a/2 c")
	for _, tx := range f.store.txns {
		for op := range tx.Ops {
			if op.Range != (kv.Range{}) || op.Kind == kv.OpDeleteRange {
				t.Errorf("%+v has a range, which an older node would delete", op)
			}
		}
	}
}

func TestRetryContinuesADeleteWithPatterns(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const target, key = "/v1/kv?match=k*x", "Idempotency-Key: K"
	f := newFixture(t, func(c *Config) { c.MaxInflightBytes = 1 << 20 })
	fillNumbered(f, "k%05dx", 2*httpapi.DeletePageKeys+5)
	put(t, f, "k1")
	p := wantProblem(t, f.do(t, "DELETE", target, ""), 413, kv.CodeTooLarge)
	if p.Outcome != kv.OutcomeNotApplied || !strings.Contains(p.Detail, "atomic=0") {
		t.Errorf("problem %+v", p)
	}
	f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
		if f.store.Revision() > 3 {
			return kv.TxnResult{}, kv.NotApplied(kv.CodeDiskFull, "full")
		}
		return kv.TxnResult{}, errGoOn
	}
	wantProblem(t, f.do(t, "DELETE", target+"&atomic=0", "", key), 504, kv.CodeOutcomeUnknown)
	f.store.onTxn = nil
	retry := step{req: "DELETE " + target + "&atomic=0", headers: []string{key}, status: 200}
	retry.want = body(`{"deleted":20005,"revision":6,"pages":[4,5,6]}` + "\n")
	runSteps(t, f, []step{retry, retry})
	wantPages(t, f, "", "k1")
}
