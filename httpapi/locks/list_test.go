package locks_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/locks"
	"github.com/settkv/sett/kv"
)

func TestListFindsTheLocksOfAPageOfLeases(t *testing.T) {
	r := newRig(t)
	for _, op := range []kv.Op{
		{Key: "b/2", Lease: 2}, {Key: "b/1", Lease: 1}, {Key: "a/\xff/3", Lease: 3}, {Key: "z/9", Lease: 9},
		{Key: "other/2", Lease: 1}, {Key: "/1", Lease: 1}, {Key: "unleased/1"}, // these are no claims
	} {
		r.must(func(s gate.Session) error {
			op.Kind = kv.OpPut
			_, err := s.Txn(t.Context(), kv.Txn{Then: []kv.Op{op}})
			return err
		})
	}
	check := func(after, wantNext kv.LeaseID, want ...string) {
		t.Helper()
		r.must(func(s gate.Session) error {
			list, next, err := locks.List(t.Context(), s, after, 5)
			var got []string
			for _, l := range list {
				got = append(got, fmt.Sprintf("%s: %d and %d waiting", l.Name, int64(l.Holders[0].Lease), len(l.Waiters)))
			}
			if !slices.Equal(got, want) || next != wantNext {
				t.Errorf("after %v: %q and next %v, want %q and %v", after, got, next, want, wantNext)
			}
			return err
		})
	}
	check(0, 5, "a/\xff: 3 and 0 waiting", "b: 2 and 1 waiting")
	check(5, 0, "z: 9 and 0 waiting")
}
