package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// The commands are processes, because net/http reads the variables only once. Only the proxy would resolve the name.
func TestErrorsNameTheProxy(t *testing.T) {
	t.Parallel()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	addr := proxy.Listener.Addr().String()
	for scheme, variable := range map[string]string{"http": "HTTP_PROXY", "https": "HTTPS_PROXY"} {
		cmd := program(t, "get", "k", "--timeout", "1m", "--endpoints", scheme+"://node.invalid:8080")
		cmd.Env = append(cmd.Env, variable+"=http://me:hidden@"+addr, "NO_PROXY=", "no_proxy=")
		out, err := cmd.CombinedOutput()
		want := "node.invalid:8080 through the proxy " + addr + " (" + variable
		if err == nil || !strings.Contains(string(out), want) || strings.Contains(string(out), "hidden") {
			t.Errorf("%v: %s", err, out)
		}
	}
}
