package source

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/test/check"
)

func TestOnlyKeysThatTheClusterMayHaveAreDeleted(t *testing.T) {
	const forbidden = `{"code":"forbidden","status":403,"outcome":"not-applied"}`
	const first = `{"revision":1,"items":[{"key":"b"},{"key":"d"}],"more":true,"next":"x"}`
	for second, want := range map[string]string{`{"revision":1,"items":[{"key":"f"}]}`: "bdf", forbidden: "bdefgh"} {
		var requests atomic.Int64
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			body := map[string]string{"a": first, "e": second}[r.URL.Query().Get("start")]
			w.Header().Set("Sett-Node", "n1")
			w.Header().Set("Content-Type", "application/json")
			if body == forbidden {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusForbidden)
			}
			fmt.Fprint(w, body)
		}))
		defer node.Close()
		cl, err := client.New(client.Config{Endpoints: []string{node.URL}})
		check.Must(t, err)
		defer cl.Close()
		keys, got := clusterKeys{cl: cl}, ""
		for key := range strings.SplitSeq("abcdefgh", "") {
			has, err := keys.mayHave(t.Context(), []byte(key))
			check.Must(t, err)
			if has {
				got += key
			}
		}
		if got != want || requests.Load() != 2 {
			t.Errorf("got %s by %d requests, want %s by 2", got, requests.Load(), want)
		}
	}
}
