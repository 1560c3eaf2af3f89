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
