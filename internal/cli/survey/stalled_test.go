package survey

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/kv"
)

func TestQuorumOfAnOlderLeaderNeedsVotersThatServe(t *testing.T) {
	stuck := kv.NodeReport{ID: "n2", Responded: true, Checks: []kv.Check{{Name: kv.CheckServing}}}
	for ready, healthy := range map[int]bool{1: false, 2: true} {
		best := &client.EndpointReport{
			Cluster: &kv.ClusterInfo{FeatureLevel: feature.Level4}, Status: &kv.Status{},
			Health: &kv.ClusterHealth{Quorum: true, Nodes: []kv.NodeReport{stuck}, Margin: &kv.Margin{Voters: 3, Ready: ready}},
		}
		if _, _, err := (View{Best: best}).summarize(); (err == nil) != healthy {
			t.Errorf("with %d ready voters: %v", ready, err)
		}
	}
}

func TestReadinessOfAnOlderNodeDoesNotOutweighAFailedCheck(t *testing.T) {
	var s View
	for _, r := range []client.EndpointReport{
		{Node: "older"}, {Node: "denies", Quorum: &kv.Check{}}, {Node: "confirms", Quorum: &kv.Check{OK: true}},
	} {
		s.reports = append(s.reports, r)
		if got := s.witness().Node; got != r.Node {
			t.Errorf("got %s, want %s", got, r.Node)
		}
	}
}

// closedNode starts a fake node that serves only /readyz without a token. Its name is "older", "stuck" or "confirms".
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
		case name == "older" && r.URL.Query().Has("quorum"):
			refuse(http.StatusBadRequest, kv.CodeInvalidArgument)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestReadinessOfOlderNodesDoesNotOutweighANodeThatCannotServe(t *testing.T) {
	long.Test(t)
	for names, healthy := range map[string]bool{
		"older older stuck": false, "older stuck confirms": true, "older older": true,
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
			if (err == nil) != healthy || !healthy && !strings.Contains(err.Error(), "with a valid token") {
				t.Errorf("got %v", err)
			}
		})
	}
}
