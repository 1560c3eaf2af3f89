package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// surveyOf returns a survey of members that are written as ID, with the suffixes ! for down, ? for a nonvoter and * for the leader.
func surveyOf(members string) View {
	r := client.EndpointReport{Cluster: &kv.ClusterInfo{}, Health: &kv.ClusterHealth{Quorum: true}}
	for _, m := range strings.Fields(members) {
		id := strings.TrimRight(m, "!?*")
		if strings.Contains(m, "*") {
			r.Cluster.Leader = id
		}
		r.Cluster.Members = append(r.Cluster.Members, kv.Member{ID: id, ServerID: id, Voter: !strings.Contains(m, "?")})
		r.Health.Nodes = append(r.Health.Nodes, kv.NodeReport{ID: id, ServerID: id, Responded: !strings.Contains(m, "!")})
	}
	return View{Best: &r}
}

func TestScaleDownChoosesASafeOrder(t *testing.T) {
	t.Parallel()
	const waits = "(waits)"
	for _, c := range []struct {
		count         int
		members, want string
	}{
		{3, "s-0* s-1 s-2", ""},
		{3, "s-0* s-1 s-2 s-03 s--3 s-+3 s-3x s-far-3 7", ""},
		{3, "s-0 s-1 s-2 s-3* s-4", "s-4"},
		{3, "s-0 s-1 s-2 s-3*", "s-3"},
		{3, "s-0* s-1 s-2! s-3 s-10!", "s-10"},
		{3, "s-0* s-1! s-2! s-3 s-4", waits},
		{3, "s-0* s-1? s-2! s-3 other", waits},
		{3, "s-0* s-1? s-2!? s-3?", "s-3"},
		{1, "s-0! s-1* s-2", waits},
		{1, "s-0 s-1* s-2", "s-2"},
	} {
		got, err := (&Scaler{Name: "s", Count: c.count}).nextRemoval(surveyOf(c.members))
		if err != nil {
			got = waits
		}
		if got != c.want {
			t.Errorf("from %s to %d nodes: got %q (%v), want %q", c.members, c.count, got, err, c.want)
		}
	}
}

func TestStatusWarnsOfDifferentData(t *testing.T) {
	t.Parallel()
	node := func(id string, rev kv.Revision, hash string) Node {
		return Node{member: &kv.Member{}, Status: kv.Status{ID: id, Digest: kv.Digest{Revision: rev, Hash: hash}}}
	}
	got := Divergences([]Node{node("n1", 5, "a"), node("n2", 4, "b"), node("n3", 5, "a"), node("n4", 5, ""), node("n5", 5, "c")})
	if len(got) != 1 || !strings.HasPrefix(got[0], "n1 and n5 hold different data at revision 5") {
		t.Errorf("%q", got)
	}
}

func TestFindingsOfAnEndpointCountIfTheCollectedReportLacksThem(t *testing.T) {
	t.Parallel()
	s := surveyOf("n1* n2")
	s.Best.Health.Nodes[0].Status = &kv.Status{Leader: "n1"}
	s.Best.Health.Findings = []kv.Finding{{Code: "old-source", Gravity: kv.GravityGrave, Message: "two writers"}}
	s.Best.Health.Nodes[1].Status = &kv.Status{Leader: "n1"}
	own := kv.Finding{Code: "of-a-later-version", Gravity: kv.GravityWarning, Node: "n2"}
	s.reports = []client.EndpointReport{{Node: "n2", Status: &kv.Status{ServerID: "n2", Findings: &[]kv.Finding{own}}}}
	others, err := Verdict(s.Findings())
	if err == nil || !strings.Contains(err.Error(), "[old-source]") || len(others) != 1 || others[0] != own {
		t.Errorf("got %v and %v", err, others)
	}
}

func TestNodesWithEqualFindingsShareAReason(t *testing.T) {
	t.Parallel()
	var nodes []Node
	var list []kv.Finding
	for i, cause := range []string{"refused", "timed out", "refused"} {
		id := fmt.Sprint("n", i+2)
		nodes = append(nodes, Node{Health: unreachable, Reason: cause, Status: kv.Status{ID: id}})
		list = append(list, health.Silent.Of(id, "n1", cause))
	}
	want := []string{"n2 is unreachable: refused (the same for n4)", "n3 is unreachable: timed out"}
	if got := Reasons(nodes, list); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

// An emptied node is no member, so no finding explains its row.
func TestNodesThatGiveEqualReasonsShareALine(t *testing.T) {
	t.Parallel()
	var nodes []Node
	for i, reason := range []string{"waits for a leader", "has no join", "waits for a leader"} {
		nodes = append(nodes, Node{Health: NotReady, Reason: reason, Status: kv.Status{ID: fmt.Sprint("n", i+2)}})
	}
	want := []string{"n2 is not ready: waits for a leader (the same for n4)", "n3 is not ready: has no join"}
	if got := Reasons(nodes, nil); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestByteCount(t *testing.T) {
	t.Parallel()
	for n, want := range map[uint64]string{0: "0B", 1023: "1023B", 1024: "1.0KiB", 1536 << 10: "1.5MiB", 5 << 40: "5.0TiB"} {
		if got := ByteCount(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
}

func TestGraveFindingsAreCalledCritical(t *testing.T) {
	for gravity, want := range map[kv.Gravity]string{
		kv.GravityAdvice: "advice", kv.GravityWarning: "warning", kv.GravityGrave: "critical",
	} {
		if got := Severity(kv.Finding{Gravity: gravity}); got != want {
			t.Errorf("%s is called %s", gravity, got)
		}
	}
}
