package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
)

// undoThrough runs an undo with the Go client, and returns a line for each key.
func undoThrough(t *testing.T, f *fixture, q kv.Undo) (res kv.UndoResult, keys []string, err error) {
	t.Helper()
	server := httptest.NewServer(f.srv.Handler())
	defer server.Close()
	c, err := client.New(client.Config{Endpoints: []string{server.URL}, Timeout: 2 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	res, err = c.Undo(t.Context(), q, func(k kv.UndoKey) {
		keys = append(keys, strings.TrimSpace(fmt.Sprintf("%s %s %s", k.Key, k.Action, k.Reason)))
	})
	slices.Sort(keys)
	return res, keys, err
}

func undoOf(rev kv.Revision) kv.Undo { return kv.Undo{Selection: kv.Selection{From: rev, To: rev}} }

func partialUndoOf(rev kv.Revision) kv.Undo {
	return kv.Undo{Selection: undoOf(rev).Selection, Partial: true}
}

func putOf(key, value string) kv.Op { return kv.Op{Kind: kv.OpPut, Key: key, Value: []byte(value)} }

var deleteAll = kv.Op{Kind: kv.OpDeleteRange}

// One later write comes before the undo, and one between its plan and its transaction.
func TestUndoKeepsLaterWrites(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.write(putOf("before", "old"), putOf("between", "old"), putOf("\xff", "old"))
	f.store.write(deleteAll)
	f.store.write(putOf("before", "new"))
	f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
		f.store.write(putOf("between", "new"))
		return kv.TxnResult{}, errGoOn
	}
	res, keys, err := undoThrough(t, f, partialUndoOf(3))
	if want := []string{"before skip changed", "between skip changed", "\xff return"}; err != nil || !slices.Equal(keys, want) || !slices.Equal(res.Revisions, []kv.Revision{6}) {
		t.Errorf("%+v with %q: %v", res, keys, err)
	}
	runSteps(t, f, []step{
		{req: "GET /v1/kv/before", status: 200, want: body("new")}, {req: "GET /v1/kv/between", status: 200, want: body("new")},
		{req: "GET /v1/kv/%ff", status: 200, want: body("old")},
		{req: "POST /v1/undo?revision=3&overwrite", status: 200},
		{req: "GET /v1/kv/before", status: 200, want: body("old")}, {req: "GET /v1/kv/between", status: 200, want: body("old")},
	})
}

func TestUndoLeavesLocksAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	runSteps(t, f, []step{
		{req: "POST /v1/leases", body: `{"id":"a","ttl":"1h"}`, status: 201}, {req: "POST /v1/leases", body: `{"id":"b","ttl":"1h"}`, status: 201},
		{req: "POST /v1/leases", body: `{"id":"c","ttl":"1h"}`, status: 201},
		{req: "POST /v1/locks/l?lease=a", status: 200}, {req: "PUT /v1/kv/live?lease=a", status: 201}, {req: "PUT /v1/kv/ended?lease=c", status: 201},
		{req: "DELETE /v1/kv?all=1", status: 200}, {req: "DELETE /v1/leases/c", status: 204}, {req: "POST /v1/locks/l?lease=b", status: 200},
	})
	f.store.write(putOf("users/12", "resembles a claim"))
	f.store.write(kv.Op{Kind: kv.OpDelete, Key: "users/12"})
	if got := f.do(t, "GET", "/v1/changes", "").Body.String(); strings.Count(got, `"only_claims":true`) != 2 {
		t.Errorf("want two revisions with only claims: %s", got)
	}
	_, keys, err := undoThrough(t, f, kv.Undo{Selection: kv.Selection{From: 5}, Overwrite: true, Partial: true})
	if want := []string{"ended skip lease-ended", "l/a skip claim", "l/b skip claim", "live return"}; err != nil || !slices.Equal(keys, want) {
		t.Errorf("%q: %v", keys, err)
	}
	runSteps(t, f, []step{{req: "GET /v1/kv/live", status: 200}, {req: "DELETE /v1/leases/a", status: 204}, {req: "GET /v1/kv/live", status: 404}})
}

func TestInterruptedUndoContinues(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	value := strings.Repeat("v", 900<<10) // two fit into a request
	for _, key := range []string{"a", "b", "c"} {
		f.store.write(putOf(key, value))
	}
	f.store.write(deleteAll)
	var parts atomic.Int32
	f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
		if n := parts.Add(1); n == 1 || n == 3 {
			return kv.TxnResult{}, kv.NotApplied(kv.CodeQuotaExceeded, "full")
		}
		return kv.TxnResult{}, errGoOn
	}
	if _, keys, err := undoThrough(t, f, undoOf(5)); !errors.Is(err, kv.ErrQuotaExceeded) || kv.AsError(err).Outcome != kv.OutcomeNotApplied || len(keys) > 0 {
		t.Errorf("the first part fails: %q, %v", keys, err)
	}
	if res, _, err := undoThrough(t, f, undoOf(5)); !errors.Is(err, kv.ErrOutcomeUnknown) || res.Returned != 2 {
		t.Errorf("the second part fails: %+v, %v", res, err)
	}
	if _, keys, err := undoThrough(t, f, undoOf(5)); err != nil || !slices.Equal(keys, []string{"c return"}) {
		t.Errorf("the rest: %q, %v", keys, err)
	}
	if got := f.do(t, "GET", "/v1/kv/c", "").Body.String(); got != value {
		t.Errorf("the value has %d bytes", len(got))
	}
}

