package gate_test

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

func TestActivityCountsEachRequestForDataOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, startNode(t), gate.Config{})
	send := func(token, method, target, body string) []byte {
		req, w := httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body)), httptest.NewRecorder()
		req.Header.Set("Authorization", "Bearer "+token)
		r.http.Handler().ServeHTTP(w, req)
		return w.Body.Bytes()
	}
	send("app", "PUT", "/v1/kv/app/a", "v")
	send("app", "GET", "/v1/kv/app/none", "")
	send("app", "POST", "/v1/batch", `{"method":"PUT","path":"/v1/kv/app/b"}`+"\n"+`{"method":"GET","path":"/v1/kv/app/a"}`)
	send("app", "GET", "/v1/kv/app/a?min_revision=99&timeout=1ms", "")
	send("app", "GET", "/v1/locks/app/l", "") // one request with a step
	for _, uncounted := range []string{"/v1/status", "/readyz", "/openapi.yaml", "/none"} {
		send("app", "GET", uncounted, "")
	}
	send("unknown", "GET", "/v1/kv/app/a", "")
	sum := func(counts []uint64) (n uint64) {
		for _, c := range counts {
			n += c
		}
		return n
	}
	if a := r.Activity(); sum(a.Reads) != 4 || sum(a.Writes) != 2 || a.Failed != 1 || len(a.Reads) != len(a.BoundsUS)+1 {
		t.Errorf("got %+v, want 4 reads, 2 writes and 1 failure", a)
	}

	for token, sees := range map[string]bool{"admin": true, "app": false} {
		var c struct{ Health kv.ClusterHealth }
		if err := json.Unmarshal(send(token, "GET", "/v1/cluster?health=1", ""), &c); err != nil {
			t.Fatal(err)
		}
		if got := c.Health.Nodes[0].Activity != nil; got != sees {
			t.Errorf("%s sees the activity: %v", token, got)
		}
	}
}
