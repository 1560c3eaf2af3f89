package wire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

var limits = kv.ClusterSettings{MaxKeyBytes: 64, MaxValueBytes: 1000}

func free(int64) error { return nil }

// TestForms writes each form and parses it back.
func TestForms(t *testing.T) {
	end, count, rev := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC), uint64(0), kv.Revision(0)
	to := "n2"
	for _, c := range []struct {
		form any
		want string
	}{
		{Settings{"1h", 0, 64, 8 << 20, 32 << 20, 0, "", 0, ""},
			`{"history_retention":"1h","history_retention_bytes":0,"max_key_bytes":64,` +
				`"max_value_bytes":8388608,"max_request_bytes":33554432}`},
		{Cluster{kv.ClusterInfo{ID: "c", Name: "sett", Leader: "n1", Term: 3, FeatureLevel: 1, Members: []kv.Member{}}, NewSettings(kv.ClusterSettings{HistoryRetention: 90 * time.Minute})},
			`{"id":"c","name":"sett","leader":"n1","term":3,"feature_level":1,"members":[],"settings":{"history_retention":"1h30m","history_retention_bytes":0,"max_key_bytes":0,"max_value_bytes":0,"max_request_bytes":0}}`},
		{Transfer{}, `{}`}, {Transfer{&to}, `{"to":"n2"}`}, {Leader{"n2"}, `{"leader":"n2"}`}, {Snapshot{7}, `{"snapshot_index":7}`},
		{Compact{4}, `{"revision":4}`}, {Compaction{3, []string{}, false}, `{"compacted_to":3,"held_by":[]}`},
		{Compaction{3, []string{"p"}, false}, `{"compacted_to":3,"held_by":["p"]}`},
		{HoldHistory{4, TTL(time.Hour)}, `{"revision":4,"ttl":"1h0m0s"}`}, {Pins{[]Pin{{"p", 4, end}}}, `{"pins":[{"id":"p","revision":4,"expires_at":"2030-01-02T03:04:05Z"}]}`},
		{Loaded{Applied: 5, Revision: 9}, `{"applied":5,"revision":9}`}, {Deleted{Deleted: 5, Revision: 9}, `{"deleted":5,"revision":9}`},
		{BeginExport(9, "a"), `{"begin":true,"revision":9,"prefix":"a"}`}, {BeginExport(9, "\xff"), `{"begin":true,"revision":9,"prefix_base64":"/w=="}`}, {EndExport(9, 0), `{"end":true,"count":0,"revision":9}`},
		{StreamMarker{Error: &Problem{Type: "t", Title: "T", Status: 410, Code: kv.CodeCompacted, OldestRevision: &rev, Applied: &count}}, `{"error":{"type":"t","title":"T","status":410,"code":"compacted","oldest_revision":0,"applied":0}}`},
		{WatchFailure{"error", kv.CodeNotReady, "stopping", nil}, `{"type":"error","code":"not-ready","detail":"stopping"}`},
	} {
		data, err := Marshal(c.form)
		if err != nil || string(data) != c.want {
			t.Errorf("%+v:\ngot  %s, %v\nwant %s", c.form, data, err, c.want)
		}
		got := reflect.New(reflect.TypeOf(c.form))
		if err := Unmarshal(data, got.Interface()); err != nil || !reflect.DeepEqual(got.Elem().Interface(), c.form) {
			t.Errorf("%s is read as %+v, %v", data, got.Elem(), err)
		}
	}
}

func TestProblem(t *testing.T) {
	for code, status := range map[kv.Code]int{
		kv.CodeInvalidArgument: 400, kv.CodeUnauthenticated: 401, kv.CodeForbidden: 403, kv.CodeNotFound: 404,
		kv.CodeMethodNotAllowed: 405, kv.CodeConflict: 409, kv.CodeCompacted: 410, kv.CodePreconditionFailed: 412,
		kv.CodeTooLarge: 413, kv.CodeOverloaded: 429, kv.CodeOutcomeUnknown: 504, kv.CodeTimeout: 504,
		kv.CodeNoLeader: 503, kv.CodeNotReady: 503, kv.CodeDiskFull: 507, kv.CodeInternal: 500, kv.CodeCorruption: 500, "never-heard-of": 500,
	} {
		want := &kv.Error{Code: code, Outcome: kv.OutcomeNotApplied, Msg: "m", Leader: "n1"}
		switch code {
		case kv.CodePreconditionFailed:
			want.CurrentRevision = 7
		case kv.CodeCompacted:
			want.OldestRevision = 8
		}
		p := NewProblem(want)
		data, err := Marshal(p)
		if err != nil || p.Status != status || p.Title == "" || p.Type != "urn:sett:problem:"+string(code) {
			t.Errorf("%s: %+v, %v", code, p, err)
		}
		var back Problem
		if err := Unmarshal(data, &back); err != nil || !reflect.DeepEqual(back.Err(), want) {
			t.Errorf("%s is read as %+v, %v", data, back.Err(), err)
		}
	}
}