func TestUndoIsAtomicUpToItsLimit(t *testing.T) {
	long.Test(t)
	t.Parallel()
	f := fixtureOf(t, testnode.Start(t, func(_ *config.Config, o *node.Options) { o.HeartbeatTimeout = time.Second }))
	for more := range 2 {
		var ops []kv.Op
		for i := range kv.MaxUndoKeys + more {
			ops = append(ops, putOf(fmt.Sprint(i), "v"))
		}
		f.store.write(ops...)
		res, _, err := undoThrough(t, f, undoOf(f.store.Revision()))
		if err != nil || res.Removed != uint64(len(ops)) || len(res.Revisions) != 1+more {
			t.Errorf("%d keys: %+v, %v", len(ops), res, err)
		}
	}
}

func TestBadSelectionsChangeNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.write(putOf("k", "v"))
	for _, query := range []string{
		"", "to=2", "revision=", "revision=0", "revision=3", "revision=2&from=2", "from=2&since=1h", "from=2&to=1", "since=", "since=8412", "since=2999-01-01",
		"since=1m&until=1h", "from=2&prefix=", "from=2&match=", "from=2&author=", "from=2&author=a&author=b", "from=2&dry_run=1",
	} {
		runSteps(t, f, []step{{req: "POST /v1/undo?" + query, status: 400, code: kv.CodeInvalidArgument}})
	}
	runSteps(t, f, []step{
		{req: "POST /v1/undo?from=2", body: `{"prefix":"other"}`, status: 400}, {req: "GET /v1/undo?from=2", status: 200}, {req: "HEAD /v1/undo?from=2", status: 200},
		{req: "GET /v1/kv/k?at=now", status: 200, has: map[string]string{"Sett-Revision": "2"}},
		{req: "GET /v1/kv/k?at=1h", status: 404, has: map[string]string{"Sett-Revision": "1"}},
		{req: "GET /v1/kv/k?at=1h&revision=2", status: 400}, {req: "GET /v1/kv?prefix=a&prefix=b", status: 400},
		{req: "POST /v1/compact", body: `{"at":"now"}`, status: 200}, {req: "GET /v1/kv/k?at=1h", status: 410, code: kv.CodeCompacted},
	})
}

func TestUndosGoStepsBack(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	state := func() (values []string) {
		for _, key := range []string{"a", "b", "c"} {
			if w := f.do(t, "GET", "/v1/kv/"+key, ""); w.Code == 200 {
				values = append(values, key+"="+w.Body.String())
			}
		}
		return values
	}
	var states [][]string
	for _, ops := range [][]kv.Op{
		{putOf("a", "1"), putOf("b", "1")}, {putOf("a", "2"), putOf("b", "2")}, {putOf("a", "3"), putOf("b", "2")},
		{deleteAll}, {putOf("a", "4"), putOf("c", "4")}, {deleteAll}, {putOf("c", "4")},
	} {
		states = append(states, state())
		f.store.write(ops...)
	}
	for i, want := range slices.Backward(states) {
		res, keys, err := undoThrough(t, f, undoOf(kv.Revision(i+2)))
		if got := state(); err != nil || res.Skipped > 0 || !slices.Equal(got, want) {
			t.Fatalf("the undo of revision %d does %q and leaves %q, want %q: %v", i+2, keys, got, want, err)
		}
	}
}

func TestUndoKeepsLaterWritesOfTheSameContent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	remove := kv.Op{Kind: kv.OpDelete, Key: "deleted"}
	f.store.write(putOf("deleted", "1"))
	f.store.write(remove, putOf("back", "1"), putOf("foreign", "1"), putOf("undone", "1"))
	f.store.write(putOf("deleted", "2"), putOf("back", "2"), putOf("undone", "2"))
	f.store.write(remove, putOf("back", "1"), putOf("undone", "3"))
	runSteps(t, f, []step{
		{req: "PUT /v1/kv/foreign", body: "1", status: 204},
		{req: "POST /v1/undo?revision=5&prefix=undone&partial=1", status: 200},
	})
	res, keys, err := undoThrough(t, f, partialUndoOf(3))
	if err != nil || res.Skipped != 4 {
		t.Errorf("%q: %v", keys, err)
	}
}

func TestUndoChangesAllOrNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.write(putOf("a", "old"), putOf("b", "old"))
	f.store.write(deleteAll)
	f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
		f.store.write(putOf("b", "new"))
		return kv.TxnResult{}, errGoOn
	}
	q := undoOf(3)
	for range 2 { // the write comes after the plan, and then before it
		_, keys, err := undoThrough(t, f, q)
		if !errors.Is(err, kv.ErrPreconditionFailed) || len(keys) > 0 || f.store.Revision() != 4 {
			t.Fatalf("%q at revision %d: %v", keys, f.store.Revision(), err)
		}
	}
	q.Overwrite = true
	res, keys, err := undoThrough(t, f, q)
	if err != nil || res.Changed() != 2 || len(res.Revisions) != 1 {
		t.Errorf("%+v with %q: %v", res, keys, err)
	}
}
