package takeover

import (
	"errors"
	"fmt"
	"slices"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/snapshot/etcdfile"
)

// memberView is one member's view of its cluster.
type memberView struct {
	clusterID, self string
	servers         []roster.Server
	records         []roster.MemberRecord
	securePeers     bool
}

// member returns the ids and the members for etcd, and notes on those that differ from etcdctl member list.
//
// A member that has not started is left out. With an empty log it would vote for a leader that lacks writes.
func (r memberView) member() (m *etcdfile.Member, notes []string, err error) {
	m = &etcdfile.Member{Cluster: roster.NumberOf("handback " + r.clusterID)}
	learners := 0
	for _, s := range r.servers {
		listed := r.describe(s)
		if s.ID == r.self {
			m.ID = listed.Number
		}
		if listed.Learner {
			learners++
			notes = append(notes, fmt.Sprintf("the member %x has no vote until etcdctl member promote", listed.Number))
		}
		m.Members = append(m.Members, listed)
	}
	if m.ID == 0 {
		return nil, nil, errNoMember
	}
	if learners > 1 {
		notes = append(notes, fmt.Sprintf("etcd 3.6 and later start only with --max-learners=%d or more", learners))
	}
	for _, record := range r.records {
		started := slices.ContainsFunc(r.servers, func(s roster.Server) bool { return s.ID == record.ServerID })
		if !started && record.Number != 0 && !record.Removed {
			notes = append(notes, fmt.Sprintf("the member %x at %s has never run Sett, and is left out: "+
				"empty its data directory, and add it with etcdctl member add", record.Number, record.PeerURLs))
		}
	}
	return m, notes, nil
}

// addAgain is the remedy for a member that can't continue with its data.
const addAgain = "empty this data directory, and replace the member with etcdctl member remove and member add"

var errNoMember = errors.New("this member has not joined its cluster, or was removed: hand back the others; " +
	"to run etcd here, " + addAgain)

func (r memberView) describe(s roster.Server) roster.ListedMember {
	record := roster.MemberRecord{ServerID: s.ID}
	if i := slices.IndexFunc(r.records, func(r roster.MemberRecord) bool { return r.ServerID == s.ID }); i >= 0 {
		record = r.records[i]
	}
	m := record.Listed()
	m.Learner = !s.Voter
	switch {
	case len(m.PeerURLs) > 0:
	case r.securePeers:
		m.PeerURLs = []string{"https://" + s.Addr}
	default:
		m.PeerURLs = []string{"http://" + s.Addr}
	}
	return m
}
