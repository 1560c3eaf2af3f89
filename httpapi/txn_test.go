package httpapi_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func TestTxn(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	txn := func(b string, want string) {
		t.Helper()
		w := f.do(t, "POST", "/v1/txn", b)
		if w.Code != 200 || !f.matches(t, w.Body.String(), want+"\n") || w.Header().Get("Content-Type") != "application/json" {
			t.Errorf("%s:\n%d %s, want\n%s", b, w.Code, w.Body, want)
		}
	}
	txn(`{"then":[{"put":{"key":"a","value":"1","ttl":"30s","content_type":"text/plain"}},{"put":{"key_base64":"/w==","value_base64":"AP8="}},{"append":{"key":"l","value":"x"}}]}`,
		`{"succeeded":true,"revision":2,"results":[{"put":{"created":true,"mod_revision":2}},{"put":{"created":true,"mod_revision":2}},{"append":{"created":true,"mod_revision":2}}]}`)
	txn(`{"if":[{"key":"a","mod_revision":{"eq":2}},{"key":"a","version":{"ge":1}},{"key":"a","create_revision":{"lt":3}},{"key":"a","value":{"eq":"1"}},{"key":"none","exists":false},
		{"key_base64":"/w==","value_base64":{"eq":"AP8="}},{"key":"a","exists":true},{"key":"none","mod_revision":{"eq":0}},{"key":"none","version":{"le":0}},{"key":"a","version":{"ne":2}},{"key":"a","version":{"gt":0}}],
		"then":[{"incr":{"key":"a"}},{"incr":{"key":"a","by":-7}},{"get":{"key":"a"}},{"get":{"key":"none"}},{"touch":{"key":"l","ttl":60}},{"delete":{"key":"none"}},{"delete":{"key_base64":"/w=="}},{"get":{"key_base64":"/w=="}}],
		"else":[{"delete":{"all":true}}]}`,
		`{"succeeded":true,"revision":3,"results":[{"incr":{"value":2}},{"incr":{"value":-5}},{"get":{"key":"a","value":"-5","create_revision":2,"mod_revision":3,"version":2,"content_type":"text/plain","expires_at":"2030-01-02T03:04:35.678Z"}},{"get":null},`+
			`{"touch":{"mod_revision":3}},{"delete":{"deleted":0}},{"delete":{"deleted":1}},{"get":null}]}`)
	txn(`{"if":[{"key":"a","value":{"eq":"2"}}],"then":[{"delete":{"all":true}}],"else":[{"get":{"key":"l"}}]}`,
		`{"succeeded":false,"revision":3,"results":[{"get":{"key":"l","value":"x","create_revision":2,"mod_revision":3,"version":2,"expires_at":"2030-01-02T03:05:05.678Z"}}]}`)
	txn(`{"if":[{"key":"none","value":{"eq":""}}],"then":[{"delete":{"all":true}}]}`,
		`{"succeeded":false,"revision":3,"results":[]}`)
	txn(`{}`, `{"succeeded":true,"revision":3,"results":[]}`)
	txn(` {"then" : [ {"put":{"value":"é\u00e9\ud83d\ude00\\","key":"\u0000\/"}} ] , "if":[], "else":[]} `, `{"succeeded":true,"revision":4,"results":[{"put":{"created":true,"mod_revision":4}}]}`)
	if got := f.store.value("\x00/"); got != "éé😀\\" {
		t.Errorf("value %q", got)
	}
	txn(`{"then":[{"range":{}},{"range":{"prefix":"a","keys_only":true}},`+
		`{"range":{"start":"a","end":"m","reverse":true,"limit":1}},{"range":{"start_base64":"/w=="}},`+
		`{"delete":{"start":"a","end":"b"}},{"delete":{"all":true}},{"range":{"end_base64":"/w=="}}]}`,
		`{"succeeded":true,"revision":5,"results":[{"range":{"items":[{"key":"\u0000/","value":"éé😀\\","create_revision":4,"mod_revision":4,"version":1},{"key":"a","value":"-5","create_revision":2,"mod_revision":3,"version":2,"content_type":"text/plain","expires_at":"2030-01-02T03:04:35.678Z"},`+
			`{"key":"l","value":"x","create_revision":2,"mod_revision":3,"version":2,"expires_at":"2030-01-02T03:05:05.678Z"}],"count":3,"more":false}},`+
			`{"range":{"items":[{"key":"a","create_revision":2,"mod_revision":3,"version":2,"content_type":"text/plain","expires_at":"2030-01-02T03:04:35.678Z"}],"count":1,"more":false}},`+
			`{"range":{"items":[{"key":"l","value":"x","create_revision":2,"mod_revision":3,"version":2,"expires_at":"2030-01-02T03:05:05.678Z"}],"count":1,"more":true}},`+
			`{"range":{"items":[],"count":0,"more":false}},{"delete":{"deleted":1}},{"delete":{"deleted":2}},{"range":{"items":[],"count":0,"more":false}}]}`)
	txn(`{"then":[{"incr":{"key":"n","by":9223372036854775807}}]}`, `{"succeeded":true,"revision":6,"results":[{"incr":{"value":9223372036854775807}}]}`)
	runSteps(t, f, []step{
		{req: "POST /v1/txn", body: `{"then":[{"put":{"key":"x","value":"y"}},{"incr":{"key":"x"}}]}`, status: 409, code: kv.CodeConflict, has: map[string]string{"Sett-Revision": "6"}},
		{req: "POST /v1/txn", body: `{"then":[{"incr":{"key":"n"}}]}`, status: 409, code: kv.CodeConflict},
		{req: "POST /v1/txn", body: `{"then":[{"touch":{"key":"none","ttl":1}}]}`, status: 404, code: kv.CodeNotFound},
		{req: "GET /v1/kv/x", status: 404, code: kv.CodeNotFound},
	})
	ttl := func(text string) time.Duration {
		f := sharedFixture(t)
		if w := f.do(t, "POST", "/v1/txn", `{"then":[{"put":{"key":"a","value":"","ttl":`+text+`}}]}`); w.Code != 200 {
			t.Fatalf("%s: %s", text, w.Body)
		}
		return f.store.txns[0].Then[0].TTL
	}
	for text, want := range map[string]time.Duration{`"30s"`: 30 * time.Second, `"30"`: 30 * time.Second, `30`: 30 * time.Second, `0.5`: 500 * time.Millisecond, `"1h30m"`: 90 * time.Minute, `"100.0001ms"`: 101 * time.Millisecond, `"876600h"`: kv.MaxTTL} {
		if got := ttl(text); got != want {
			t.Errorf("ttl %s: %v", text, got)
		}
	}
}

