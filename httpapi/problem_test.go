package httpapi_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

// Errors of the state machine and of consensus, as the client of a write and of a read sees them.
func TestErrorsOnTheWire(t *testing.T) {
	t.Parallel()
	tests := []struct {
		err          error
		status       int
		code         kv.Code
		outcome      kv.Outcome
		readCode     kv.Code // if it differs from code
		wantRevision bool
	}{
		{err: kv.Errorf(kv.CodeConflict, "m"), status: 409, code: kv.CodeConflict, outcome: kv.OutcomeNotApplied},
		{err: kv.Errorf(kv.CodeTooLarge, "m"), status: 413, code: kv.CodeTooLarge, outcome: kv.OutcomeNotApplied},
		{err: kv.NotApplied(kv.CodeOverloaded, "m"), status: 429, code: kv.CodeOverloaded, outcome: kv.OutcomeNotApplied},
		{err: kv.NotApplied(kv.CodeDiskFull, "m"), status: 507, code: kv.CodeDiskFull, outcome: kv.OutcomeNotApplied},
		{err: kv.Unknown(errSecret, "m"), status: 504, code: kv.CodeOutcomeUnknown, outcome: kv.OutcomeUnknown, readCode: kv.CodeTimeout},
		{err: kv.Errorf(kv.CodeTimeout, "m"), status: 504, code: kv.CodeOutcomeUnknown, outcome: kv.OutcomeUnknown, readCode: kv.CodeTimeout},
		{err: kv.NotApplied(kv.CodeTimeout, "m"), status: 504, code: kv.CodeTimeout, outcome: kv.OutcomeNotApplied},
		{err: context.DeadlineExceeded, status: 504, code: kv.CodeOutcomeUnknown, outcome: kv.OutcomeUnknown, readCode: kv.CodeTimeout},
		{err: fmt.Errorf("apply: %w", errSecret), status: 500, code: kv.CodeInternal, outcome: kv.OutcomeUnknown},
		{err: fmt.Errorf("read: %w", &kv.Error{Code: kv.CodeCorruption, Msg: "m", Err: errSecret}), status: 500, code: kv.CodeCorruption, outcome: kv.OutcomeUnknown},
		{err: &kv.Error{Code: kv.CodeCompacted, Msg: "m", OldestRevision: 9}, status: 410, code: kv.CodeCompacted, outcome: kv.OutcomeNotApplied},
	}
	for _, tt := range tests {
		f := sharedFixture(t)
		f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) { return kv.TxnResult{Revision: 4}, tt.err }
		f.store.onGet = func(context.Context, string, kv.ReadOptions) (kv.Item, kv.Revision, error) {
			return kv.Item{}, 0, tt.err
		}
		w := f.do(t, "PUT", "/v1/kv/a", "v")
		p := wantProblem(t, w, tt.status, tt.code)
		if p.Outcome != tt.outcome {
			t.Errorf("%v: outcome %q, want %q", tt.err, p.Outcome, tt.outcome)
		}
		if w.Header().Get("Sett-Revision") != "4" {
			t.Errorf("%v: Sett-Revision %q", tt.err, w.Header().Get("Sett-Revision"))
		}
		if strings.Contains(w.Body.String(), "secret") {
			t.Errorf("internal detail sent: %s", w.Body)
		}
		if tt.readCode == "" {
			tt.readCode = tt.code
		}
		w = f.do(t, "GET", "/v1/kv/a", "")
		p = wantProblem(t, w, tt.status, tt.readCode)
		if p.Outcome != "" || strings.Contains(w.Body.String(), "outcome") && tt.readCode != kv.CodeOutcomeUnknown {
			t.Errorf("%v: a read has outcome %q", tt.err, p.Outcome)
		}
		if tt.code == kv.CodeCompacted && (p.OldestRevision == nil || *p.OldestRevision != 9) {
			t.Errorf("oldest_revision %v", p.OldestRevision)
		}
		if p.Leader != "n1" || p.Instance != "/v1/kv/a" {
			t.Errorf("leader %q instance %q", p.Leader, p.Instance)
		}
	}
}

func TestRetryAfterRoundsUp(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	f.store.onTxn = func(context.Context, kv.Txn) (kv.TxnResult, error) {
		e := kv.NotApplied(kv.CodeOverloaded, "m")
		e.RetryAfter = 2100 * time.Millisecond
		return kv.TxnResult{}, e
	}
	if w := f.do(t, "PUT", "/v1/kv/a", "v"); w.Header().Get("Retry-After") != "3" {
		t.Errorf("Retry-After %q", w.Header().Get("Retry-After"))
	}
}

