package replica

import (
	"testing"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/kv"
)

// TestFullLeaderNeedsAQuorumWithFreeSpace: a leader with a full disk gives its leadership up only if that lets the cluster grow.
func TestFullLeaderNeedsAQuorumWithFreeSpace(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(a, b, c *cluster.ServerStatus)
		want   string
	}{
		{"most free space", func(_, _, _ *cluster.ServerStatus) {}, "c"},
		{"the roomiest lags", func(_, _, c *cluster.ServerStatus) { c.AppliedIndex-- }, "b"},
		{"only the leader has applied everything", func(a, _, _ *cluster.ServerStatus) { a.AppliedIndex++ }, "c"},
		{"the leader has free space", func(a, b, _ *cluster.ServerStatus) { a.DiskFull, b.DiskFull = false, true }, ""},
		{"two are full", func(_, b, _ *cluster.ServerStatus) { b.DiskFull = true }, ""},
		{"one is down", func(_, b, _ *cluster.ServerStatus) { b.Answered, b.Live = false, false }, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var servers []cluster.ServerStatus
			for i, id := range []string{"a", "b", "c"} {
				servers = append(servers, cluster.ServerStatus{
					ServerID: id, Voter: true, Answered: true, Live: true, Status: cluster.Status{AppliedIndex: 9, Room: int64(i), DiskFull: id == "a"},
				})
			}
			servers = append(servers, cluster.ServerStatus{
				ServerID: "nonvoter", Answered: true, Live: true, Status: cluster.Status{AppliedIndex: 9, Room: 100},
			})
			c.change(&servers[0], &servers[1], &servers[2])
			got := ""
			if next := roomySuccessor("a", servers); next != nil {
				got = next.ServerID
			}
			if got != c.want {
				t.Errorf("the successor is %q, want %q", got, c.want)
			}
		})
	}
}

// TestFullMinorityLimitsNoWrite: the last free bytes of a voter that the quorum does not need don't bound the size of writes.
func TestFullMinorityLimitsNoWrite(t *testing.T) {
	const free = 1 << 29
	r := room{own: func() int64 { return free }}
	r.ask(func() []cluster.ServerStatus {
		return []cluster.ServerStatus{
			{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: kv.RoleLeader, Room: free}},
			{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: kv.RoleFollower, Room: free}},
			{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: kv.RoleFollower, Room: 1, DiskFull: true}},
		}
	})
	if left := r.left(); left != free {
		t.Errorf("writes may take %d bytes, want %d", left, free)
	}
}
