package cluster

import (
	"sync/atomic"
	"testing"
	"time"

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
		signal(nodes[0].gossip.found) // on a busy machine, a status may come too late
		return hastened.Load()
	})
}

// The wait is so long that only a node that skips it hastens anything.
func TestNodeAtItsKnownAddressWaitsForItsTwin(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	var early, witness atomic.Int64
	counting := func(calls *atomic.Int64) func(*Config) {
		return func(c *Config) {
			c.Status = func() Status { return Status{Role: kv.RoleFollower} }
			c.Hasten = func() { calls.Add(1) }
		}
	}
	nodes := form(t, r, 3, counting(&witness))
	nodes[1].stop(t)
	nodes[2].stop(t)
	r.with(func() { r.leader = "" })
	known := nodes[1].cfg.RaftAddr
	back := restart(t, nodes[1], nodes[1].dir, counting(&early), joining(nodes[0]), func(c *Config) {
		c.RaftAddr, c.Timing.Reconcile = known, time.Hour
	})
	witness.Store(0)
	eventually(t, "the node that stayed hastens elections", func() bool {
		signal(nodes[0].gossip.found)
		signal(back.gossip.found)
		return witness.Load() >= 10
	})
	if early.Load() != 0 {
		t.Error("the node has hastened an election before a twin could find it")
	}
}
