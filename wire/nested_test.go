package wire

import (
	"reflect"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

func parseAnyTxn(body string) (kv.Txn, error) {
	return ParseTxn([]byte(body), kv.ClusterSettings{MaxKeyBytes: 64, MaxValueBytes: 64}, func(int64) error { return nil })
}

func TestNestedTransactionsRoundTrip(t *testing.T) {
	query := &kv.Query{Revision: 1, SortBy: kv.SortValue, MinModRevision: 2, MaxModRevision: 3, MinCreateRevision: 4, MaxCreateRevision: 5, Count: true}
	inner := kv.Txn{
		If:   []kv.Cond{{Range: &kv.Range{}, Target: kv.CondLease, Op: kv.CmpNotEqual}, {Key: "k", Target: kv.CondValue, Op: kv.CmpLess, Value: []byte{0xff}}},
		Else: []kv.Op{{Kind: kv.OpRange, Range: kv.PrefixRange("p"), Limit: 1, Query: query}},
	}
	want := kv.Txn{Then: []kv.Op{
		{Kind: kv.OpTxn, Txn: &inner}, {Kind: kv.OpPut, Key: "a", Lease: -2, KeepValue: true}, {Kind: kv.OpPut, Key: "b", Value: []byte("v"), KeepLease: true},
	}}
	body, err := MarshalTxn(want)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := parseAnyTxn(string(body)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s is parsed as %+v: %v", body, got, err)
	}
	page := kv.OpResult{Kind: kv.OpRange, Items: []kv.Item{{Key: "p", Value: []byte("v"), Lease: 7}}, Count: 9, More: true}
	result := kv.TxnResult{Succeeded: true, Revision: 8, Ops: []kv.OpResult{{Kind: kv.OpTxn, Txn: &kv.TxnResult{Ops: []kv.OpResult{page}}}, {Kind: kv.OpPut}, {Kind: kv.OpPut}}}
	body = AppendTxnResult(nil, &want, &result, func(b []byte) []byte { return b })
	if got, err := ParseTxnResult(body, &want); err != nil || !reflect.DeepEqual(got, result) {
		t.Errorf("%s is parsed as %+v: %v", body, got, err)
	}
}

func TestNestedTransactionsAreChecked(t *testing.T) {
	nest := func(levels int, op string) string {
		return `{"then":[` + strings.Repeat(`{"txn":{"then":[`, levels-1) + op + strings.Repeat(`]}}`, levels-1) + `]}`
	}
	const get = `{"get":{"key":"a"}}`
	if _, err := parseAnyTxn(nest(kv.MaxTxnDepth, get)); err != nil {
		t.Error(err)
	}
	for body, want := range map[string]string{
		nest(kv.MaxTxnDepth+1, get):                                 "more than 16 levels",
		nest(2, `{"get":{"key":""}}`):                               `at "/then/0/txn/then/0": the key is empty`,
		nest(2, `{"get":{"key":null}}`):                             "it is null",
		nest(2, `{"get":{"kee":"a"}}`):                              `unknown field "/then/0/txn/then/0/get/kee"`,
		nest(1, `{"range":{"sort":"size"}}`):                        "sorted by key, version",
		nest(1, `{"range":{"sort":"value","limit":0}}`):             "limit must be 1 to",
		nest(1, `{"put":{"key":"a","value":"","lease":10}}`):        "double quotes",
		nest(1, `{"put":{"key":"a","value":"","keep_value":true}}`): "not both",
		`{"if":[{"key":"a","prefix":"a","exists":true}]}`:           "either a key or a range",
		`{"if":[{"key":"a","fence":2,"lease":{"eq":"none"}}]}`:      "compares one thing",
	} {
		if _, err := parseAnyTxn(body); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", body, err, want)
		}
	}
}
