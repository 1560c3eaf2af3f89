package consensus

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// tornVotes fails all writes of votes after the first left ones.
type tornVotes struct {
	raft.StableStore
	left int
}

func (s *tornVotes) crashed(key []byte) bool {
	if string(key) == keyVoteTerm || string(key) == keyVoteCandidate {
		s.left--
	}
	return s.left < 0
}

func (s *tornVotes) Set(key, val []byte) error {
	if s.crashed(key) {
		return errCrashed
	}
	return s.StableStore.Set(key, val)
}

func (s *tornVotes) SetUint64(key []byte, val uint64) error {
	if s.crashed(key) {
		return errCrashed
	}
	return s.StableStore.SetUint64(key, val)
}

// TestCrashWithinAVote: a server votes for x, gets an entry that x lacks, and crashes while it votes for y. After its
// restart, x must not get the vote: as leader it would drop that entry.
func TestCrashWithinAVote(t *testing.T) {
	t.Parallel()
	const writesPerVote = 2
	for written := range writesPerVote + 1 {
		t.Run(fmt.Sprintf("after %d writes", written), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				tc := newEmptyCluster(t, func(_ string, cfg *Config) {
					cfg.Stable = &tornVotes{cfg.Stable, writesPerVote + written}
				})
				n := tc.start("voter")
				grants := func(candidate string, term, last, lastTerm uint64) bool {
					return tell(n, &raft.RequestVoteRequest{
						RPCHeader: headerOf(candidate), Term: term, LastLogIndex: last, LastLogTerm: lastTerm,
					}, nil).Response.(*raft.RequestVoteResponse).Granted
				}
				if !grants("x", 2, 0, 0) {
					t.Fatal("the first vote was refused")
				}
				tell(n, &raft.AppendEntriesRequest{RPCHeader: headerOf("y"), Term: 3, Entries: []*raft.Log{{Index: 1, Term: 3, Type: raft.LogNoop}}}, nil)
				voted := grants("y", 4, 1, 3)
				if voted != (written == writesPerVote) {
					t.Errorf("y got the vote: %v", voted)
				}
				tc.stop(n)
				tc.open(n)
				if grants("x", 4, 0, 0) {
					t.Error("a candidate with an older log got the vote")
				}
				if grants("y", 2, 1, 3) {
					t.Error("the server voted twice in term 2")
				}
				if again := grants("z", 4, 1, 3); again == voted {
					t.Errorf("exactly one of y and z must get the vote of term 4: %v and %v", voted, again)
				}
			})
		})
	}
}

// TestCandidateWithNewVotersGivesUp: a candidate among three voters learns of two more while it waits for a pre-vote. It
// must not win with two votes of five, and must be able to win the next election.
func TestCandidateWithNewVotersGivesUp(t *testing.T) {
	t.Parallel()
	five := voters("a", "b", "c", "d", "e")
	for name, learn := range map[string]func(*testing.T, *testNode){
		"snapshot": func(t *testing.T, n *testNode) { installAt(t, n, 2, 2, five) },
		"entries": func(_ *testing.T, n *testNode) {
			tell(n, &raft.TimeoutNowRequest{RPCHeader: headerOf("a")}, nil) // after this, entries don't make it a follower
			tell(n, &raft.AppendEntriesRequest{
				RPCHeader: headerOf("a"), Term: 2, PrevLogEntry: 1, PrevLogTerm: 1,
				Entries: []*raft.Log{{Index: 2, Term: 2, Type: raft.LogConfiguration, Data: five}},
			}, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				tc := newEmptyCluster(t, func(_ string, cfg *Config) { cfg.ElectionTimeout, cfg.RPCTimeout = time.Hour, testPatience })
				grant := park(tc.start("b"))
				n := tc.resume("c", raft.NewInmemSnapshotStore(), 2, []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: voters("a", "b", "c")}})
				tc.until("the server is a candidate", func() bool { return n.c.raft.State() == raft.Candidate })
				learn(t, n)
				grant()
				tc.until("the election begins", func() bool { return n.c.Term() == 3 })
				<-time.After(testHeartbeat) // it must not win, however long the test waits
				if term, _ := n.inmem.GetUint64([]byte(keyVoteTerm)); term == 3 || n.c.IsLeader() {
					t.Fatalf("the server is %s, and has voted in term %d", n.c.raft.State(), term)
				}

				tc.start("d")
				tell(n, &raft.AppendEntriesRequest{RPCHeader: headerOf("a"), Term: 4}, nil) // ends the election
				tc.until("the server wins a later election", n.c.IsLeader)
			})
		})
	}
}