func TestWatchLines(t *testing.T) {
	item := kv.Item{Key: "a", Value: []byte("1"), CreateRevision: 2, ModRevision: 4, Version: 2}
	for want, e := range map[string]*kv.Event{
		`{"type":"put","revision":4,"key":"a","value":"1","create_revision":2,"mod_revision":4,"version":2,"previous":null,"last":true}`:                            {Type: kv.EventPut, Revision: 4, Item: item},
		`{"type":"delete","revision":5,"key":"a","mod_revision":5,"previous":{"key":"a","value":"1","create_revision":2,"mod_revision":4,"version":2},"last":true}`: {Type: kv.EventDelete, Revision: 5, Item: kv.Item{Key: "a"}, Previous: &item},
		`{"type":"expire","revision":5,"key_base64":"/w==","mod_revision":5,"previous":null,"last":true}`:                                                           {Type: kv.EventExpire, Revision: 5, Item: kv.Item{Key: "\xff"}},
	} {
		if got := string(AppendEvent(nil, e, true, nil)) + EventEnd(true); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		if l, err := ParseWatchLine([]byte(want)); err != nil || !reflect.DeepEqual(l, WatchLine{Revision: e.Revision, Event: e, Last: true}) {
			t.Errorf("%s is read as %+v, %v", want, l, err)
		}
	}
	if got := string(AppendProgress(nil, 7)); got != `{"type":"progress","revision":7}` {
		t.Error(got)
	}
	for line, want := range map[string]WatchLine{
		`{"type":"progress","revision":7}`: {Revision: 7}, `{"type":"restored","revision":7}`: {Revision: 7, Restored: true},
		`{"type":"error","code":"compacted","detail":"gone","oldest_revision":3}`: {Err: &kv.Error{Code: kv.CodeCompacted, Msg: "gone", OldestRevision: 3}},
	} {
		if l, err := ParseWatchLine([]byte(line)); err != nil || !reflect.DeepEqual(l, want) {
			t.Errorf("%s is read as %+v, %v", line, l, err)
		}
	}
	for _, bad := range []string{``, `{}`, `{"type":"put","key":"a"}`, `{"type":"put","revision":1}`, `{"type":"move","revision":1,"key":"a"}`} {
		if l, err := ParseWatchLine([]byte(bad)); err == nil {
			t.Errorf("%s is read as %+v", bad, l)
		}
	}
}

func TestLoadLines(t *testing.T) {
	p := LineParser{Limits: limits}
	it := kv.Item{Key: "a", Value: []byte("1"), CreateRevision: 2, ModRevision: 4, Version: 2, ContentType: "x", ExpiresAt: time.Unix(9, 5e8).UTC()}
	put := kv.Op{Kind: kv.OpPut, Key: "a", Value: []byte("1"), ContentType: "x", ExpiresAt: it.ExpiresAt}
	for _, c := range []struct {
		line []byte
		want kv.Op
	}{
		{AppendPut(nil, &it), put}, {AppendItem(nil, &it, nil), put}, {AppendPut(nil, &kv.Item{Key: "\xff"}), kv.Op{Kind: kv.OpPut, Key: "\xff", Value: []byte{}}},
		{AppendDelete(nil, "a"), kv.Op{Kind: kv.OpDelete, Key: "a"}}, {AppendDelete(nil, "\xff"), kv.Op{Kind: kv.OpDelete, Key: "\xff"}},
		{[]byte(`{"key":"a","value":"1","ttl":5}`), kv.Op{Kind: kv.OpPut, Key: "a", Value: []byte("1"), TTL: 5 * time.Second}},
		{[]byte(`{"key":"a","value":"1","expires_at":"0001-01-01T00:00:00Z"}`), kv.Op{Kind: kv.OpPut, Key: "a", Value: []byte("1"), ExpiresAt: time.Time{}.Add(time.Millisecond)}},
	} {
		if op, _, err := p.Parse(c.line); err != nil || !reflect.DeepEqual(op, c.want) {
			t.Errorf("%s is read as %+v, %v", c.line, op, err)
		}
	}
	const want = `the JSON has an unknown field "valu"; here it takes key, value, `
	if _, _, err := p.Parse([]byte(`{"key":"a","valu":"b"}`)); !strings.HasPrefix(kv.AsError(err).Msg, want) {
		t.Errorf("%v, want %s", err, want)
	}
	if op, m, err := p.Parse([]byte(`{"begin":true,"n":[null],"revision":3}`)); err != nil || op.Kind != 0 || !m.Begin || m.Revision != 3 {
		t.Errorf("%+v, %+v, %v", op, m, err)
	}
}

