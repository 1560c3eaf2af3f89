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
