package httpapi_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestAuditNamesTheKeysInBodies(t *testing.T) {
	for key, hash := range map[string]bool{"my/key": false, "sha256-7c7c2ec989acc9c7320197f8c025145f5476e5f2e73671e419e9eba397712dba": true} {
		var out strings.Builder
		f := newFixture(t, func(c *Config) { c.Audit, c.HashAuditKeys = slog.New(slog.NewJSONHandler(&out, nil)), hash })
		f.do(t, http.MethodPost, "/v1/txn", `{"then":[{"put":{"key":"my/key","value":"a value"}}],"else":[{"delete":{"key":"other"}}]}`)
		f.do(t, http.MethodPost, "/v1/kv", `{"delete":"my/key"}`+"\nnonsense\n", "Content-Type: "+ndjson)
		lines := strings.Split(out.String(), "\n")
		for i, want := range []string{`"revision":2,"ops":["put ` + key + `"]`, `"revision":3,"part":1,"ops":["delete ` + key + `"]`, `"outcome":"partial"`} {
			if len(lines) != 4 || !strings.Contains(lines[i], want) || strings.Contains(lines[i], "a value") {
				t.Fatalf("want %s in line %d of\n%s", want, i+1, &out)
			}
		}
	}
}

func TestAuditLinesOfRejectionsAreShort(t *testing.T) {
	var out strings.Builder
	f := sharedFixture(t, locked, func(c *Config) { c.Audit = slog.New(slog.NewJSONHandler(&out, nil)) })
	f.store.fail = kv.NotApplied(kv.CodeForbidden, "no")
	long, get := strings.Repeat("X", 100_000), `{"get":{"key":"`+strings.Repeat("k", 50)+`"}}`
	for i, r := range [][3]string{
		{long, "/livez"}, {"PUT", "/v1/kv/" + long}, {"PUT", "/v1/kv?key=" + long}, {"POST", "/v1/txn", `{"then":[` + strings.Repeat(get+",", 100) + get + `]}`},
	} {
		for _, token := range []string{"valid", "unknown"} {
			out.Reset()
			f.do(t, r[0], r[1], r[2], "Authorization: Bearer "+token)
			if out.Len() == 0 || out.Len() > 2000 {
				t.Errorf("request %d with a token that is %s: the line has %d bytes", i, token, out.Len())
			}
		}
	}
}

// hookedRecorder calls before ahead of each write of the response.
type hookedRecorder struct {
	*httptest.ResponseRecorder
	before func()
}

func (w hookedRecorder) Write(p []byte) (int, error) {
	w.before()
	return w.ResponseRecorder.Write(p)
}

func TestAuditHasEveryChangeBeforeTheResponse(t *testing.T) {
	var out strings.Builder
	f := newFixture(t, func(c *Config) { c.Audit = slog.New(slog.NewJSONHandler(&out, nil)) })
	body := `{"then":[` + strings.Repeat(`{"delete":{"key":"`+strings.Repeat(" ", 50)+`"}},`, 3000) + `{"delete":{"key":"victim"}}]}`
	w := hookedRecorder{httptest.NewRecorder(), func() {
		if !strings.Contains(out.String(), `"delete victim"`) {
			t.Errorf("the log lacks the last operation: %.300s", &out)
		}
	}}
	f.srv.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/txn", strings.NewReader(body)))
}

func TestAuditSpellsAKeyInOneWay(t *testing.T) {
	var out strings.Builder
	f := sharedFixture(t, func(c *Config) { c.Audit = slog.New(slog.NewJSONHandler(&out, nil)) })
	for target, want := range map[string]string{
		"/v1/kv/shop/a%20b":         `"target":"/v1/kv/shop/a%20b"`,
		"/v1/kv/%73hop%2fa%20b":     `"target":"/v1/kv/shop/a%20b"`,
		"/v1/kv?key=shop%2Fa+b":     `"query":"key=shop/a%20b"`,
		"/v1/kv?key=a%26b%2Bc%0A":   `"query":"key=a%26b%2Bc%0A"`,
		"/v1/auth/tokens/%61%2f%62": `"target":"/v1/auth/tokens/a%2Fb"`,
	} {
		out.Reset()
		if f.do(t, http.MethodDelete, target, ""); !strings.Contains(out.String(), want) {
			t.Errorf("%s: want %s in %s", target, want, &out)
		}
	}
}
