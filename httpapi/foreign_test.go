package httpapi_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/kv"
)

// foreignFixture returns a server as another module makes it. Its store has only the released methods.
func foreignFixture(t *testing.T, wrap func(*session) Session) *fixture {
	t.Helper()
	f := sharedFixture(t)
	f.srv = httpapi.New(Config{
		ID: "n1", Store: struct{ httpapi.Store }{f.store}, Budget: f.budget,
		Login: func(context.Context, string) (Session, error) { return wrap(f.store.session), nil },
	})
	return f
}

// namedSession has the released methods, and Identity.
type namedSession struct{ Session }

func (namedSession) Identity(context.Context) (kv.Identity, error) {
	return kv.Identity{Name: "ann"}, nil
}

func TestForeignSessionServesTheOperationsThatItHas(t *testing.T) {
	t.Parallel()
	f := foreignFixture(t, func(s *session) Session { return namedSession{s} })
	w := f.do(t, "PUT", "/v1/kv/foreign", "v")
	if w.Code/100 != 2 || w.Header().Get("Sett-Feature-Level")+w.Header().Get("Sett-Cluster") != "" {
		t.Errorf("put: %d %v", w.Code, w.Header())
	}
	if w := f.do(t, "GET", "/v1/auth/whoami", ""); !strings.Contains(w.Body.String(), `"ann"`) {
		t.Errorf("whoami: %d %s", w.Code, w.Body)
	}
	for _, path := range []string{"/v1/leases", "/v1/changes"} {
		if p := wantProblem(t, f.do(t, "GET", path, ""), 404, kv.CodeNotFound); !strings.Contains(p.Detail, "support") {
			t.Errorf("%s: %s", path, p.Detail)
		}
	}
}

// readOnlySession adds a rule to the session of a node.
type readOnlySession struct{ *session }

func (readOnlySession) Txn(context.Context, kv.Txn, *kv.Trace) (kv.TxnResult, error) {
	return kv.TxnResult{}, kv.NotApplied(kv.CodeForbidden, "read only")
}

func (readOnlySession) ChangeAccess(context.Context, kv.AccessChange, kv.Idempotency, *kv.Trace) (bool, error) {
	return false, kv.NotApplied(kv.CodeForbidden, "read only")
}

func (readOnlySession) SetQuota(context.Context, kv.DirectoryQuota, *kv.Trace) error {
	return kv.NotApplied(kv.CodeForbidden, "read only")
}

func TestNoConditionBypassesAForeignSession(t *testing.T) {
	t.Parallel()
	f := foreignFixture(t, func(s *session) Session { return readOnlySession{s} })
	for path, body := range map[string]string{"/v1/auth/policies/foreign": `{}`, "/v1/quotas": `{"prefix":"foreign/"}`} {
		wantProblem(t, f.do(t, "PUT", path, body, "If-None-Match: *"), 403, kv.CodeForbidden)
		wantProblem(t, f.do(t, "PUT", path, body, "If-Match: *"), 412, kv.CodePreconditionFailed)
	}
}

func TestNoWriteBypassesTheTxnOfAForeignSession(t *testing.T) {
	t.Parallel()
	f := foreignFixture(t, func(s *session) Session { return readOnlySession{s} })
	wantProblem(t, f.do(t, "PUT", "/v1/kv/foreign", "v"), 403, kv.CodeForbidden)
	wantStatuses(t, f.batch(t, []string{`{"method":"PUT","path":"/v1/kv/foreign"}`}), 403)
	if w := f.do(t, "GET", "/v1/leases", ""); w.Code != http.StatusOK {
		t.Errorf("leases: %d %s", w.Code, w.Body)
	}
}