func TestBadTxns(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	deep := strings.Repeat(`[`, 20000)
	for _, b := range []string{
		``, ` `, `null`, `[]`, `"x"`, `7`, `{`, `{}x`, `{}{}`, `{},`, `{"then":null}`, `{"then":{}}`, `{"then":[`, `{"then":[]`, `{"then":[],}`, `{"then":[,]}`, `{"when":[]}`, `{"Then":[]}`, `{"then":[],"then":[]}`, `{"th\u0065n":[],"then":[]}`,
		`{"then":[null]}`, `{"then":[{}]}`, `{"then":[7]}`, `{"then":[{"move":{}}]}`, `{"then":[{"put":null}]}`, `{"then":[{"put":{"key":"a"}}]}`, `{"then":[{"put":{"value":"a"}}]}`, `{"then":[{"put":{"key":"","value":"a"}}]}`,
		`{"then":[{"put":{"key":null,"value":"a"}}]}`, `{"then":[{"put":{"key":"a","value":null}}]}`, `{"then":[{"put":{"key":"a","value":1}}]}`, `{"then":[{"put":{"key":"a","value":{}}}]}`, `{"then":[{"put":{"key":"a","value":"b","x":1}}]}`,
		`{"then":[{"put":{"key":"a","key":"b","value":""}}]}`, `{"then":[{"put":{"key":"a","key_base64":"YQ==","value":""}}]}`, `{"then":[{"put":{"key":"a","value":"","value_base64":""}}]}`, `{"then":[{"put":{"key":"a","value":""},"get":{"key":"a"}}]}`,
		`{"then":[{"put":{"key":"a","value_base64":"Y"}}]}`, `{"then":[{"put":{"key":"a","value_base64":"YQ"}}]}`, `{"then":[{"put":{"key":"a","value_base64":"YR=="}}]}`, `{"then":[{"put":{"key":"a","value_base64":"YQ==\n"}}]}`, `{"then":[{"put":{"key":"a","value_base64":"_-8="}}]}`, `{"then":[{"put":{"key":"a","value_base64":"Y*=="}}]}`,
		`{"then":[{"put":{"key":"a","value":"","ttl":"soon"}}]}`, `{"then":[{"put":{"key":"a","value":"","ttl":0}}]}`, `{"then":[{"put":{"key":"a","value":"","ttl":-1}}]}`, `{"then":[{"put":{"key":"a","value":"","ttl":"99ms"}}]}`, `{"then":[{"put":{"key":"a","value":"","ttl":"6M"}}]}`,
		`{"then":[{"put":{"key":"a","value":"","ttl":"876601h"}}]}`, `{"then":[{"put":{"key":"a","value":"","ttl":true}}]}`, `{"then":[{"put":{"key":"a","value":"","content_type":"a\nb"}}]}`, `{"then":[{"put":{"key":"a","value":"","content_type":"é"}}]}`, `{"then":[{"put":{"key":"a","value":"","content_type":"` + strings.Repeat("x", 256) + `"}}]}`,
		`{"then":[{"incr":{"key":"a","by":1.0}}]}`, `{"then":[{"incr":{"key":"a","by":1e2}}]}`, `{"then":[{"incr":{"key":"a","by":"1"}}]}`, `{"then":[{"incr":{"key":"a","by":9223372036854775808}}]}`, `{"then":[{"incr":{"key":"a","by":-9223372036854775809}}]}`, `{"then":[{"incr":{"by":1}}]}`,
		`{"then":[{"touch":{"key":"a"}}]}`, `{"then":[{"touch":{"ttl":5}}]}`, `{"then":[{"append":{"key":"a"}}]}`, `{"then":[{"append":{"key":"a","value":"","ttl":1}}]}`, `{"then":[{"get":{}}]}`, `{"then":[{"get":{"prefix":"a"}}]}`,
		`{"then":[{"delete":{}}]}`, `{"then":[{"delete":{"key":"a","prefix":"a"}}]}`, `{"then":[{"delete":{"prefix":"a","start":"a"}}]}`, `{"then":[{"delete":{"start":"b","end":"a"}}]}`, `{"then":[{"delete":{"prefix":"a","limit":1}}]}`, `{"then":[{"delete":{"key":""}}]}`,
		`{"then":[{"range":{"limit":0}}]}`, `{"then":[{"range":{"limit":10001}}]}`, `{"then":[{"range":{"limit":-1}}]}`, `{"then":[{"range":{"limit":"1"}}]}`, `{"then":[{"range":{"start":"b","end":"b"}}]}`, `{"then":[{"range":{"prefix":"a","end":"b"}}]}`, `{"then":[{"range":{"key":"a"}}]}`, `{"then":[{"range":{"prefix":"a","prefix_base64":"YQ=="}}]}`,
		`{"if":[{"key":"a"}]}`, `{"if":[{"exists":true}]}`, `{"if":[{"key":"a","exists":1}]}`,
		`{"if":[{"key":"a","exists":true,"version":{"eq":1}}]}`, `{"if":[{"key":"a","version":{}}]}`,
		`{"if":[{"key":"a","version":{"eq":1,"ne":2}}]}`, `{"if":[{"key":"a","version":{"is":1}}]}`,
		`{"if":[{"key":"a","version":{"eq":-1}}]}`, `{"if":[{"key":"a","version":{"eq":18446744073709551616}}]}`,
		`{"if":[{"key":"a","version":{"eq":1.5}}]}`, `{"if":[{"key":"a","value":{"like":"x"}}]}`,
		`{"if":[{"key":"a","value":{}}]}`, `{"if":[{"key":"","exists":true}]}`,
		`{"if":[{"key":"a","version":{"eq":1},"version":{"eq":1}}]}`,
		`{"if":[{"key":"a","ttl":{"eq":1}}]}`, `{"if":{"key":"a","exists":true}}`,
		"{\"then\":[{\"put\":{\"key\":\"\xff\",\"value\":\"\"}}]}", `{"then":[{"put":{"key":"\ud800","value":""}}]}`, `{"then":[{"put":{"key":"\x","value":""}}]}`, "{\"then\":[{\"put\":{\"key\":\"a\nb\",\"value\":\"\"}}]}", `{"then":'x'}`, `{"then":[]/**/}`, `{"then":[NaN]}`,
		`{"then":` + deep, deep, `{"then":[{"put":` + strings.Repeat(`{"a":`, 20000),
	} {
		w := f.do(t, "POST", "/v1/txn", b)
		if w.Code != 400 {
			t.Errorf("%.100s: %d %s", b, w.Code, w.Body)
			continue
		}
		if p := wantProblem(t, w, 400, kv.CodeInvalidArgument); p.Outcome != kv.OutcomeNotApplied || len(p.Detail) > 400 {
			t.Errorf("%.100s: %+v", b, p)
		}
	}
	for _, s := range []step{
		{req: "POST /v1/txn?key=a", body: `{}`}, {req: "POST /v1/txn?revision=x", body: `{}`},
		{req: "POST /v1/txn", body: `{}`, headers: []string{`If-Match: "2"`}}, {req: "POST /v1/txn", body: `{}`, headers: []string{"Content-Encoding: gzip"}},
	} {
		s.status, s.code = 400, kv.CodeInvalidArgument
		runSteps(t, f, []step{s})
	}
	longKey := strings.Repeat("k", 65)
	for _, b := range []string{
		`{"then":[{"get":{"key":"` + longKey + `"}}]}`, `{"if":[{"key":"` + longKey + `","exists":true}]}`, `{"then":[{"put":{"key":"a","value":"` + strings.Repeat("v", 1<<20+1) + `"}}]}`,
		`{"if":[{"key":"a","value":{"eq":"` + strings.Repeat("v", 1<<20+1) + `"}}]}`, `{"then":[` + strings.Repeat(" ", 2<<20) + `]}`,
		`{"then":[{"range":{"start":"` + strings.Repeat("k", kv.MaxKeyBytesBound+2) + `"}}]}`,
	} {
		runSteps(t, f, []step{{req: "POST /v1/txn", body: b, status: 413, code: kv.CodeTooLarge}})
	}
	if f.store.txnCount() != 0 {
		t.Error("a bad transaction reached the store")
	}
	// The message names the JSON pointer of the error.
	w := f.do(t, "POST", "/v1/txn", `{"then":[{"put":{"key":"a","value":"b"}},{"put":{"key":"a","value":7}}]}`)
	if p := wantProblem(t, w, 400, kv.CodeInvalidArgument); !strings.Contains(p.Detail, "/then/1/put/value") {
		t.Errorf("detail %q", p.Detail)
	}
}

