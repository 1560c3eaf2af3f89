package consensus

import (
	"fmt"
	"testing"
	"time"
)

// stubbornLeader starts a cluster whose leader does not step down while it is isolated.
func stubbornLeader(t *testing.T, voters int) (*testCluster, *testNode) {
	t.Helper()
	tc := newCluster(t, voters, func(id string, cfg *Config) {
		if id == "n0" && voters > 1 { // the others have short election timeouts
			cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaseTimeout, cfg.RPCTimeout = testPatience, testPatience, testPatience, testPatience
		}
	})
	l := tc.nodes[0]
	tc.until("n0 leads", func() bool {
		if other := tc.leader(); other != l {
			_ = other.c.Transfer(tc.ctx(2*time.Second), l.id)
		}
		_, ok := l.c.Ready()
		return ok
	})
	tc.put("before")
	return tc, l
}

// An isolated leader can't run a round, so it responds only if the witness is enough.
func TestWitnessAndLeaderMustBeAQuorum(t *testing.T) {
	t.Parallel()
	for voters := 1; voters <= 7; voters++ {
		t.Run(fmt.Sprint(voters, " voters"), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				tc, l := stubbornLeader(t, voters)
				last := tc.nodes[voters-1].id
				tc.start("nonvoter")
				if err := l.c.AddNonvoter(tc.ctx(testPatience), "nonvoter", "nonvoter:7000"); err != nil {
					t.Fatal(err)
				}
				tc.net.Isolate(l.id, tc.ids()...)
				for id, want := range map[string]bool{last: voters <= 3, "nonvoter": voters == 1, "stranger": voters == 1, l.id: voters == 1, "": voters == 1} {
					index, err := l.c.ReadIndexFor(tc.ctx(testHeartbeat), Witness{id, l.c.Term()})
					if (err == nil) != want || want && index != l.c.CommitIndex() {
						t.Errorf("witness %q: index %d, %v; the commit index is %d", id, index, err, l.c.CommitIndex())
					}
				}
				if _, ok := l.c.Ready(); !ok {
					t.Fatal("the leader has stepped down, so nothing was tested")
				}
			})
		})
	}
}

func TestDemotedServerIsNoWitness(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, l := stubbornLeader(t, 3)
		if err := l.c.Demote(tc.ctx(testPatience), "n2"); err != nil {
			t.Fatal(err)
		}
		tc.net.Isolate(l.id, tc.ids()...)
		for id, want := range map[string]bool{"n1": true, "n2": false} {
			if _, err := l.c.ReadIndexFor(tc.ctx(testHeartbeat), Witness{id, l.c.Term()}); (err == nil) != want {
				t.Errorf("witness %s: %v", id, err)
			}
		}
	})
}

// A follower has voted for a new leader, and its question still reaches the old one.
func TestWitnessOfALaterTermConfirmsNothing(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, old := stubbornLeader(t, 3)
		tc.net.Isolate(old.id, tc.ids()...)
		_, timing, err := tc.leader(old).c.Propose(tc.ctx(testPatience), []byte("newer"))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range tc.followers(old) {
			if index, err := old.c.ReadIndexFor(tc.ctx(testHeartbeat), Witness{f.id, f.c.Term()}); err == nil {
				t.Errorf("stale read: index %d for %s, but %d was acknowledged before", index, f.id, timing.Index)
			}
		}
		if _, ok := old.c.Ready(); !ok {
			t.Fatal("the old leader has stepped down, so nothing was tested")
		}
	})
}
