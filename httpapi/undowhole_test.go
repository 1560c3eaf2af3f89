package httpapi_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

func TestUndoDoesNotSkipKeysUnlessPartial(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.write(putOf("a", "100"), putOf("b", "0"))
	f.store.write(putOf("a", "50"), putOf("b", "50"))
	f.store.write(putOf("b", "51"))
	runSteps(t, f, []step{
		{req: "POST /v1/undo?revision=3", status: 412, code: kv.CodePreconditionFailed},
		{req: "POST /v1/undo?revision=3&strict=1", status: 412}, {req: "POST /v1/undo?revision=3&strict=0", status: 412},
		{req: "GET /v1/undo?revision=3", status: 200}, {req: "GET /v1/undo?revision=3&strict=1", status: 412},
		{req: "POST /v1/undo?revision=3&strict=1&partial=1", status: 400},
		{req: "GET /v1/kv/a", status: 200, want: body("50")},
		{req: "POST /v1/undo?revision=3&partial=1", status: 200},
		{req: "GET /v1/kv/a", status: 200, want: body("100")}, {req: "GET /v1/kv/b", status: 200, want: body("51")},
	})
}

func TestFilterDoesNotTearRevision(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.write(putOf("a/1", "v"), putOf("b/1", "v"), putOf("c/1", "v"))
	f.store.write(putOf("a/2", "v"), putOf("a/3", "v"))
	f.store.write(putOf("b/2", "v"))
	q := undoOf(2)
	q.Prefixes, q.DryRun = []string{"b/"}, true
	if res, _, err := undoThrough(t, f, q); err != nil || res.Torn != 2 {
		t.Errorf("the dry run: %+v, %v", res, err)
	}
	runSteps(t, f, []step{
		{req: "POST /v1/undo?from=2&prefix=a/", status: 412}, {req: "POST /v1/undo?from=2&match=c*", status: 412},
		{req: "POST /v1/undo?from=2&prefix=typo/", status: 404, code: kv.CodeNotFound},
		{req: "POST /v1/undo?from=2&prefix=typo/&partial=1", status: 404},
		{req: "POST /v1/undo?from=2&author=nobody", status: 404},
		{req: "GET /v1/kv/a/2", status: 200},
		// The filter leaves out whole revisions. The undo can be repeated.
		{req: "POST /v1/undo?from=3&to=4&prefix=a/", status: 200}, {req: "POST /v1/undo?from=3&to=4&prefix=a/", status: 200},
		{req: "GET /v1/kv/a/2", status: 404}, {req: "GET /v1/kv/b/2", status: 200},
		// The second undo completes the first.
		{req: "POST /v1/undo?revision=2&prefix=a/&partial=1", status: 200},
		{req: "POST /v1/undo?revision=2&prefix=b/&prefix=c/", status: 200}, {req: "GET /v1/kv/c/1", status: 404},
	})
}

func TestUndoByAuthorDoesNotTearRevision(t *testing.T) {
	t.Parallel()
	const author = "192.0.2.1" // of the fixture's requests
	f := newFixture(t)
	both := `{"then":[{"put":{"key":"a","value":"1"}},{"put":{"key":"b","value":"1"}}]}`
	runSteps(t, f, []step{
		{req: "POST /v1/txn", body: both, status: 200}, {req: "PUT /v1/kv/b", body: "2", status: 204},
	})
	f.store.write(putOf("b", "of somebody else"))
	runSteps(t, f, []step{
		{req: "PUT /v1/kv/b", body: "3", status: 204},
		{req: "POST /v1/undo?from=2&author=" + author, status: 412},
		{req: "POST /v1/undo?from=3&author=" + author, status: 200},
		{req: "GET /v1/kv/b", status: 200, want: body("of somebody else")},
	})
}

func TestUndoIsSafeAtOlderNode(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.write(putOf("a", "1"), putOf("b", "1"))
	f.store.write(putOf("b", "2"))
	// That node does not know partial, and undoes a part unless it gets strict. It never checks a filter.
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		if q.Has("partial") {
			r.Method, r.URL.Path = http.MethodGet, "/v1/status"
			q = map[string][]string{"partial": {"1"}}
		} else if !q.Has("strict") || q.Has("prefix") {
			q.Del("strict")
			q.Set("partial", "1")
		}
		r.URL.RawQuery = q.Encode()
		f.srv.Handler().ServeHTTP(w, r)
	}))
	defer older.Close()
	c, err := client.New(client.Config{Endpoints: []string{older.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	q := undoOf(2)
	for _, q.Prefixes = range [][]string{nil, {"a"}} {
		if _, err := c.Undo(t.Context(), q, nil); !errors.Is(err, kv.ErrPreconditionFailed) {
			t.Errorf("with the prefixes %q: %v", q.Prefixes, err)
		}
	}
	q.Partial = true
	if res, err := c.Undo(t.Context(), q, nil); err != nil || res.Removed != 1 {
		t.Errorf("a partial undo: %+v, %v", res, err)
	}
}
