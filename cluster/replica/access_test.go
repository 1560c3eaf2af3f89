package replica

import (
	"errors"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestTransactionsNeedEachPermission(t *testing.T) {
	s := &Session{name: "t", policy: kv.Policy{Name: "p", Rules: []kv.Rule{
		{Prefix: "r/", Rights: []kv.Permission{kv.PermissionRead}}, {Prefix: "w/", Rights: []kv.Permission{kv.PermissionWrite}}, {Prefix: "d/", Rights: []kv.Permission{kv.PermissionDelete}},
		{Prefix: "rw/", Rights: []kv.Permission{kv.PermissionRead, kv.PermissionWrite, kv.PermissionDelete}},
	}}}
	get := kv.Op{Kind: kv.OpGet, Key: "r/k"}
	for _, c := range []struct {
		name string
		t    kv.Txn
		want bool
	}{
		{"get", kv.Txn{Then: []kv.Op{get}}, true},
		{"get of another prefix", kv.Txn{Then: []kv.Op{get, {Kind: kv.OpGet, Key: "w/k"}}}, false},
		{"in the other branch", kv.Txn{Then: []kv.Op{get}, Else: []kv.Op{{Kind: kv.OpGet, Key: "w/k"}}}, false},
		{"condition", kv.Txn{If: []kv.Cond{{Key: "r/k"}}}, true},
		{"condition on a key that can't be read", kv.Txn{If: []kv.Cond{{Key: "w/k"}}}, false},
		{"put", kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "w/k"}}}, true},
		{"put that shows what was there", kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "w/k", Previous: true}}}, false},
		{"incr", kv.Txn{Then: []kv.Op{{Kind: kv.OpIncr, Key: "w/k"}}}, false},
		{"incr with both permissions", kv.Txn{Then: []kv.Op{{Kind: kv.OpIncr, Key: "rw/k", Previous: true}}}, true},
		{"delete with the permission to write", kv.Txn{Then: []kv.Op{{Kind: kv.OpDelete, Key: "w/k"}}}, false},
		{"delete", kv.Txn{Then: []kv.Op{{Kind: kv.OpDelete, Key: "d/k"}}}, true},
		{"delete of a range", kv.Txn{Then: []kv.Op{{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("d/")}}}, true},
		{"delete of more than is allowed", kv.Txn{Then: []kv.Op{{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("d")}}}, false},
		{"range", kv.Txn{Then: []kv.Op{{Kind: kv.OpRange, Range: kv.PrefixRange("r/")}}}, true},
		{"range to the end of the store", kv.Txn{Then: []kv.Op{{Kind: kv.OpRange, Range: kv.Range{Start: "r/"}}}}, false},
		{"condition on a range", kv.Txn{If: []kv.Cond{{Range: new(kv.PrefixRange("r/"))}}}, true},
		{"condition on more than can be read", kv.Txn{If: []kv.Cond{{Range: &kv.Range{Start: "r/"}}}}, false},
		{"count", kv.Txn{Then: []kv.Op{{Kind: kv.OpRange, Range: kv.PrefixRange("w/"), Query: &kv.Query{CountOnly: true}}}}, false},
		{"delete of a range that shows what was there", kv.Txn{Then: []kv.Op{{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("d/"), Previous: true}}}, false},
		{"put that keeps the value", kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "w/k", KeepValue: true}}}, false},
		{"put that keeps the lease", kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "w/k", KeepLease: true}}}, true},
	} {
		inner := kv.Txn{Then: []kv.Op{{Kind: kv.OpTxn, Txn: &c.t}}}
		for i, tx := range []kv.Txn{c.t, inner, {Else: []kv.Op{get, {Kind: kv.OpTxn, Txn: &inner}}}} {
			if err := s.txn(&tx); (err == nil) != c.want || err != nil && !errors.Is(err, kv.ErrForbidden) {
				t.Errorf("%s, nested %d times: %v", c.name, i, err)
			}
		}
	}
	if a, b := keyOf("t", "k"), keyOf("u", "k"); a == b || len(a) > kv.MaxOnceKeyBytes {
		t.Error("two tokens share an idempotency key")
	}
}

func TestRejectionNamesTheRangeAsItWasAskedFor(t *testing.T) {
	t.Parallel()
	for r, want := range map[kv.Range]string{
		{}:                         "all keys",
		kv.PrefixRange("a/"):       `every key with the prefix "a/"`,
		{Start: "b", End: "b\x00"}: `the key "b"`,
		{Start: "b"}:               `every key from "b" on`,
		{Start: "b", End: "d"}:     `every key from "b" to "d"`,
	} {
		if got := describeRange(r); got != want {
			t.Errorf("%q is described as %s, want %s", r, got, want)
		}
	}
}

func TestWatchNeedsThePermissionsForEachPrefix(t *testing.T) {
	t.Parallel()
	both := []kv.Permission{kv.PermissionRead, kv.PermissionWatch}
	s := &Session{name: "t", policy: kv.Policy{Name: "p", Rules: []kv.Rule{
		{Prefix: "a/", Rights: both}, {Prefix: "z/", Rights: both},
		{Prefix: "r/", Rights: both[:1]}, {Prefix: "w/", Rights: both[1:]},
	}}}
	for _, c := range []struct {
		second        string
		initial, want bool
	}{{"z/", true, true}, {"w/", false, true}, {"w/", true, false}, {"r/", true, false}, {"m/", false, false}} {
		w := kv.Watch{Initial: c.initial}
		w.SetPrefixes("a/", c.second)
		if err := s.watch(&w); (err == nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