func TestBigTxns(t *testing.T) {
	long.Test(t)
	t.Parallel()
	f := fixtureWithLimits(t, 1<<20, 32<<20)
	ops := func(n int) string {
		var b strings.Builder
		b.WriteString(`{"then":[`)
		for i := range n {
			if i > 0 {
				b.WriteByte(',')
			}
			fmt.Fprintf(&b, `{"put":{"key":"k%06d","value":"v"}}`, i)
		}
		b.WriteString(`]}`)
		return b.String()
	}
	w := f.do(t, "POST", "/v1/txn", ops(10_000))
	if w.Code != 200 || strings.Count(w.Body.String(), `{"put":{"created":true,"mod_revision":2}}`) != 10_000 || f.store.Revision() != 2 {
		t.Errorf("%d, %d bytes", w.Code, w.Body.Len())
	}
	// The limit counts the conditions and both branches together.
	many := strings.TrimSuffix(ops(kv.MaxTouchedKeys), "}")
	f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
		return kv.TxnResult{Succeeded: true, Revision: 1, Ops: make([]kv.OpResult, kv.MaxTouchedKeys)}, nil
	}
	if w := f.do(t, "POST", "/v1/txn", many+"}"); w.Code != 200 {
		t.Errorf("%d %.200s", w.Code, w.Body)
	}
	f.store.onTxn = nil
	before := f.store.txnCount()
	for _, more := range []string{`,"else":[{"get":{"key":"a"}}]}`, `,"if":[{"key":"a","exists":true}]}`} {
		if p := wantProblem(t, f.do(t, "POST", "/v1/txn", many+more), 413, kv.CodeTooLarge); !strings.Contains(p.Detail, "100000") || p.Outcome != kv.OutcomeNotApplied {
			t.Errorf("problem %+v", p)
		}
	}
	if f.store.txnCount() != before {
		t.Error("the transaction reached the store")
	}
	// The response of a range may be long.
	v := strings.Repeat("v", 1000)
	var items []kv.Item
	for i := range 3000 {
		items = append(items, kv.Item{Key: fmt.Sprintf("r%05d", i), Value: []byte(v)})
	}
	f.store.set(items...)
	var got struct {
		Succeeded bool
		Revision  kv.Revision
		Results   []struct {
			Range struct {
				Items []form
				Count int
				More  bool
			}
		}
	}
	w = f.do(t, "POST", "/v1/txn?consistency=leader", `{"then":[{"range":{"prefix":"r","limit":2000}},{"range":{"prefix":"r","limit":10000}}]}`)
	strictJSON(t, w.Body.Bytes(), &got)
	if w.Code != 200 || len(got.Results) != 2 || got.Results[0].Range.Count != 2000 || !got.Results[0].Range.More || len(got.Results[1].Range.Items) != 3000 || got.Results[1].Range.More || got.Results[1].Range.Items[2999].value() != v {
		t.Errorf("%d, %d bytes", w.Code, w.Body.Len())
	}
	if used := f.budget.Requests.Used(); used != 0 {
		t.Errorf("%d bytes are still admitted", used)
	}
}

