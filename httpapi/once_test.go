package httpapi_test

import (
	"context"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

// A retry with the same key gets the response of the first request and changes nothing.
func TestIdempotencyKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.set(kv.Item{Key: "text", Value: []byte("no number")}, kv.Item{Key: "del"}, kv.Item{Key: "r/1"}, kv.Item{Key: "r/2"})
	for i, s := range []step{
		{req: "PUT /v1/kv/new", body: "v"},
		{req: "PUT /v1/kv/new?ttl=1h&previous=1", body: "w"},
		{req: "POST /v1/kv/n?op=incr&by=5"},
		{req: "POST /v1/kv?key=n&op=append", body: "0"},
		{req: "POST /v1/kv/n?op=touch&ttl=60"},
		{req: "DELETE /v1/kv/del"},
		{req: "DELETE /v1/kv/del"}, // 404
		{req: "PUT /v1/kv/new", body: "v", headers: []string{`If-Match: "2"`}},
		{req: "PUT /v1/kv/new", body: "v", headers: []string{`If-None-Match: *`}},
		{req: "POST /v1/kv/text?op=incr"}, // 409
		{req: "POST /v1/kv/none?op=touch&ttl=60"},
		{req: "DELETE /v1/kv?prefix=r/"},
		{req: "DELETE /v1/kv?prefix=none"},
		{req: "POST /v1/txn", body: `{"then":[{"incr":{"key":"n"}},{"get":{"key":"n"}}]}`},
		{req: "POST /v1/txn", body: `{"if":[{"key":"x","exists":true}],"then":[{"incr":{"key":"n"}}]}`},
		{req: "POST /v1/txn", body: `{"then":[{"put":{"key":"q","value":""}},{"incr":{"key":"text"}}]}`},
	} {
		method, target, _ := strings.Cut(s.req, " ")
		h := append(s.headers, "Idempotency-Key: key-"+string(rune('a'+i)), "Sett-Request-Id: r")
		first := f.do(t, method, target, s.body, h...)
		if first.Header().Get("Sett-Replayed") != "" {
			t.Fatalf("%s: the first request is reported as a replay", s.req)
		}
		f.store.set(kv.Item{Key: "other"})
		rev := f.store.Revision()
		sep := "?"
		if strings.Contains(target, "?") {
			sep = "&"
		}
		again := f.do(t, method, target+sep+"timeout=7s&timing=1", s.body, h...)
		if again.Code != first.Code || again.Body.String() != first.Body.String() || again.Header().Get("Sett-Replayed") != "true" {
			t.Errorf("%s: %d %s, at first %d %s; Sett-Replayed %q", s.req, again.Code, again.Body, first.Code, first.Body, again.Header().Get("Sett-Replayed"))
		}
		for _, name := range []string{"ETag", "Sett-Revision", "Content-Type", "Content-Length"} {
			if again.Header().Get(name) != first.Header().Get(name) {
				t.Errorf("%s: %s %q, at first %q", s.req, name, again.Header().Get(name), first.Header().Get(name))
			}
		}
		if f.store.Revision() != rev {
			t.Errorf("%s: the retry changed something", s.req)
		}
		// Another request with the same key is a conflict.
		other := map[string]func() (string, string, string, []string){
			"method": func() (string, string, string, []string) { return "PUT", "/v1/kv/" + method, s.body, nil },
			"query":  func() (string, string, string, []string) { return method, target + sep + "previous=1", s.body, nil },
			"type": func() (string, string, string, []string) {
				return method, target, s.body, []string{"Content-Type: other/type"}
			},
		}
		for what, o := range other {
			m, tg, b, extra := o()
			if strings.Contains(target, "previous") && what == "query" || strings.Contains(target, "prefix") && what == "query" || strings.Contains(target, "txn") && what == "query" {
				continue
			}
			w := f.do(t, m, tg, b, append(append(s.headers, "Idempotency-Key: key-"+string(rune('a'+i))), extra...)...)
			wantProblem(t, w, 409, kv.CodeConflict)
		}
		if s.body != "" {
			wantProblem(t, f.do(t, method, target, s.body+" ", h...), 409, kv.CodeConflict)
		}
		if len(s.headers) > 0 {
			wantProblem(t, f.do(t, method, target, s.body, h[len(s.headers):]...), 409, kv.CodeConflict)
		}
	}
}

// Pins and transactions share one table of idempotency keys.
func TestIdempotencyKeyOfPins(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for range 9 {
		f.store.set(kv.Item{Key: "k"})
	}
	for i, s := range []step{
		{req: "POST /v1/pins", body: `{"revision":4,"ttl":"1h"}`, status: 200},
		{req: "DELETE /v1/pins/{pin}", status: 204},
		{req: "DELETE /v1/pins/{pin}", status: 404},
	} {
		method, target, _ := strings.Cut(f.store.withPin(s.req), " ")
		h := []string{"Idempotency-Key: key-" + string(rune('a'+i)), "Sett-Request-Id: r"}
		first := f.do(t, method, target, s.body, h...)
		if first.Code != s.status || first.Header().Get("Sett-Replayed") != "" {
			t.Errorf("%s: %d %s, Sett-Replayed %q", s.req, first.Code, first.Body, first.Header().Get("Sett-Replayed"))
		}
		pins := len(f.store.pins())
		again := f.do(t, method, target+"?timeout=7s", s.body, h...)
		if again.Code != first.Code || again.Body.String() != first.Body.String() || again.Header().Get("Sett-Replayed") != "true" || len(f.store.pins()) != pins {
			t.Errorf("%s: %d %s, at first %d %s; Sett-Replayed %q", s.req, again.Code, again.Body, first.Code, first.Body, again.Header().Get("Sett-Replayed"))
		}
		if s.body != "" {
			wantProblem(t, f.do(t, method, target, s.body+" ", h...), 409, kv.CodeConflict)
		}
		wantProblem(t, f.do(t, "PUT", "/v1/kv/a", "v", h...), 409, kv.CodeConflict)
	}
	runSteps(t, f, []step{{req: "PUT /v1/kv/a", body: "v", headers: []string{"Idempotency-Key: put"}, status: 201}})
	wantProblem(t, f.do(t, "POST", "/v1/pins", `{"revision":10,"ttl":"1h"}`, "Idempotency-Key: put"), 409, kv.CodeConflict)
}