func TestUnknownRoutesAndMethods(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	for _, target := range []string{"/", "/v1", "/v1/", "/v2/kv/a", "//v1/kv/a", "/v1%2Fkv/a", "/v1/txn/", "/v1/watch/x", "/v1/pins/", "/v1/cluster/", "/v1/cluster/members/", "/debug/pprof/", "/internal/x", "/metrics/", "/v1/status/"} {
		for _, method := range []string{"GET", "POST", "PUT", "DELETE", "BREW"} {
			w := f.do(t, method, target, "")
			p := wantProblem(t, w, 404, kv.CodeNotFound)
			if write := method != "GET"; write != (p.Outcome == kv.OutcomeNotApplied) {
				t.Errorf("%s %s: outcome %q", method, target, p.Outcome)
			}
		}
	}
	for target, allow := range map[string]string{
		"/v1/kv/a": "DELETE, GET, HEAD, POST, PUT", "/v1/kv?key=a": "DELETE, GET, HEAD, POST, PUT",
		"/v1/txn": "POST", "/v1/watch": "GET, HEAD", "/v1/compact": "POST", "/v1/pins": "GET, HEAD, POST", "/v1/pins/a": "DELETE",
		"/v1/cluster": "GET, HEAD", "/v1/cluster/members": "POST", "/v1/cluster/members/n1": "DELETE",
		"/v1/cluster/members/n1/promote": "POST", "/v1/cluster/members/n1/demote": "POST", "/v1/cluster/transfer": "POST",
		"/v1/cluster/settings": "PUT", "/v1/status": "GET, HEAD", "/v1/snapshot": "GET, HEAD, POST, PUT",
		"/livez": "GET, HEAD", "/readyz": "GET, HEAD", "/healthz": "GET, HEAD", "/metrics": "GET, HEAD", "/badger/stats": "GET, HEAD",
	} {
		for _, method := range []string{"PATCH", "OPTIONS", "TRACE", "BREW"} {
			w := f.do(t, method, target, "")
			wantProblem(t, w, 405, kv.CodeMethodNotAllowed)
			if got := w.Header().Get("Allow"); got != allow {
				t.Errorf("%s %s: Allow %q, want %q", method, target, got, allow)
			}
		}
	}
}

func TestPanicIsA500(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	f.store.panics = true
	w := f.do(t, "GET", "/v1/status", "")
	wantProblem(t, w, 500, kv.CodeInternal)
	if strings.Contains(w.Body.String(), "secret") {
		t.Errorf("the panic was sent: %s", w.Body)
	}
}

func TestCommonHeaders(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	f.do(t, "PUT", "/v1/kv/a", "v")
	for _, target := range []string{"/v1/kv/a", "/v1/kv/none", "/v1/kv/", "/v1/cluster", "/v1/status", "/v1/none", "/v1/kv/a?bad=1"} {
		w := f.do(t, "GET", target, "", "Sett-Request-Id: my-id.1")
		for name, want := range map[string]string{"Sett-Node": "n1", "Sett-Served-By": "n1", "Sett-Leader": "n1", "Sett-Request-Id": "my-id.1"} {
			if got := w.Header().Get(name); got != want {
				t.Errorf("%s: %s %q, want %q", target, name, got, want)
			}
		}
		if w.Header().Get("Sett-Revision") == "" {
			t.Errorf("%s: no revision", target)
		}
	}
	for _, bad := range []string{"", "a b", "a\tb", "caf\xc3\xa9", strings.Repeat("x", 129)} {
		if got := f.do(t, "GET", "/", "", "Sett-Request-Id: "+bad).Header().Get("Sett-Request-Id"); got == bad || len(got) < 16 {
			t.Errorf("request id %q for %q", got, bad)
		}
	}
}

func TestBrowsersOfOtherSitesAreRejected(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	wantProblem(t, f.do(t, "POST", "/v1/kv/a?op=incr", "", "Sec-Fetch-Site: cross-site", "Origin: http://evil.example"), 403, kv.CodeForbidden)
	if f.store.txnCount() != 0 {
		t.Error("the request was executed")
	}
}

func TestProblemHasItsDetailOnce(t *testing.T) {
	f := sharedFixture(t)
	hints := map[string]kv.Hint{"/v1/kv/a?tll=5s": kv.HintUnknownParam, "/v1/nothing": kv.HintUnknownRoute}
	for target, hint := range hints {
		var p problem
		strictJSON(t, f.do(t, "GET", target, "").Body.Bytes(), &p)
		e := p.Err()
		e.Reword("other words")
		if p.Hint != hint || p.HintText != "" || e.Msg != "other words" {
			t.Errorf("%s: %+v is reworded as %q", target, p, e.Msg)
		}
	}
}
