package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/kv"
)

// A server that stops ends a restore, so that the client learns that nothing was changed.
func TestRestoreEndsWithTheServer(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	c := dial(t, f.listen(t))
	file := backupFile(t)
	send(t, c, "PUT /v1/snapshot HTTP/1.1\r\nHost: h\r\nContent-Length: 100000\r\n\r\n"+file[:len(file)/2])
	eventually(t, "the restore has begun", func() bool {
		return f.budget.Requests.Used() >= httpapi.RestoreWeight
	})
	f.srv.Drain()
	b, err := readRejection(c)
	if err != nil || !strings.Contains(string(b), `"code":"not-ready"`) || !strings.Contains(string(b), `"outcome":"not-applied"`) {
		t.Errorf("%s %v", b, err)
	}
	if p := wantProblem(t, f.do(t, http.MethodPut, "/v1/snapshot", file), http.StatusServiceUnavailable, kv.CodeNotReady); p.Outcome != kv.OutcomeNotApplied {
		t.Errorf("%+v", p)
	}
}
