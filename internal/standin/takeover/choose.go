package takeover

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/settkv/sett/cluster"
)

// replay is the remedy if etcd's logs have writes that its databases lack.
const replay = "stop all members, run etcd on them again until it is healthy, stop its clients, stop it with SIGTERM, and start Sett again"

// choose returns the id of the member from whose database the cluster continues. present has the members that run.
//
// etcd acknowledges a write once a quorum of logs has it, and its database may get it later. So choose fails unless a quorum of
// the voters is present, and no entry after the newest database is a write that can be in a quorum of logs. An absent voter
// counts as having every entry.
func choose(present []cluster.EtcdData) (member uint64, err error) {
	best := slices.MaxFunc(present, func(a, b cluster.EtcdData) int {
		return cmp.Or(cmp.Compare(a.Applied, b.Applied), cmp.Compare(b.Member, a.Member))
	})
	var absent []string
	var ends []uint64
	var lastWrite uint64
	for _, voter := range best.Voters {
		switch i := slices.IndexFunc(present, func(d cluster.EtcdData) bool { return d.Member == voter }); {
		case i < 0:
			absent, ends = append(absent, fmt.Sprintf("%x", voter)), append(ends, math.MaxUint64)
		case present[i].LastTerm < best.AppliedTerm: // a later leader has replaced its entries after the database
			ends = append(ends, 0)
		default:
			ends, lastWrite = append(ends, present[i].Last), max(lastWrite, present[i].LastWrite)
		}
	}
	slices.Sort(ends)
	committed := ends[(len(ends)-1)/2] // at most
	switch {
	case committed == math.MaxUint64:
		return 0, fmt.Errorf("etcd's members %s may have acknowledged writes that the others lack: start Sett on their data too; %s",
			strings.Join(absent, ", "), cluster.IfMajorityIsLost)
	case min(committed, lastWrite) <= best.Applied:
		return best.Member, nil
	case len(absent) > 0:
		return 0, fmt.Errorf("etcd's members %s may have acknowledged writes that the others lack: start Sett on their data too; "+
			"if that data is lost, %s", strings.Join(absent, ", "), replay)
	}
	return 0, fmt.Errorf("etcd may have acknowledged writes up to index %d, but its newest database ends at %d, as after a crash: %s",
		min(committed, lastWrite), best.Applied, replay)
}
