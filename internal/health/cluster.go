package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

// OfCluster returns the findings of OfMembers and those of Between, sorted.
func OfCluster(h kv.ClusterHealth) []kv.Finding { return Merge(OfMembers(h.Nodes), Between(h)) }

// OfMembers returns the members' own findings, sorted. Findings about the whole cluster come from the leader, which
// knows first. Without a leader they come from any member.
func OfMembers(reports []kv.NodeReport) (list []kv.Finding) {
	leader := leaderOf(reports)
	for _, r := range reports {
		list = Merge(list, slices.DeleteFunc(slices.Clone(OfReport(r)), func(f kv.Finding) bool {
			return f.Node == "" && leader.Status != nil && r.ServerID != leader.ServerID
		}))
	}
	return list
}

// leaderOf returns the report of the leader with the highest term, or an empty one.
func leaderOf(reports []kv.NodeReport) (leader kv.NodeReport) {
	for _, r := range reports {
		if s := r.Status; s != nil && s.Leader == r.ID && (leader.Status == nil || s.Term > leader.Status.Term) {
			leader = r
		}
	}
	return leader
}

// Between returns the findings that no member reports of itself. None of them is advice.
func Between(h kv.ClusterHealth) []kv.Finding {
	return slices.Concat(readiness(h.Nodes), margin(h.Margin), OfDigests(h.Nodes), security(h.Nodes))
}

func readiness(reports []kv.NodeReport) (list []kv.Finding) {
	for _, r := range reports {
		switch failed := FailedChecks(r.Checks); {
		case r.Seceded && leaderOf(reports).Status != nil: // its clients don't notice that they use another cluster
			r.Finding.Code, r.Finding.Gravity = Split, gravityOf(Split)
			list = append(list, r.Finding)
		case !r.Responded:
			list = append(list, r.Finding)
		case slices.ContainsFunc(r.Checks, func(c kv.Check) bool { return c.Name == kv.CheckServing && !c.OK }):
			list = append(list, failsServing.Of(r.ID, failed))
		case failed != "":
			list = append(list, failsChecks.Of(r.ID, failed))
		}
	}
	return list
}

// FailedChecks returns the failed checks as /readyz lists them.
func FailedChecks(checks []kv.Check) string {
	var failed []string
	for _, c := range checks {
		if !c.OK {
			failed = append(failed, c.Name+": "+c.Detail)
		}
	}
	return strings.Join(failed, "; ")
}

func margin(m *kv.Margin) (list []kv.Finding) {
	if m == nil {
		return nil
	}
	for _, cut := range m.Cuts {
		list = append(list, OfCut(cut))
	}
	for _, id := range m.Gone {
		list = append(list, voterGone.Of(id, id))
	}
	return list
}

// OfCut returns the finding of a link that has failed its test.
func OfCut(cut kv.Cut) kv.Finding {
	if cut.TimedOut {
		return linkTimedOut.Of(cut.From, cut.To)
	}
	return linkBroken.Of(cut.From, cut.To)
}

// OfDigests finds each member whose data differs from that of an earlier one at the same revision.
func OfDigests(reports []kv.NodeReport) (list []kv.Finding) {
	first := map[kv.Revision]kv.NodeReport{}
	for _, r := range reports {
		if r.Status == nil || r.Status.Digest.Hash == "" {
			continue
		}
		d := r.Status.Digest
		if other, ok := first[d.Revision]; !ok {
			first[d.Revision] = r
		} else if other.Status.Digest.Hash != d.Hash {
			list = append(list, dataDiffers.Of(r.ID, other.ID, fmt.Sprint(d.Revision)))
		}
	}
	return list
}

// security finds the members that lack the setting secure while another one has it.
func security(reports []kv.NodeReport) (list []kv.Finding) {
	i := slices.IndexFunc(reports, func(r kv.NodeReport) bool { return r.Status != nil && r.Status.Secure })
	for _, r := range reports {
		if i >= 0 && r.Status != nil && !r.Status.Secure {
			list = append(list, notSecure.Of(r.ID, reports[i].ID))
		}
	}
	return list
}
