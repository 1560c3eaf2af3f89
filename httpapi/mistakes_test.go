package httpapi_test

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestRequestsWithAPlainMeaningWork(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.do(t, "POST", "/v1/leases", `{"id":"1","ttl":"1h"}`)
	for _, list := range []string{"kv?keys_only=True&", "history?key=n&", "usage?", "leases?", "locks?"} {
		if w := f.do(t, "GET", "/v1/"+list+"after=", ""); w.Code != http.StatusOK {
			t.Errorf("%s: %s", list, w.Body)
		}
	}
	for _, body := range []string{"{}", " { }\r\n", "null"} {
		for _, request := range []string{
			"POST /v1/kv/n?op=incr", "POST /v1/kv/n?op=touch&ttl=1h",
			"POST /v1/leases/1/renew", "POST /v1/locks/l?lease=1", "DELETE /v1/locks/l?lease=1", "DELETE /v1/kv/n",
		} {
			method, target, _ := strings.Cut(request, " ")
			if w := f.do(t, method, target, body); w.Code >= http.StatusMultipleChoices {
				t.Errorf("%s with the body %q: %s", request, body, w.Body)
			}
		}
		f.do(t, "PUT", "/v1/kv/value", body)
		if got := f.do(t, "GET", "/v1/kv/value", "").Body.String(); got != body {
			t.Errorf("the value %q was stored as %q", body, got)
		}
	}
}

func TestErrorsSayWhatARequestTakes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, c := range []struct{ request, body, want string }{
		{"POST /v1/kv/a", "value", "PUT /v1/kv/KEY"},
		{"POST /v1/kv", `{"key":"a","value":"v"}`, "PUT /v1/kv/KEY"},
		{"PUT /v1/kv/a?cas=0", "v", `"cas" is not known here; this request takes: lease,`},
		{"DELETE /v1/kv/cfg?recurse", "", `"recurse" is not known here`},
		{"POST /v1/kv/a?op=incr", "5", "in the query: by,"},
		{"POST /v1/kv/a?op=incr", `{"max":0}`, "in the query: by,"},
		{"POST /v1/kv/a?op=incr", "{}" + strings.Repeat(" ", 100) + "5", "no body"},
		{"POST /v1/snapshot", "a backup", "PUT /v1/snapshot"},
		{"POST /v1/backup", "a backup", "PUT /v1/snapshot"},
		{"POST /v1/txn", `[{"KV":{"Verb":"set"}}]`, "it takes an object"},
		{"POST /v1/txn", `{"KV":{}}`, "here it takes if, then"},
		{"POST /v1/txn", `{"if":[{"key":"a","value_base64":{"ge":1000}}]}`, "takes base64"},
		{"POST /v1/leases", "", `{"ttl":"10s"}`},
		{"PUT /v1/leases/1", "", "takes DELETE, GET"},
		{"PUT /v1/session/create", "", "docs/reference/api.md"},
		{"GET /v1/queues/jobs/status", "", "without /status"},
		{"GET /v1/watch?initial=1&since=1s", "", "one of the two"},
	} {
		method, target, _ := strings.Cut(c.request, " ")
		w := f.do(t, method, target, c.body)
		if w.Code/100 != 4 {
			t.Errorf("%s with %q: %d %s", c.request, c.body, w.Code, w.Body)
			continue
		}
		var p problem
		strictJSON(t, w.Body.Bytes(), &p)
		if !strings.Contains(p.Detail, c.want) {
			t.Errorf("%s with %q: %q lacks %q", c.request, c.body, p.Detail, c.want)
		}
	}
}

// Every write either evaluates a condition or rejects it. The tests of the first kind are with their routes.
func TestNoWriteIgnoresACondition(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	evaluate := []string{"PUT /v1/quotas", "PUT /v1/auth/policies/{name}", "DELETE /v1/auth/policies/{name}"}
	variable := regexp.MustCompile(`\{\w+\}`)
	for request := range f.srv.Parameters() {
		method, path, _ := strings.Cut(request, " ")
		if !strings.HasPrefix(path, "/v1/") || path == "/v1/kv/{key}" || slices.Contains(evaluate, request) {
			continue
		}
		if method == http.MethodGet {
			continue
		}
		for _, name := range []string{"If-Match", "If-None-Match", "If-Unmodified-Since", "Content-Range"} {
			t.Run(request+" "+name, func(t *testing.T) {
				w := f.do(t, method, variable.ReplaceAllString(path, "1"), "", name+": *")
				if p := wantProblem(t, w, 400, kv.CodeInvalidArgument); !strings.Contains(p.Detail, name) {
					t.Error(p.Detail)
				}
			})
		}
	}
}