// TestErrorsSayWhere checks the messages for invalid bodies. The tests of the API check which bodies are
// rejected.
func TestErrorsSayWhere(t *testing.T) {
	for body, want := range map[string]string{
		"":                          "the JSON body is empty",
		`{"then":[`:                 "the JSON body ends too early",
		`{"then":[]}x`:              "the JSON body is malformed at byte 11: ",
		`{"then":[],"th\u0065n":1}`: `the JSON body has a field twice: "/then"`,
		`{"when":[]}`:               `the JSON body has an unknown field "/when"; here it takes if, then, else`,
		`{"then":null}`:             `the JSON body has a bad value at "/then": it is null; leave the field out instead`,
		`{"then":{}}`:               `the JSON body has a bad value at "/then": it takes an array`,
		`{"then":[7]}`:              `the JSON body has a bad value at "/then/0": it takes an object`,
		`{"then":[{}]}`: `the JSON body has a bad value at "/then/0": ` +
			`an operation is one of put, get, range, delete, incr, append, touch, enqueue and txn`,
		`{"then":[{"put":{"key":"a","value":7}}]}`:                      `the JSON body has a bad value at "/then/0/put/value": it takes text`,
		`{"then":[{"put":{"key":"a","value":"","by":7}}]}`:              `the JSON body has an unknown field "/then/0/put/by"; here it takes key, key_base64, value, value_base64, content_type, ttl`,
		`{"then":[{"put":{"key":"a","key_base64":"YQ==","value":""}}]}`: `the JSON body has a bad value at "/then/0": it is given as text and as base64; give one of them`,
		`{"then":[{"put":{"key":"a","value_base64":"YR=="}}]}`:          `the JSON body has a bad value at "/then/0/put/value_base64": it takes base64 of the standard alphabet, padded`,
		`{"then":[{"put":{"key":"a","value":"","ttl":"soon"}}]}`:        `the JSON body has a bad value at "/then/0/put/ttl": "soon": want a duration such as 30s, 1h30m or 7d, or a number of seconds`,
		`{"then":[{"incr":{"key":"a","by":1.5}}]}`:                      `the JSON body has a bad value at "/then/0/incr/by": it takes a whole number of 64 bits, without fraction or exponent`,
		`{"then":[{"range":{"reverse":1}}]}`:                            `the JSON body has a bad value at "/then/0/range/reverse": it takes true or false`,
		`{"if":[{"key":"a","version":{"eq":-1}}]}`:                      `the JSON body has a bad value at "/if/0/version/eq": it takes a whole number from 0 to 2^64-1, without fraction or exponent`,
		`{"then":[{"get":{"key":"` + strings.Repeat("k", 65) + `"}}]}`:  "the key is bigger than the cluster's limit of 64 bytes",
	} {
		_, err := ParseTxn([]byte(body), limits, free)
		if e := kv.AsError(err); err == nil || e.Code != kv.CodeInvalidArgument && e.Code != kv.CodeTooLarge || !strings.HasPrefix(e.Msg, want) {
			t.Errorf("%s:\ngot  %v\nwant %s", body, err, want)
		}
	}
}

