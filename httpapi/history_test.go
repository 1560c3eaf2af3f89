package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func TestHistoryCursorContinuesOnlyItsOwnCluster(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	const route = "/v1/history?key=history/k&limit=1"
	f.store.set(kv.Item{Key: "history/k", Value: []byte("old")})
	f.store.set(kv.Item{Key: "history/k", Value: []byte("new")})
	_, next, err := wire.ParseHistory(f.do(t, "GET", route, "").Body.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	f.store.set(kv.Item{Key: "history/k", Value: []byte("later")})
	if w := f.do(t, "GET", route+"&after="+next, ""); !strings.Contains(w.Body.String(), `"value":"old"`) {
		t.Errorf("the second page: %s", w.Body)
	}
	for _, target := range []string{route + "&after=" + next + "x", "/v1/history", "/v1/history?key="} {
		if w := f.do(t, "GET", target, ""); w.Code != http.StatusBadRequest {
			t.Errorf("%s: %d %s", target, w.Code, w.Body)
		}
	}
}

func TestSizesReplaceValues(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	const header = wire.SizesHeader + ": true"
	f.store.set(kv.Item{Key: "sizes/a", Value: []byte(strings.Repeat("x", 100_000))})
	f.store.set(kv.Item{Key: "sizes/b", Value: []byte("abc")})
	h, _, err := wire.ParseHistory(f.do(t, "GET", "/v1/history?key=sizes/a", "", header).Body.Bytes())
	if err != nil || len(h.Changes) != 1 {
		t.Fatal(h, err)
	}
	if it := h.Changes[0].Item; string(it.Value) != strings.Repeat("x", 512) || it.Size() != 100_000 {
		t.Errorf("the history has %d bytes, and omits %d", len(it.Value), it.OmittedBytes)
	}

	const route = "/v1/kv?prefix=sizes/&limit=1"
	var page wire.Page
	if err := wire.Unmarshal(f.do(t, "GET", route, "", header).Body.Bytes(), &page); err != nil || len(page.Items) != 1 {
		t.Fatal(page, err)
	}
	if it := page.Items[0]; len(it.Value) != 0 || it.Size() != 100_000 {
		t.Errorf("the page has %d bytes, and omits %d", len(it.Value), it.OmittedBytes)
	}
	// The next page may come from a node that does not know the header.
	if w := f.do(t, "GET", route+"&after="+page.Next, ""); !strings.Contains(w.Body.String(), `"value":"abc"`) {
		t.Errorf("the second page: %s", w.Body)
	}
	const cut = `{"key":"sizes/b","value":"a","omitted_bytes":2}`
	wantProblem(t, f.do(t, "POST", "/v1/kv", cut, "Content-Type: application/x-ndjson"),
		http.StatusBadRequest, kv.CodeInvalidArgument)
}
