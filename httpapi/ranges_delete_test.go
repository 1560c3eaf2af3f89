package httpapi_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func TestDeleteRange(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put(t, f, "a/1", "a/2", "b", "c", "d", "e")
	runSteps(t, f, []step{
		{req: "DELETE /v1/kv?prefix=a/", status: 200, want: body(`{"deleted":2,"revision":8}` + "\n"), has: map[string]string{"Sett-Revision": "8", "ETag": ""}},
		{req: "DELETE /v1/kv?prefix=a/", status: 200, want: body(`{"deleted":0,"revision":8}` + "\n")},
		{req: "DELETE /v1/kv?start=b&end=c", status: 200, want: body(`{"deleted":1,"revision":9}` + "\n")},
		{req: "DELETE /v1/kv?start=d&atomic=0", status: 200, want: body(`{"deleted":2,"revision":10}` + "\n")},
		{req: "DELETE /v1/kv?all=true", status: 200, want: body(`{"deleted":1,"revision":11}` + "\n")},
		{req: "DELETE /v1/kv?all=1&atomic=1", status: 200, want: body(`{"deleted":0,"revision":11}` + "\n")},
		{req: "DELETE /v1/kv", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?all=0", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?prefix=", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?start=&end=", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?start=b&end=a", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?all=true&prefix=a", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?prefix=a&previous=1", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?prefix=a&limit=1", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?prefix=a&atomic=maybe", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?prefix=a", headers: []string{`If-Match: "2"`}, status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?prefix=a", body: "x", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?key=a&prefix=a", status: 400, code: kv.CodeInvalidArgument},
		{req: "DELETE /v1/kv?key=a&all=true", status: 400, code: kv.CodeInvalidArgument},
	})
	if got := f.store.txns[0].Then[0]; got.Kind != kv.OpDeleteRange || got.Limit != 0 || got.Range != (kv.Range{Start: "a/", End: "a0"}) {
		t.Errorf("atomic: %+v", got)
	}
	f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
		return kv.TxnResult{Revision: 9}, kv.NotApplied(kv.CodeTooLarge, "too many")
	}
	if p := wantProblem(t, f.do(t, "DELETE", "/v1/kv?prefix=a", ""), 413, kv.CodeTooLarge); p.Outcome != kv.OutcomeNotApplied || !strings.Contains(p.Detail, "100000 keys") || !strings.Contains(p.Detail, "atomic=0") {
		t.Errorf("problem %+v", p)
	}
}

// A delete in pages is a sequence of transactions.
func TestDeletePages(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	fill := func() {
		var items []kv.Item
		for i := range 2*httpapi.DeletePageKeys + 5 {
			items = append(items, kv.Item{Key: fmt.Sprintf("k%06d", i)})
		}
		f.store.set(items...)
	}
	fill()
	runSteps(t, f, []step{{req: "DELETE /v1/kv?all=true", status: 200, want: body(`{"deleted":20005,"revision":5,"pages":[3,4,5]}` + "\n"), has: map[string]string{"Sett-Revision": "5", "Sett-Replayed": ""}}})
	if n := f.store.txnCount(); n != 3 {
		t.Errorf("%d transactions", n)
	}
	if !long.Enabled() {
		return // the rest fills the range three more times
	}
	// A retry with the same key returns the same total and deletes nothing.
	fill()
	key := []string{"Idempotency-Key: K"}
	want := body(`{"deleted":20005,"revision":9,"pages":[7,8,9]}` + "\n")
	runSteps(t, f, []step{{req: "DELETE /v1/kv?prefix=k&atomic=0", headers: key, status: 200, want: want, has: map[string]string{"Sett-Replayed": ""}}})
	fill()
	runSteps(t, f, []step{
		{req: "DELETE /v1/kv?prefix=k&atomic=0&timeout=3s", headers: key, status: 200, want: want, has: map[string]string{"Sett-Replayed": "true", "Sett-Revision": "9"}},
		{req: "DELETE /v1/kv?prefix=kk&atomic=0", headers: key, status: 409, code: kv.CodeConflict},
	})
	// If a later page fails, the outcome is unknown, and a retry deletes the rest.
	n := 0
	f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
		if n++; n == 2 {
			return kv.TxnResult{}, kv.NotApplied(kv.CodeDiskFull, "full")
		}
		return kv.TxnResult{}, errGoOn
	}
	other := []string{"Idempotency-Key: other"}
	w := f.do(t, "DELETE", "/v1/kv?prefix=k&atomic=0", "", other...)
	if p := wantProblem(t, w, 504, kv.CodeOutcomeUnknown); !strings.Contains(p.Detail, "10000 keys were deleted") {
		t.Errorf("problem %+v", p)
	}
	runSteps(t, f, []step{{req: "DELETE /v1/kv?prefix=k&atomic=0", headers: other, status: 200, want: body(`{"deleted":20005,"revision":13,"pages":[11,12,13]}` + "\n"), has: map[string]string{"Sett-Replayed": ""}}})
	// The store's error advises a retry with the same key, which the client does not know.
	f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
		return kv.TxnResult{}, kv.Unknown(nil, "retry it with its key")
	}
	if p := wantProblem(t, f.do(t, "DELETE", "/v1/kv?all=true", ""), 504, kv.CodeOutcomeUnknown); !strings.Contains(p.Detail, "the last batch may have been applied") {
		t.Errorf("problem %+v", p)
	}
	f.store.onTxn, f.store.txns = nil, nil
	fill()
	runSteps(t, f, []step{{req: "DELETE /v1/kv?all=true", status: 200, want: body(`{"deleted":20005,"revision":17,"pages":[15,16,17]}` + "\n")}})
	wantParts(t, f.store.txns, 3)
}
