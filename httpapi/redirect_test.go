package httpapi_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// The headers of a response name the node that was asked, the node that did the work, and the leader.
func TestServedBy(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.lead("n2", "h:1")
	by := func(id string) map[string]string {
		return map[string]string{"Sett-Node": "n1", "Sett-Served-By": id, "Sett-Leader": "n2"}
	}
	runSteps(t, f, []step{
		{req: "PUT /v1/kv/a", body: "one", status: 201, has: by("n2")},
		{req: "PUT /v1/kv/a", body: "x", headers: []string{`If-Match: "8"`}, status: 412, code: kv.CodePreconditionFailed, current: 3, has: by("n2")},
		{req: "POST /v1/kv?key=n&op=incr", status: 200, has: by("n2")},
		{req: "DELETE /v1/kv/none", status: 404, code: kv.CodeNotFound, has: by("n2")},
		{req: "DELETE /v1/kv?prefix=n", status: 200, has: by("n2")},
		{req: "DELETE /v1/kv?prefix=n&atomic=0", status: 200, has: by("n2")},
		{req: "POST /v1/kv", body: `{"key":"b","value":"1"}`, headers: []string{loadType}, status: 200, has: by("n2")},
		{req: "POST /v1/txn", body: `{"then":[{"put":{"key":"b","value":"c"}}]}`, status: 200, has: by("n2")},
		{req: "GET /v1/kv/a?consistency=leader", status: 200, has: by("n2")},
		{req: "GET /v1/kv/none?consistency=leader", status: 404, has: by("n2")},
		{req: "GET /v1/kv?consistency=leader", status: 200, has: by("n2")},
		{req: "POST /v1/pins", body: `{"revision":2,"ttl":"1h"}`, status: 200, has: by("n2")},
		{req: "GET /v1/pins?consistency=leader", status: 200, has: by("n2")},
		{req: "DELETE /v1/pins/{pin}", status: 204, has: by("n2")},
		{req: "POST /v1/compact", body: `{"revision":2}`, status: 200, has: by("n2")},
		{req: "PUT /v1/cluster/settings", body: `{"max_key_bytes":99}`, status: 200, has: by("n2")},
		{req: "POST /v1/cluster/members", body: `{"id":"n4","raft_addr":"h:1","http_addr":"h:2"}`, status: 201, has: by("n2")},
		{req: "POST /v1/cluster/members/n4/promote", status: 200, has: by("n2")},
		{req: "POST /v1/cluster/members/n4/demote", status: 200, has: by("n2")},
		{req: "DELETE /v1/cluster/members/n4", status: 204, has: by("n2")},
		{req: "POST /v1/cluster/transfer", status: 200, has: by("n2")},
		// The node that is asked executes all other reads itself, and rejects bad requests itself.
		{req: "GET /v1/kv/a", status: 200, has: by("n1")},
		{req: "GET /v1/kv/a?consistency=stale", status: 200, has: by("n1")},
		{req: "GET /v1/kv", status: 200, has: by("n1")},
		{req: "GET /v1/cluster", status: 200, has: by("n1")},
		{req: "GET /v1/status", status: 200, has: by("n1")},
		{req: "POST /v1/snapshot", status: 200, has: by("n1")},
		{req: "POST /v1/txn", body: `{"then":[{"put":`, status: 400, code: kv.CodeInvalidArgument, has: by("n1")},
	})
	// There is no leader, or the leader's name is not known yet.
	for _, leader := range []roster.LeaderInfo{{}, {ServerID: "uuid"}} {
		f.store.leader = &leader
		h := f.do(t, "GET", "/v1/kv/a?consistency=stale", "").Header()
		if got, ok := h["Sett-Leader"]; ok || h.Get("Sett-Served-By") != "n1" {
			t.Errorf("%+v: Sett-Leader %q, Sett-Served-By %q", leader, got, h.Get("Sett-Served-By"))
		}
	}
}

