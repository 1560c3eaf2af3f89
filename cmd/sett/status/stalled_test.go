package status

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// closedNode starts a fake node that serves only /readyz without a token. Its name is "denies", "stuck" or "confirms".
func closedNode(t *testing.T, name string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Sett-Node", name)
		refuse := func(status int, code kv.Code) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"status":%d,"code":%q,"detail":"any words"}`, status, code)
		}
		switch {
		case r.URL.Path != "/readyz":
			refuse(http.StatusUnauthorized, kv.CodeUnauthenticated)
		case name == "stuck":
			w.Header().Set("Sett-Findings", "disk-full node-cannot-serve")
			refuse(http.StatusServiceUnavailable, kv.CodeNotReady)
		case name == "denies" && r.URL.Query().Has("quorum"):
			refuse(http.StatusServiceUnavailable, kv.CodeNotReady)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestHealthWithoutATokenNeedsAConfirmedQuorum(t *testing.T) {
	long.Test(t)
	for names, healthy := range map[string]bool{
		"stuck": false, "denies stuck confirms": true, "denies denies": false,
	} {
		t.Run(names, func(t *testing.T) {
			t.Parallel()
			var endpoints []string
			for name := range strings.FieldsSeq(names) {
				endpoints = append(endpoints, closedNode(t, name))
			}
			cl, err := client.New(client.Config{Endpoints: endpoints})
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			_, _, err = (&Surveyor{Client: cl, Timeout: time.Minute}).Health(t.Context())
			if (err == nil) != healthy || !healthy && !strings.Contains(err.Error(), "no quorum is confirmed") {
				t.Errorf("got %v", err)
			}
		})
	}
}
