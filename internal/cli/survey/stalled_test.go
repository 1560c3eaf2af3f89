package survey

import (
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/kv"
)

func TestQuorumOfAnOlderLeaderNeedsVotersThatServe(t *testing.T) {
	stuck := kv.NodeReport{ID: "n2", Responded: true, Checks: []kv.Check{{Name: kv.CheckServing}}}
	for ready, healthy := range map[int]bool{1: false, 2: true} {
		best := &client.EndpointReport{
			Cluster: &kv.ClusterInfo{FeatureLevel: feature.Level4}, Status: &kv.Status{},
			Health: &kv.ClusterHealth{Quorum: true, Nodes: []kv.NodeReport{stuck}, Margin: &kv.Margin{Voters: 3, Ready: ready}},
		}
		if _, _, err := (&Surveyor{Warn: func([]string) {}}).summarize(View{Best: best}); (err == nil) != healthy {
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

func TestReadinessOfAnOlderNodeDoesNotOutweighNodesThatCannotServe(t *testing.T) {
	older := client.EndpointReport{Node: "older"}
	stuck := client.EndpointReport{NotReady: kv.Errorf(kv.CodeNotReady, "serving: the leader can't commit")}
	if w := (View{reports: []client.EndpointReport{stuck, older, stuck}}).witness(); w != nil {
		t.Errorf("%s outweighs a majority", w.Node)
	}
	if (View{reports: []client.EndpointReport{stuck, older, older}}).witness() == nil {
		t.Error("one node outweighs a majority")
	}
}
