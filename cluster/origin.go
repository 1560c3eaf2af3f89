package cluster

import (
	"cmp"
	"maps"
	"slices"

	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/internal/roster"
)

// newestFiles returns the newest files that the leader knows while it takes over.
func (w *world) newestFiles() formation.Origin {
	return formation.OriginOf(w.peers[w.self].Meta).Newest(slices.Collect(maps.Values(w.peers)))
}

// hasEtcdMember reports whether an id of etcd belongs to a member. During the takeover the records may be missing or
// come from outdated files, so the newest files decide.
func (w *world) hasEtcdMember(number uint64) bool {
	r, found := w.byNumber(number)
	newest := w.newestFiles()
	if !newest.Known() || !found && w.hasNumber(number) {
		return found
	}
	listed, _ := roster.Find(w.listed, func(m roster.ListedMember) bool { return m.Number == number })
	learner := r.Learner || listed.Learner && w.enrolling()
	return learner || number == newest.Member || slices.Contains(newest.Voters, number)
}

// unlisted returns the members that etcd's final list lacks, while the leader takes over. Nodes with outdated files may
// have formed the cluster before they saw newer ones.
func (w *world) unlisted(list []roster.ListedMember) []roster.MemberRecord {
	if !w.peers[w.self].Takeover {
		return nil
	}
	return slices.DeleteFunc(w.members(), func(r roster.MemberRecord) bool {
		number := cmp.Or(formation.OriginOf(w.peers[r.ServerID].Meta).Member, r.Number)
		if number == 0 {
			return formation.IndexInList(list, r.ID, w.addr(r)) >= 0
		}
		return slices.ContainsFunc(list, func(m roster.ListedMember) bool { return m.Number == number })
	})
}