// Administrative requests are safe to retry without an idempotency key. They accept a key and ignore it.
func TestAdministrativeRequestsIgnoreKeys(t *testing.T) {
	t.Parallel()
	const member = `{"id":"n4","raft_addr":"h:1","http_addr":"h:2"}`
	f := newFixture(t)
	put(t, f, "a")
	for _, s := range []step{
		{req: "POST /v1/cluster/members", body: member, status: 201},
		{req: "POST /v1/cluster/members", body: member, status: 200},
		{req: "POST /v1/cluster/members/n4/promote", status: 200},
		{req: "POST /v1/cluster/members/n4/demote?force=1", status: 200},
		{req: "POST /v1/cluster/transfer", body: `{"to":"n2"}`, status: 200},
		{req: "DELETE /v1/cluster/members/n4", status: 204},
		{req: "POST /v1/compact", body: `{"revision":2}`, status: 200},
		{req: "POST /v1/compact", body: `{"revision":2}`, status: 200},
		{req: "PUT /v1/cluster/settings", body: `{"max_key_bytes":99}`, status: 200},
		{req: "POST /v1/snapshot", status: 200},
	} {
		s.headers = []string{"Idempotency-Key: one key of all"}
		s.has = map[string]string{"Sett-Replayed": ""}
		runSteps(t, f, []step{s})
	}
}

// If the store's error has an outcome, the response has the same, whatever its code implies. Only the store retries:
// httpapi calls it once.
func TestStoreDecidesTheOutcome(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err     *kv.Error
		status  int
		outcome kv.Outcome
	}{
		{kv.Unknown(nil, "lost"), 504, kv.OutcomeUnknown},
		{kv.NotApplied(kv.CodeNoLeader, "none"), 503, kv.OutcomeNotApplied},
		// If the response to the first attempt was lost, a rejected retry does not say whether the first attempt was
		// applied.
		{&kv.Error{Code: kv.CodeConflict, Outcome: kv.OutcomeUnknown, Msg: "the quorum would be lost"}, 409, kv.OutcomeUnknown},
	} {
		for _, req := range []string{"PUT /v1/kv/a", "DELETE /v1/kv?prefix=a", "DELETE /v1/kv?all=1", "DELETE /v1/cluster/members/n4", "POST /v1/cluster/transfer"} {
			f := sharedFixture(t)
			txns := 0
			f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
				txns++
				return kv.TxnResult{}, c.err
			}
			if strings.Contains(req, "cluster") {
				f.store.failLate = c.err
			}
			method, target, _ := strings.Cut(req, " ")
			p := wantProblem(t, f.do(t, method, target, "", "Idempotency-Key: k"), c.status, c.err.Code)
			if p.Outcome != c.outcome || txns+len(f.store.calls) != 1 {
				t.Errorf("%s: %v: outcome %q after %d calls", req, c.err, p.Outcome, txns+len(f.store.calls))
			}
		}
	}
}

func TestBadIdempotencyKeys(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, h := range [][]string{{"Idempotency-Key: "}, {"Idempotency-Key: " + strings.Repeat("k", 129)}, {"Idempotency-Key: a", "Idempotency-Key: a"}} {
		for _, req := range []string{"PUT /v1/kv/a", "DELETE /v1/kv?prefix=a", "POST /v1/txn"} {
			runSteps(t, f, []step{{req: req, body: `{}`, headers: h, status: 400, code: kv.CodeInvalidArgument}})
		}
	}
	runSteps(t, f, []step{
		{req: "PUT /v1/kv/a", body: "v", headers: []string{"Idempotency-Key: " + strings.Repeat("k", 128)}, status: 201},
		{req: "POST /v1/kv", body: "{}", headers: []string{"Idempotency-Key: a", "Content-Type: application/x-ndjson"}, status: 400, code: kv.CodeInvalidArgument},
		{req: "PUT /v1/snapshot", body: backupFile(t), headers: []string{"Idempotency-Key: a"}, status: 400, code: kv.CodeInvalidArgument},
		{req: "GET /v1/kv/a", headers: []string{"Idempotency-Key: a"}, status: 200}, // a read ignores the key
		// Requests that are rejected before the state machine sees them are not recorded.
		{req: "POST /v1/txn", body: `{"then":1}`, headers: []string{"Idempotency-Key: z"}, status: 400, code: kv.CodeInvalidArgument},
		{req: "POST /v1/txn", body: `{"then":[]}`, headers: []string{"Idempotency-Key: z"}, status: 200, has: map[string]string{"Sett-Replayed": ""}},
	})
}
