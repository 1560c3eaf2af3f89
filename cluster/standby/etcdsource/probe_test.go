package etcdsource

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestProbeFindsAMemberThatCannotServe(t *testing.T) {
	e := newEtcd(t)
	leaderless, stopped := e.add(1), e.add(2)
	stopped.stop()
	distrusted := httptest.NewTLSServer(http.NotFoundHandler())
	defer distrusted.Close()
	for url, want := range map[string]bool{leaderless.url: true, distrusted.URL: true, stopped.url: false} {
		if alive := openAt(t, url).Look(t.Context()).Alive; alive != want {
			t.Errorf("%s: alive is %t", url, alive)
		}
	}
}