// A transaction that cannot change a key is executed as a read by the node that is asked.
func TestReadOnlyTxn(t *testing.T) {
	t.Parallel()
	const reads = `{"if":[{"key":"a","exists":true}],"then":[{"get":{"key":"a"}},{"range":{"prefix":"b"}}],"else":[{"get":{"key":"c"}}]}`
	f := newFixture(t)
	f.store.lead("n2", "h:1")
	put(t, f, "a", "b", "b")
	here := map[string]string{"Sett-Served-By": "n1", "Sett-Revision": "4", "Sett-Replayed": ""}
	key := []string{"Idempotency-Key: k"}
	runSteps(t, f, []step{
		{req: "POST /v1/txn", body: reads, headers: key, status: 200, has: here},
		{req: "POST /v1/txn", body: reads + " ", headers: key, status: 200, has: here}, // the key was not recorded
		{req: "POST /v1/txn?redirect=1", body: reads, status: 200, has: here},
		{req: "POST /v1/txn?consistency=stale&max_staleness=5s&min_revision=1", body: reads, status: 200, has: here},
		{req: "POST /v1/txn?revision=2", body: reads, status: 200, has: map[string]string{"Sett-Revision": "2"}},
		{req: "POST /v1/txn?revision=100", body: reads, status: 400, code: kv.CodeInvalidArgument},
		{req: "POST /v1/txn?consistency=leader", body: reads, headers: key, status: 200, has: map[string]string{"Sett-Served-By": "n2", "Sett-Replayed": ""}},
		{req: "POST /v1/txn?consistency=leader&redirect=1", body: reads, status: 307},
	})
	if got := f.store.reads[3]; got.Consistency != kv.Stale || got.MaxStaleness != 5*time.Second || got.MinRevision != 1 {
		t.Errorf("read options %+v", got)
	}
	if n := f.store.txnCount(); n != 0 {
		t.Errorf("%d reads were proposed", n)
	}
	// Such a transaction fails like a read.
	f.store.fail = kv.NotApplied(kv.CodeTooLarge, "too many keys")
	if pr := wantProblem(t, f.do(t, "POST", "/v1/txn", reads), 413, kv.CodeTooLarge); pr.Outcome != kv.OutcomeNone {
		t.Errorf("outcome %q of a read", pr.Outcome)
	}
	f.store.fail = nil
	// One writing operation in either branch makes the transaction a write.
	for _, body := range []string{`{"then":[{"get":{"key":"a"}},{"delete":{"key":"a"}}]}`, `{"if":[{"key":"a","exists":true}],"else":[{"touch":{"key":"b","ttl":5}}]}`} {
		runSteps(t, f, []step{
			{req: "POST /v1/txn", body: body, status: 200, has: map[string]string{"Sett-Served-By": "n2"}},
			{req: "POST /v1/txn?redirect=1", body: body, status: 307, has: map[string]string{"Location": "http://h:1/v1/txn?redirect=1"}},
		})
		for _, option := range []string{"consistency=stale", "consistency=linearizable", "max_staleness=5s", "min_revision=1", "revision=2"} {
			runSteps(t, f, []step{{req: "POST /v1/txn?" + option, body: body, status: 400, code: kv.CodeInvalidArgument}})
		}
	}
}

