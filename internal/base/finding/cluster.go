package finding

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

const seeFailures = "see docs/reference/failures.md"

// OfCluster returns the findings of all members and those of Between, sorted. Findings about the whole cluster come
// from the leader, which knows first. Without a leader they come from any member, and so do those that an older leader
// can't know.
func OfCluster(h kv.ClusterHealth) []kv.Finding {
	var list []kv.Finding
	leader := leaderOf(h.Nodes)
	for _, r := range h.Nodes {
		list = Merge(list, slices.DeleteFunc(slices.Clone(OfReport(r)), func(f kv.Finding) bool {
			leaderKnows := leader.Status != nil && (leader.Status.Findings != nil || f.Gravity == kv.GravityGrave)
			return f.Node == "" && leaderKnows && r.ServerID != leader.ServerID
		}))
	}
	return Merge(list, Between(h))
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
	return slices.Concat(readiness(h.Nodes), margin(h.Margin), OfDigests(h.Nodes), security(h.Nodes), unsaved(h.Nodes))
}

func readiness(reports []kv.NodeReport) (list []kv.Finding) {
	for _, r := range reports {
		cause, remedy := strings.TrimSuffix(r.Problem, ": "+r.Remedy), cmp.Or(r.Remedy, seeFailures)
		switch failed := FailedChecks(r.Checks); {
		case r.Seceded && leaderOf(reports).Status != nil: // its clients don't notice that they use another cluster
			list = append(list, New(Split, r.ID, cause, remedy))
		case r.OtherCluster != "":
			list = append(list, New(OtherCluster, r.ID, cause, remedy))
		case !r.Responded:
			list = append(list, New(NodeDown, r.ID, cause, remedy))
		case slices.ContainsFunc(r.Checks, func(c kv.Check) bool { return c.Name == kv.CheckServing && !c.OK }):
			list = append(list, New(CannotServe, r.ID, r.ID+" is not ready: "+failed, remedy))
		case failed != "":
			list = append(list, New(NotReady, r.ID, r.ID+" is not ready: "+failed, remedy))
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
		list = append(list, New(LinkBroken, cut.From, cut.String(), kv.CutRemedy))
	}
	for _, id := range m.Gone {
		list = append(list, New(VoterGone, id, id+" still counts as a voter", "if it is gone for good, run: sett remove "+id))
	}
	return list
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
			list = append(list, New(DataDiffers, r.ID,
				fmt.Sprintf("%s and %s hold different data at revision %d", other.ID, r.ID, d.Revision),
				"start all voters, so that a majority decides, and delete no data directory; see docs/run/recovery.md"))
		}
	}
	return list
}

// security finds the members that lack the setting secure while another one has it.
func security(reports []kv.NodeReport) (list []kv.Finding) {
	i := slices.IndexFunc(reports, func(r kv.NodeReport) bool { return r.Status != nil && r.Status.Secure })
	for _, r := range reports {
		if i >= 0 && r.Status != nil && !r.Status.Secure {
			list = append(list, New(SecureDiffers, r.ID, r.ID+" runs without the setting secure, unlike "+reports[i].ID,
				"set secure on all nodes"))
		}
	}
	return list
}

// unsaved finds a leader that lacks the backup target of other members, and does not know it. Below feature level 4
// the cluster has no record of its target.
func unsaved(reports []kv.NodeReport) []kv.Finding {
	l := leaderOf(reports)
	if l.Status == nil || l.Backups != nil || l.Status.Backup.Scheduled ||
		!slices.ContainsFunc(reports, func(r kv.NodeReport) bool { return r.Backups != nil }) {
		return nil
	}
	message := l.ID + " leads and reports no backup target, so no changes are saved"
	return []kv.Finding{New(BackupDiffers, l.ID, message, sameTarget)}
}
