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

func TestErrorsNameTheRightRequest(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, c := range []struct{ request, body, want string }{
		{"POST /v1/kv/a", "value", "PUT /v1/kv/KEY"},
		{"POST /v1/kv/a?lease=1", "value", "PUT"},
		{"POST /v1/kv", `{"key":"a","value":"v"}`, "PUT /v1/kv/KEY"},
		{"PUT /v1/kv", `{"key":"a","value":"v"}`, "PUT /v1/kv/KEY"},
		{"PUT /v1/kv/a?value=v", "", "as the body"},
		{"GET /v1/kv/a?op=incr", "", "POST"},
		{"POST /v1/kv/a?op=incr", "5", "in the query: by,"},
		{"POST /v1/kv/a?op=incr", `{"max":0}`, "in the query: by,"},
		{"POST /v1/kv/a?op=incr", "{}" + strings.Repeat(" ", 100) + "5", "no body"},
		{"POST /v1/snapshot", "a backup", "PUT /v1/snapshot"},
		{"POST /v1/backup", "a backup", "PUT /v1/snapshot"},
		{"GET /v1/kv/?prefix=a", "", "without the slash"},
		{"GET /v1/kv/cfg/", "", "GET /v1/kv?prefix=cfg/ "},
		{"DELETE /v1/kv/cfg/*", "", "DELETE /v1/kv?prefix=cfg/ "},
		{"DELETE /v1/kv/a&b+c%23?recurse", "", "DELETE /v1/kv?prefix=a%26b%2Bc%23 "},
		{"DELETE /v1/kv/" + strings.Repeat("k", 200) + "?recurse", "", "prefix=KEY "},
		{"DELETE /v1/kv/cfg/?prefix=old", "", "prefix=KEY "},
		{"GET /v1/kv/cfg?keys", "", "prefix=cfg&keys_only=1"},
		{"GET /v1/kv/cfg?index=4&wait=1m", "", "/v1/watch?key=cfg "},
		{"GET /v1/kv/a?stale", "", "consistency=stale"},
		{"PUT /v1/kv/a?cas=0", "v", "If-None-Match: *"},
		{"DELETE /v1/kv/a?revision=3", "", "If-Match"},
		{"PUT /v1/kv/a?acquire=1", "v", "POST /v1/locks/"},
		{"GET /v1/kv?offset=10", "", `"next"`},
		{"GET /v1/changes?prefix[]=a", "", "without brackets"},
		{"POST /v1/txn", `[{"KV":{"Verb":"set"}}]`, `"then":`},
		{"POST /v1/txn", "[object Object]", `"then":`},
		{"POST /v1/txn", `{"if":[{"key":"a","value_base64":{"ge":1000}}]}`, "takes base64"},
		{"POST /v1/leases", "ttl=10", `{"ttl":"10s"}`},
		{"POST /v1/leases?ttl=10", "", `{"ttl":"10s"}`},
		{"PUT /v1/leases/1", "", "/renew"},
		{"PUT /v1/session/create", "", "POST /v1/leases"},
		{"POST /v1/leases//renew", "", "lacks a name"},
		{"POST /v1/locks/l?ttl=10", "", "the lease has the ttl"},
		{"POST /v1/queues/jobs", "job", "/NAME/add"},
		{"GET /v1/queues/jobs/status", "", "without /status"},
		{"DELETE /v1/queues/jobs", "", "prefix=NAME/_ all"},
		{"POST /v1/queues/jobs/take?wait=1s", "", "timeout=1m"},
		{"POST /v1/queues/jobs/add?id=a", "", "your own id"},
		{"POST /v1/kv/a?op=incr&value=3", "", "by=N"},
		{"DELETE /v1/kv/cfg?recursive=true", "", "prefix=cfg/ "},
		{"GET /v1/kv/*/a*", "", "match=%2A/a%2A "},
		{"GET /v1/watch?initial=1&since=1s", "", "one of the two"},
		{"GET /v1/watch/cfg", "", "/v1/watch?key="},
		{"GET /v1/cluster/members", "", "GET /v1/cluster "},
		{"POST /v1/auth/tokens", "{}", "PUT /v1/auth/tokens/NAME"},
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

func TestAdviceNeverWidensADelete(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, query := range []string{"recurse=False", "recursive=0", "recurse&cas=3", "recurse&match=*.tmp"} {
		w := f.do(t, "DELETE", "/v1/kv/cfg?"+query, "")
		if w.Code != http.StatusBadRequest || strings.Contains(w.Body.String(), "prefix=") {
			t.Errorf("%s: %d %s", query, w.Code, w.Body)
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