func TestRedirect(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.lead("n2", "h:1")
	for _, req := range []string{
		"PUT /v1/kv/a%2Fb//../%ff?ttl=5s&redirect=1", "POST /v1/kv?key=a+b&op=incr&redirect=1", "DELETE /v1/kv/a?redirect=1", "DELETE /v1/kv?prefix=a&redirect=1", "POST /v1/kv?redirect=1",
		"GET /v1/kv/a?consistency=leader&redirect=1", "GET /v1/kv?consistency=leader&redirect=1", "GET /v1/pins?consistency=leader&redirect=1",
		"POST /v1/cluster/transfer?redirect=1", "DELETE /v1/cluster/members/n3?redirect=1&force=1", "POST /v1/cluster/members?redirect=1", "PUT /v1/cluster/settings?redirect=1",
		"POST /v1/pins?redirect=1", "DELETE /v1/pins/a?redirect=1", "POST /v1/compact?redirect=1",
	} {
		method, target, _ := strings.Cut(req, " ")
		w := f.do(t, method, target, "")
		if w.Code != 307 || w.Header().Get("Location") != "http://h:1"+target || w.Header().Get("Sett-Served-By") != "n1" {
			t.Errorf("%s: %d to %q", req, w.Code, w.Header().Get("Location"))
		}
	}
	// The body is not read before a redirect. The leader does not redirect, and neither do local reads.
	read := &countingReader{r: strings.NewReader("xyz")}
	w := httptest.NewRecorder()
	r := httptest.NewRequest(http.MethodPut, "/v1/kv/a?redirect=1", read)
	r.ContentLength = 3
	f.srv.Handler().ServeHTTP(w, r)
	if w.Code != 307 || read.n != 0 || f.store.txnCount() != 0 {
		t.Errorf("%d after %d bytes", w.Code, read.n)
	}
	runSteps(t, f, []step{
		{req: "GET /v1/kv/a?redirect=1", status: 404, has: map[string]string{"Sett-Served-By": "n1"}},
		{req: "POST /v1/snapshot?redirect=1", status: 200, has: map[string]string{"Sett-Served-By": "n1"}},
	})
	f.store.lead("n1", "h:2")
	runSteps(t, f, []step{{req: "PUT /v1/kv/a?redirect=1", body: "v", status: 201}})
	f.store.lead("", "")
	if p := wantProblem(t, f.do(t, "PUT", "/v1/kv/a?redirect=1", "v"), 503, kv.CodeNoLeader); p.Outcome != kv.OutcomeNotApplied {
		t.Errorf("outcome %q", p.Outcome)
	}
}

func TestLeaderAddresses(t *testing.T) {
	t.Parallel()
	from := httptest.NewRequest(http.MethodGet, "/v1/kv/a%2f?x=1", nil).URL
	from.RawQuery = "key=a b\"\xff"
	for addr, want := range map[string]string{
		"h:1": "http://h:1/v1/kv/a%2f?key=a%20b%22%FF", "https://h:1": "https://h:1/v1/kv/a%2f?key=a%20b%22%FF", "[::1]:80": "http://[::1]:80/v1/kv/a%2f?key=a%20b%22%FF",
		"": "", "http://": "", "a b": "",
	} {
		u, err := httpapi.LeaderURL(addr, from, false)
		if want == "" {
			if !errors.Is(err, kv.ErrNoLeader) {
				t.Errorf("%q: %v %v", addr, u, err)
			}
			continue
		}
		if err != nil || u.String() != want {
			t.Errorf("%q: %v %v", addr, u, err)
		}
	}
}

// The timeout of a request bounds the call of the store. For a bulk load or a delete in pages, it bounds the call for
// each part.
func TestTimeoutReachesTheStore(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	f.store.onTxn = func(ctx context.Context, _ kv.Txn) (kv.TxnResult, error) {
		if d, ok := ctx.Deadline(); !ok || time.Until(d) > 50*time.Millisecond {
			t.Errorf("deadline in %v", time.Until(d))
		}
		<-ctx.Done()
		return kv.TxnResult{}, kv.NotApplied(kv.CodeTimeout, "still in the queue")
	}
	for _, s := range []step{
		{req: "PUT /v1/kv/a?timeout=50ms", body: "v"}, {req: "DELETE /v1/kv?all=1&timeout=50ms"}, {req: "POST /v1/kv?timeout=50ms", body: `{"delete":"a"}`, headers: []string{loadType}},
	} {
		s.status, s.code = 504, kv.CodeTimeout
		runSteps(t, f, []step{s})
	}
}
