package consensus

import (
	"bytes"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// heldFollower forms a cluster whose servers may hold maxFlightBytes, and stops the state machine of one follower.
// write commits 24 MiB, in fewer entries than raft queues.
func heldFollower(t *testing.T) (tc *testCluster, leader, held *testNode, write, release func()) {
	t.Helper()
	tc = newCluster(t, 3, func(id string, cfg *Config) {
		production(id, cfg)
		cfg.MaxInflightBytes = maxFlightBytes
	})
	leader = tc.put("first")
	tc.sameEverywhere()
	held = tc.followers(leader)[0]
	tc.until("the state machine is idle", func() bool { return held.c.ceiling.Load() == noCeiling })
	release = held.fsm.holdApply()
	tc.put("held")
	tc.until("the state machine has stopped", func() bool { return held.c.ceiling.Load() != noCeiling })
	write = func() {
		for range 24 {
			if _, _, err := leader.c.Propose(tc.ctx(testPatience), bytes.Repeat([]byte("x"), mib)); err != nil {
				t.Error(err)
			}
		}
	}
	return tc, leader, held, write, release
}

func TestFollowerStoresLittleThatItHasNotApplied(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, _, held, write, release := heldFollower(t)
		write()
		<-time.After(held.c.cfg.RPCTimeout / 4)
		if stored := held.c.logs.bytes.Load(); stored > 2*maxFlightBytes {
			t.Errorf("the follower has stored %d MiB", stored/mib)
		}
		release()
		tc.sameEverywhere()
		tc.until("the ceiling is gone", func() bool { return held.c.ceiling.Load() == noCeiling })
	})
}

func TestFollowerThatAppliesNothingStillMakesAQuorum(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, leader, _, write, release := heldFollower(t)
		defer release()
		tc.stop(tc.followers(leader)[1])
		term := leader.c.Term()
		write()
		if !leader.c.IsLeader() || leader.c.Term() != term {
			t.Errorf("%s in term %d after %d", leader.c.Role(), leader.c.Term(), term)
		}
	})
}

func TestBacklogDelaysNoSmallMessage(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, _, held, write, release := heldFollower(t)
		defer release()
		write()
		tc.until("the log exceeds its ceiling", func() bool { return held.c.logs.bytes.Load() > held.c.ceiling.Load() })
		began := time.Now() // of the simulated clock
		held.c.awaitBacklog(&raft.AppendEntriesRequest{Entries: []*raft.Log{{Type: raft.LogNoop}}})
		if waited := time.Since(began); waited > 0 {
			t.Errorf("a no-op has waited for %v", waited)
		}
	})
}
