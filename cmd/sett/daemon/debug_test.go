package daemon

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

func TestDebugServer(t *testing.T) {
	t.Parallel()
	s, err := serveDebug("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for target, want := range map[string]int{"localhost/debug/vars": 200, "localhost/debug/pprof/cmdline": 404, "evil.example/debug/vars": 403} {
		w := httptest.NewRecorder()
		s.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://"+target, nil))
		if shown := strings.Contains(w.Body.String(), os.Args[0]); w.Code != want || w.Body.Len() == 0 || shown {
			t.Errorf("%s: %d; shows the command line: %v", target, w.Code, shown)
		}
	}
	for _, path := range []string{"/debug/pprof/", "/debug/pprof/goroutine?debug=1", "/debug/vars"} {
		resp, err := http.Get("http://" + s.Addr + path)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Errorf("%s: %s", path, resp.Status)
		}
	}
}
