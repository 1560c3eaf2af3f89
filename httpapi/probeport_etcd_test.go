package httpapi

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestProbePortHasTheChecksOfEtcd(t *testing.T) {
	node := &Probed{Health: absent{ready: func() []kv.Check { return []kv.Check{{Name: "leader"}} }}}
	s := &ProbeServer{node: func() *Probed { return node }}
	for path, want := range map[string]int{
		"/livez/serializable_read": 200, "/livez?exclude=serializable_read": 200, "/readyz/data_corruption": 200, "/readyz/serializable_read": 200,
		"/readyz/linearizable_read": 503, "/readyz?exclude=data_corruption": 503, "/readyz?exclude=linearizable_read": 200, "/readyz/other": 404,
	} {
		w := httptest.NewRecorder()
		if s.serve(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)); w.Code != want {
			t.Errorf("%s: %d %s, want %d", path, w.Code, w.Body, want)
		}
	}
}
