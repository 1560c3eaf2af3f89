package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

// Both forms of a key have one ETag, so a cache that stored either would revalidate it for the other.
func TestNoCacheStoresAFormOfAKey(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	tag := f.do(t, http.MethodPut, "/v1/kv/forms", "v").Header().Get("ETag")
	has := map[string]string{"ETag": tag, "Cache-Control": "no-store"}
	for _, accept := range []string{"Accept: */*", "Accept: application/json"} {
		runSteps(t, f, []step{
			{req: "GET /v1/kv/forms", headers: []string{accept}, status: 200, has: has},
			{req: "GET /v1/kv/forms", headers: []string{accept, "If-None-Match: " + tag}, status: 304, has: has},
		})
	}
}

func TestTagsOfCompressingProxiesNameTheRevision(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	for _, form := range []string{`W/"%s"`, `"%s-gzip"`, `W/"%s-zstd"`, `"%s-br"`} {
		tag := fmt.Sprintf(form, strings.Trim(f.do(t, http.MethodPut, "/v1/kv/proxied", "old").Header().Get("ETag"), `"`))
		runSteps(t, f, []step{
			{req: "GET /v1/kv/proxied", headers: []string{"If-None-Match: " + tag}, status: 304},
			{req: "GET /v1/kv/proxied", headers: []string{"If-Range: " + tag, "Range: bytes=1-"}, status: 200, want: body("old")},
			{req: "PUT /v1/kv/proxied", headers: []string{"If-Match: " + tag}, body: "new", status: 204},
			{req: "DELETE /v1/kv/proxied", headers: []string{"If-Match: " + tag}, status: 412, code: kv.CodePreconditionFailed},
		})
	}
}

func TestConditionalReads(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	read := func(path string, status int, headers ...string) {
		t.Helper()
		for _, method := range []string{http.MethodGet, http.MethodHead} {
			w := f.do(t, method, path, "", headers...)
			if w.Code != status || status == 304 && (w.Body.Len() > 0 || w.Header().Get("ETag") == "") {
				t.Errorf("%s %s with %q: %d %v %s, want %d", method, path, headers, w.Code, w.Header(), w.Body, status)
			}
		}
	}
	for path, form := range map[string]string{
		"/v1/kv/k": "v", "/v1/auth/policies/p": "{}", "/v1/quotas?prefix=a/": `{"prefix":"a/","keys":1}`,
	} {
		tag := f.do(t, http.MethodPut, strings.TrimSuffix(path, "?prefix=a/"), form).Header().Get("ETag")
		for _, same := range []string{"*", tag, "W/" + tag, `"other", ` + tag} {
			read(path, 200, "If-Match: "+same)
			read(path, 304, "If-None-Match: "+same)
			read(path, 304, "If-Match: "+same, "If-None-Match: "+same)
		}
		for _, other := range []string{`"0"`, `"other", "99"`} {
			read(path, 412, "If-Match: "+other, "If-None-Match: *")
			read(path, 200, "If-None-Match: "+other)
		}
	}
	read("/v1/auth/policies/p", 200, "If-None-Match: unquoted")
	read("/v1/auth/policies/none", 404, "If-Match: *")
	read("/v1/quotas?prefix=none/", 412, "If-Match: *")
	read("/v1/quotas?prefix=none/", 200, "If-None-Match: *")
	for path := range strings.FieldsSeq("status cluster leases pins quotas usage history?key=k auth/policies") {
		read("/v1/"+path, 200, "If-Match: *")
		read("/v1/"+path, 200, `If-Match: "7"`)
	}
}