// FuzzTxn parses transactions. Every accepted transaction must keep the limits, and must stay the same when it
// is written and parsed again.
func FuzzTxn(f *testing.F) {
	f.Add([]byte(`{"if":[{"key":"a","mod_revision":{"eq":2}},{"key_base64":"/w==","value_base64":{"eq":"AP8="}}],"then":[{"put":{"key":"a","value":"1","ttl":"30s","content_type":"text/plain"}}],"else":[{"range":{"prefix":"a","limit":5}}]}`))
	f.Add([]byte(`{"if":[{"key":"a","exists":true},{"key":"a","value":{"eq":""}},{"key":"b","version":{"ge":1}}],"then":[{"incr":{"key":"a","by":-1}},{"append":{"key":"l","value":"x"}},{"touch":{"key":"l","ttl":60}},{"delete":{"start":"a","end":"b"}},{"get":{"key":"a"}}]}`))
	f.Add([]byte(`{"then":[{"put":{"key":"\u0000\ud83d\ude00","value_base64":"YQ==\n"}},{"delete":{"key":"a"}},{"range":{"reverse":true,"keys_only":true}}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		txn, err := ParseTxn(data, limits, free)
		if err != nil {
			if e := kv.AsError(err); e.Code != kv.CodeInvalidArgument && e.Code != kv.CodeTooLarge {
				t.Fatalf("error %v", err)
			}
			return
		}
		for _, c := range txn.If {
			if c.Key == "" || len(c.Key) > 64 || c.Target == 0 || c.Op == 0 || len(c.Value) > 1000 {
				t.Fatalf("condition %+v", c)
			}
		}
		for _, op := range append(txn.Then, txn.Else...) {
			ranged := op.Kind == kv.OpRange || op.Kind == kv.OpDeleteRange
			if ranged != (op.Key == "") || len(op.Key) > 64 || op.Range.Empty() || len(op.Value) > 1000 || op.Kind == 0 || op.TTL < 0 || op.TTL > kv.MaxTTL {
				t.Fatalf("operation %+v", op)
			}
			if op.Kind == kv.OpRange && (op.Limit < 1 || op.Limit > kv.MaxRangeLimit) {
				t.Fatalf("operation %+v", op)
			}
		}
		again, err := MarshalTxn(txn)
		if err != nil {
			t.Fatal(err)
		}
		if back, err := ParseTxn(again, limits, free); err != nil || !reflect.DeepEqual(normal(back), normal(txn)) {
			t.Fatalf("%s is written as %s and read as %+v, %v; want %+v", data, again, back, err, txn)
		}
	})
}

// normal returns nil for an empty list.
func normal(t kv.Txn) kv.Txn {
	return kv.Txn{If: append([]kv.Cond(nil), t.If...), Then: append([]kv.Op(nil), t.Then...), Else: append([]kv.Op(nil), t.Else...)}
}

func TestTxnResult(t *testing.T) {
	item := &kv.Item{Key: "a", Value: []byte("1"), CreateRevision: 2, ModRevision: 4, Version: 2}
	txn := kv.Txn{Then: []kv.Op{{Kind: kv.OpPut}, {Kind: kv.OpAppend}, {Kind: kv.OpTouch}, {Kind: kv.OpIncr}, {Kind: kv.OpDelete}, {Kind: kv.OpDeleteRange}, {Kind: kv.OpGet}, {Kind: kv.OpGet}, {Kind: kv.OpRange}, {Kind: kv.OpRange, KeysOnly: true}}}
	r := kv.TxnResult{Succeeded: true, Revision: 9, Ops: []kv.OpResult{
		{Kind: kv.OpPut, Created: true, ModRevision: 9}, {Kind: kv.OpAppend, ModRevision: 9}, {Kind: kv.OpTouch, ModRevision: 9}, {Kind: kv.OpIncr, Number: -7},
		{Kind: kv.OpDelete, Deleted: 1}, {Kind: kv.OpDeleteRange, Deleted: 2}, {Kind: kv.OpGet, Item: item}, {Kind: kv.OpGet},
		{Kind: kv.OpRange, Items: []kv.Item{*item, *item}, More: true}, {Kind: kv.OpRange, Items: []kv.Item{{Key: "a", CreateRevision: 2, ModRevision: 4, Version: 2}}},
	}}
	const itemText = `{"key":"a","value":"1","create_revision":2,"mod_revision":4,"version":2}`
	want := `{"succeeded":true,"revision":9,"results":[{"put":{"created":true,"mod_revision":9}},{"append":{"created":false,"mod_revision":9}},{"touch":{"mod_revision":9}},{"incr":{"value":-7}},` +
		`{"delete":{"deleted":1}},{"delete":{"deleted":2}},{"get":` + itemText + `},{"get":null},{"range":{"items":[` + itemText + `,` + itemText + `],"count":2,"more":true}},` +
		`{"range":{"items":[{"key":"a","create_revision":2,"mod_revision":4,"version":2}],"count":1,"more":false}}]}`
	var sent bytes.Buffer
	rest := AppendTxnResult(nil, &txn, &r, func(b []byte) []byte {
		sent.Write(b)
		return b[:0]
	})
	if got := sent.String() + string(rest); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got, err := ParseTxnResult([]byte(want), &txn); err != nil || !reflect.DeepEqual(got, r) {
		t.Errorf("read as %+v, %v", got, err)
	}
	for _, bad := range []string{``, `{"succeeded":true}`, `{"succeeded":false,"results":[{"get":null}]}`, strings.Replace(want, "touch", "get", 1)} {
		if got, err := ParseTxnResult([]byte(bad), &txn); err == nil {
			t.Errorf("%s is read as %+v", bad, got)
		}
	}
}

func TestSettings(t *testing.T) {
	now := kv.ClusterSettings{HistoryRetention: time.Hour, MaxKeyBytes: 4096, MaxValueBytes: 8 << 20, MaxRequestBytes: 32 << 20}
	want := now
	want.MaxKeyBytes, want.HistoryRetention = 64, 30*time.Minute
	if got, err := ParseSettings([]byte(`{"max_key_bytes":64,"history_retention":"30m"}`)); err != nil || got.Apply(now) != want {
		t.Errorf("%+v, %v", got, err)
	}
	for _, bad := range []string{``, `{"max_key_bytes":63}`, `{"max_value_bytes":1}`, `{"max_request_bytes":1000}`, `{"history_retention":true}`, `{"history_retention":"-1s"}`, `{"history_retention":"never"}`, `{"x":1}`, `{"max_key_bytes":null}`} {
		if got, err := ParseSettings([]byte(bad)); kv.AsError(err).Code != kv.CodeInvalidArgument || got != (kv.SettingsChange{}) {
			t.Errorf("%s: %+v, %v", bad, got, err)
		}
	}
}

func BenchmarkParseLine(b *testing.B) {
	for name, line := range map[string]string{
		"short":  `{"key":"app/config/000001","value":"some value"}`,
		"export": `{"key":"app/config/000001","value":"` + strings.Repeat("some value ", 10) + `","create_revision":12345,"mod_revision":123456,"version":3}`,
		"large":  `{"key":"app/config/000001","value":"` + strings.Repeat("some value ", 1000) + `"}`,
		"binary": `{"key":"app/config/000001","value_base64":"` + strings.Repeat("/wH/", 333) + `"}`,
	} {
		b.Run(name, func(b *testing.B) {
			p := LineParser{Limits: kv.ClusterSettings{MaxKeyBytes: 64, MaxValueBytes: 1 << 20}}
			b.ReportAllocs()
			b.SetBytes(int64(len(line)))
			for b.Loop() {
				if _, _, err := p.Parse([]byte(line)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkParseTxn(b *testing.B) {
	for name, op := range map[string]string{"put": `{"put":{"key":"app/config/000000","value":"` + strings.Repeat("v", 88) + `"}}`, "incr": `{"incr":{"key":"app/config/000000"}}`} {
		for _, n := range []int{1, 10_000} {
			data := []byte(`{"then":[` + strings.Repeat(op+",", n-1) + op + `]}`)
			b.Run(fmt.Sprint(name, n), func(b *testing.B) {
				b.SetBytes(int64(len(data)))
				b.ReportAllocs()
				for b.Loop() {
					if _, err := ParseTxn(data, limits, free); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

func TestFormatDuration(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0s", time.Second: "1s", time.Minute: "1m", 10 * time.Minute: "10m", time.Hour: "1h", 20 * time.Hour: "20h", time.Hour + time.Second: "1h0m1s", 90 * time.Minute: "1h30m", 1500 * time.Millisecond: "1.5s",
	} {
		if got := kv.FormatDuration(d); got != want {
			t.Errorf("%v: %q, want %q", d, got, want)
		}
		if back, err := time.ParseDuration(kv.FormatDuration(d)); err != nil || back != d {
			t.Errorf("%v does not come back: %v %v", d, back, err)
		}
	}
}

// The end of a token is stored as JSON, which has no year 10000.
func TestTokensEndInAnyTimeZone(t *testing.T) {
	for _, end := range []string{"9999-12-31T23:59:59-01:00", "0000-01-01T00:00:00+01:00"} {
		var f Token
		if err := Parse([]byte(`{"policy":"p","sha256":"`+strings.Repeat("00", 32)+`","expires_at":"`+end+`"}`), &f); err != nil {
			t.Fatal(err)
		}
		tok, err := f.Token("t")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := json.Marshal(tok); err != nil {
			t.Errorf("a token that ends at %s can't be stored: %v", end, err)
		}
		if _, err := Marshal(NewToken(tok)); err != nil {
			t.Errorf("a token that ends at %s can't be listed: %v", end, err)
		}
	}
}
