package cluster

import (
	"sync/atomic"
	"testing"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

func TestQuorumWithoutLeaderHastensTheElection(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	var hastened atomic.Bool
	follow := func(c *Config) {
		c.Status = func() Status { return Status{Role: kv.RoleFollower} }
		c.Hasten = func() { hastened.Store(true) }
	}
	nodes := form(t, r, 3, follow)
	nodes[1].stop(t)
	nodes[2].stop(t)
	r.with(func() { r.leader = "" })
	if nodes[0].leaderlessQuorum(t.Context()) {
		t.Error("one of three voters counts as a quorum")
	}
	hastened.Store(false)
	restart(t, nodes[1], nodes[1].dir, follow, joining(nodes[0]))
	eventually(t, "the election is hastened", func() bool {
		wait.Signal(nodes[0].found) // on a busy machine, a status may come too late
		return hastened.Load()
	})
}
