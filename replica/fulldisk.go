package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/settkv/sett/cluster"
)

// fullRest is the shortest time between two attempts of a leader with a full disk to hand leadership over. The successor
// has free space, so it does not hand leadership back.
const fullRest = 3 * time.Second

// roomySuccessor returns the voter that should lead because the disk of the leader self is nearly full, or nil. A leader
// with a full disk rejects all growth, while a full follower is harmless as long as a quorum has free space. Without such
// a quorum no leader would do better.
func roomySuccessor(self string, servers []cluster.ServerStatus) *cluster.ServerStatus {
	full := slices.ContainsFunc(servers, func(s cluster.ServerStatus) bool { return s.ServerID == self && s.DiskFull })
	if !full || !cluster.RoomForGrowth(servers) {
		return nil
	}
	var best *cluster.ServerStatus
	for i := range servers {
		s := &servers[i]
		if !s.Voter || !s.Answered || s.DiskFull {
			continue
		}
		// A transfer to a voter that lags would fail.
		if best == nil || cmp.Or(cmp.Compare(s.AppliedIndex, best.AppliedIndex), cmp.Compare(s.Room, best.Room)) > 0 {
			best = s
		}
	}
	return best
}