// TestServerVotesForACandidateThatJoinedWhileItWasDown: two of the three voters run, and one has a configuration from before
// the other became a voter.
func TestServerVotesForACandidateThatJoinedWhileItWasDown(t *testing.T) {
	t.Parallel()
	withNonvoter := raft.DecodeConfiguration(voters("a", "b", "old", "new"))
	withNonvoter.Servers[3].Suffrage = raft.Nonvoter
	for name, known := range map[string][]byte{"unknown": voters("a", "b", "old"), "nonvoter": raft.EncodeConfiguration(withNonvoter)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T) {
				tc := newEmptyCluster(t, nil)
				first := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: known}
				tc.resume("old", raft.NewInmemSnapshotStore(), 1, []*raft.Log{first})
				tc.resume("new", raft.NewInmemSnapshotStore(), 1, []*raft.Log{first, {Index: 2, Term: 1, Type: raft.LogConfiguration, Data: voters("a", "old", "new")}})
				tc.sameEverywhere()
			})
		})
	}
}

// A server that took entries as a candidate has to give up only that election. In an idle cluster no later append ends
// that state, and each transfer to the server would fail and leave the cluster without a leader.
func TestFormerCandidateTakesOverTheLeadership(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		// Only one election can happen in the time of the test.
		tc := newEmptyCluster(t, func(_ string, cfg *Config) { cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Hour, time.Hour })
		n := tc.resume("c", raft.NewInmemSnapshotStore(), 1, []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: voters("a", "b", "c")}})
		tell(n, &raft.TimeoutNowRequest{RPCHeader: headerOf("a")}, nil) // a candidate of term 2, in which a wins
		tell(n, &raft.AppendEntriesRequest{
			RPCHeader: headerOf("a"), Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 2, Term: 2, Type: raft.LogNoop}},
		}, nil)
		if state, last := n.c.raft.State(), n.c.LastIndex(); state != raft.Candidate || last != 2 {
			t.Fatalf("the server is %s with %d entries, so nothing is tested", state, last)
		}
		tell(n, &raft.AppendEntriesRequest{RPCHeader: headerOf("a"), Term: 3}, nil) // makes it a follower
		tc.start("b")
		tell(n, &raft.TimeoutNowRequest{RPCHeader: headerOf("a")}, nil)
		tc.until("the server leads", n.c.IsLeader)
	})
}

// Each election raises the term, which deposes the leader of the others. Its successor needs time to get through.
func TestRefusedVoterStandsLessOften(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		const refusals = 4
		var asked atomic.Int32
		began := time.Now()
		tc := newCluster(t, 1, func(_ string, cfg *Config) {
			cfg.CheckOwnVote = func(context.Context) error {
				if asked.Add(1) <= refusals {
					return errCrashed
				}
				return nil
			}
		})
		c := tc.leader().c
		// The clock is simulated. The timer of the first election was set before its refusal.
		if took, least := time.Since(began), (refusals-1)*4*c.cfg.ElectionTimeout; took < least {
			t.Errorf("%d refused elections took %v, want at least %v", refusals, took, least)
		}
		tc.until("the usual timeout", func() bool {
			return c.raft.ReloadableConfig().ElectionTimeout == c.cfg.ElectionTimeout
		})
	})
}
