package replica

import (
	"testing"

	"github.com/settkv/sett/cluster"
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