// The parsed transaction takes memory, too. It is admitted before it is built.
func TestTxnAdmission(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, func(c *Config) { c.MaxInflightBytes = 1 << 20 })
	other := budget.Grant{Account: f.budget.Requests}
	if err := other.Grow(200 << 10); err != nil {
		t.Fatal(err)
	}
	b := `{"then":[` + strings.Repeat(`{"get":{"key":"a"}},`, 5000) + `{"get":{"key":"a"}}]}` // 100 KB
	wantProblem(t, f.do(t, "POST", "/v1/txn?timeout=200ms", b), 429, kv.CodeOverloaded)
	other.Release()
	if used := f.budget.Requests.Used(); used != 0 || f.store.txnCount() != 0 {
		t.Errorf("%d bytes are still admitted, %d transactions", used, f.store.txnCount())
	}
}

func TestHistory(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put(t, f, "a", "b", "c", "d")
	runSteps(t, f, []step{
		{req: "POST /v1/pins", body: `{"revision":3,"ttl":"24h"}`, status: 200, want: body(`{"id":"{pin}","revision":3,"expires_at":"2030-01-03T03:04:05.678Z"}` + "\n")},
		{req: "POST /v1/compact", body: `{"revision":4}`, status: 200, want: body(`{"compacted_to":3,"held_by":["{pin}"]}` + "\n")},
		{req: "GET /v1/pins", status: 200, want: body(`{"pins":[{"id":"{pin}","revision":3,"expires_at":"2030-01-03T03:04:05.678Z"}]}` + "\n")},
		{req: "DELETE /v1/pins/{pin}", status: 204, want: body("")},
		{req: "GET /v1/pins?consistency=stale", status: 200, want: body(`{"pins":[]}` + "\n")},
		{req: "GET /v1/pins?revision=2", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/pins/{pin}", status: 404, code: kv.CodeNotFound},
		{req: "POST /v1/compact", body: `{"revision":4}`, status: 200, want: body(`{"compacted_to":4,"held_by":[]}` + "\n")},
		{req: "GET /v1/kv/c?revision=4", status: 200},
		{req: "GET /v1/kv/b?revision=3", status: 410, code: kv.CodeCompacted},
		{req: "GET /v1/watch?from=3", status: 410, code: kv.CodeCompacted},
		{req: "POST /v1/pins", body: `{"revision":3,"ttl":"1h"}`, status: 410, code: kv.CodeCompacted},
		{req: "POST /v1/compact", body: `{"revision":6}`, status: 400, code: kv.CodeInvalidArgument},
	})
	for req, bodies := range map[string][]string{
		"POST /v1/compact":  {``, `{}`, `{"revision":0}`, `{"revision":-1}`, `{"revision":"3"}`, `{"revision":4,"x":1}`, `{"revision":null}`, `[]`, `{"revision":2}x`},
		"POST /v1/pins":     {``, `{}`, `{"revision":4}`, `{"ttl":"1h"}`, `{"revision":4,"ttl":"25h"}`, `{"revision":4,"ttl":"1ms"}`, `{"revision":0,"ttl":"1h"}`, `{"revision":4,"ttl":"x"}`, `{"revision":4,"ttl":"1h","id":"x"}`},
		"DELETE /v1/pins/a": {`x`},
	} {
		for _, b := range bodies {
			runSteps(t, f, []step{{req: req, body: b, status: 400, code: kv.CodeInvalidArgument}})
		}
	}
}
