package httpapi_test

import (
	"net/http"
	"testing"
)

func TestBlanksAroundATokenAreIgnored(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t, locked)
	for value, want := range map[string]int{
		"Bearer valid": 200, " bearer   valid \t": 200, "Bearer\tvalid": 200, "Bearer \ufeffvalid\u00a0": 200,
		"Bearervalid": 401, "valid": 401, "Bearer va lid": 401, "Bearer ": 401, "Basic valid": 401,
	} {
		if w := f.do(t, http.MethodGet, "/v1/status", "", "Authorization: "+value); w.Code != want {
			t.Errorf("%q: status %d, want %d", value, w.Code, want)
		}
	}
}
