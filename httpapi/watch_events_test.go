package httpapi_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

// An EventSource sends both headers.
const (
	acceptEvents = "Accept: " + eventStream
	noCache      = "Cache-Control: no-cache"
)

func TestEventsResumeFromTheFirstID(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, quiet)
	addr := f.listen(t)
	w := watch(t, addr, "key=missed", acceptEvents)
	id := w.resp.Header.Get("Sett-Revision")
	w.want(t, "event: progress", "id: "+id)
	_ = w.resp.Body.Close()
	rev := f.do(t, http.MethodPut, "/v1/kv/missed", "v").Header().Get("Sett-Revision")
	watch(t, addr, "key=missed", acceptEvents, "Last-Event-ID: "+id).want(t, "event: put", "id: "+rev)
}

func TestEventsForbidCompression(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, quiet)
	for _, path := range []string{"/v1/watch", "/v1/elections/e/observe"} {
		h := f.do(t, http.MethodHead, path, "", acceptEvents).Header()
		if h.Get("Content-Type") != eventStream || h.Get("Cache-Control") != "no-store, no-transform" {
			t.Errorf("%s: %v", path, h)
		}
	}
}

func TestTemporaryFailureOfEventsIsAnEvent(t *testing.T) {
	t.Parallel()
	const origin = "https://app.example"
	f := sharedFixture(t, func(c *Config) { c.CORSOrigins = []string{origin} })
	for _, c := range []struct {
		code          kv.Code
		after         time.Duration
		status, retry int // retry is 0 for a failure that lasts
	}{
		{kv.CodeNoLeader, 0, 503, 1000}, {kv.CodeNotReady, 0, 503, 1000}, {kv.CodeTimeout, 0, 504, 1000},
		{kv.CodeOverloaded, 2 * time.Second, 429, 2000}, {kv.CodeOverloaded, time.Hour, 429, 5000},
		{kv.CodeForbidden, 0, 403, 0}, {kv.CodeCompacted, 0, 410, 0},
	} {
		f.store.fail = &kv.Error{Code: c.code, Msg: "no", RetryAfter: c.after}
		wantProblem(t, f.do(t, http.MethodGet, "/v1/watch", "", noCache), c.status, c.code)
		wantProblem(t, f.do(t, http.MethodGet, "/v1/watch", "", acceptEvents), c.status, c.code) // as curl asks
		wantProblem(t, f.do(t, http.MethodGet, "/v1/kv/a", "", acceptEvents, noCache), c.status, c.code)
		w := f.do(t, http.MethodGet, "/v1/watch", "", acceptEvents, noCache, "Origin: "+origin)
		if c.retry == 0 {
			wantProblem(t, w, c.status, c.code)
			continue
		}
		want := fmt.Sprintf("retry: %d\nevent: error\ndata: {\"type\":\"error\",\"code\":%q,", c.retry, c.code)
		if h, got := w.Header(), w.Body.String(); w.Code != http.StatusOK || !strings.HasPrefix(got, want) || !strings.HasSuffix(got, "}\n\n") ||
			h.Get("Content-Type") != eventStream || h.Get("Access-Control-Allow-Origin") != origin {
			t.Errorf("%s: %d %v %q", c.code, w.Code, h, got)
		}
	}
}

func TestPreflightPassesALimit(t *testing.T) {
	t.Parallel()
	const origin = "https://app.example"
	f := sharedFixture(t, func(c *Config) { c.Limits.Bytes, c.CORSOrigins = 1, []string{origin} })
	readable := map[string]string{"Access-Control-Allow-Origin": origin}
	runSteps(t, f, []step{
		{req: "GET /openapi.yaml", status: 200}, // uses up the limit
		{req: "OPTIONS /v1/watch", headers: []string{"Origin: " + origin, "Access-Control-Request-Method: GET"}, status: 204, has: readable},
		{req: "GET /v1/watch", headers: []string{"Origin: " + origin}, status: 429, has: readable},
	})
}

func TestRejectedEventsAreAuditedWithTheirError(t *testing.T) {
	t.Parallel()
	var audit strings.Builder
	f := sharedFixture(t, func(c *Config) { c.Limits.Bytes, c.Audit = 1, slog.New(slog.NewJSONHandler(&audit, nil)) })
	f.do(t, http.MethodGet, "/openapi.yaml", "") // uses up the limit
	w := f.do(t, http.MethodGet, "/v1/watch", "", acceptEvents, "Last-Event-ID: 1")
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"overloaded"`) || !strings.Contains(audit.String(), `"status":429,"outcome":"refused"`) {
		t.Errorf("%d %s\naudit: %s", w.Code, w.Body, &audit)
	}
}
