package consensus

import (
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/internal/wait"
)

// All times in this file are those of the simulated clock.

// timeRead returns how long a read index takes on l.
func timeRead(tc *testCluster, l *testNode) time.Duration {
	tc.t.Helper()
	began := time.Now()
	if _, err := l.c.ReadIndex(tc.ctx(testPatience)); err != nil {
		tc.t.Fatal(err)
	}
	return time.Since(began)
}

// timeDelivery returns how long it takes until n's state machine has the entry index.
func timeDelivery(tc *testCluster, n *testNode, index uint64) time.Duration {
	tc.t.Helper()
	began := time.Now()
	if err := n.fsm.WaitDelivered(tc.ctx(testPatience), index); err != nil {
		tc.t.Fatal(err)
	}
	return time.Since(began)
}

func TestRoundAsksOnlyTheFastestVoters(t *testing.T) {
	t.Parallel()
	for _, voters := range []int{2, 3, 4, 5, 7} {
		simulate(t, func(t *testing.T) {
			tc := newCluster(t, voters, production)
			l := tc.put("x")
			followers := tc.followers(l)
			slow := followers[voters/2:]
			for _, f := range slow {
				tc.net.SetDelay(l.id, f.id, time.Millisecond, 0)
			}
			wait.For(t.Context(), time.Second) // heartbeats measure the round trips
			const reads = 40
			asked := 0
			for range reads {
				began := time.Now()
				if took := timeRead(tc, l); took >= time.Millisecond {
					t.Errorf("%d voters: a read took %v", voters, took)
				}
				wait.For(t.Context(), 3*time.Millisecond)
				if slices.ContainsFunc(slow, func(f *testNode) bool { sent, _ := l.c.LastContact(f.id); return !sent.Before(began) }) {
					asked++
				}
			}
			if asked > reads/4 { // raft's own messages reach them too
				t.Errorf("%d voters: slow ones got messages during %d of %d reads", voters, asked, reads)
			}
		})
	}
}

func TestSilentVoterDelaysOneRound(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, production)
		l := tc.put("x")
		wait.For(t.Context(), time.Second) // heartbeats measure the round trips
		asked, patience := l.c.fastestVoters(l.c.Term())
		tc.net.Isolate(string(asked[0]), tc.ids()...)
		took := timeRead(tc, l)
		for i := 0; i < 2 && took <= patience; i++ { // one of raft's own messages has confirmed it before the voter was overdue
			took = timeRead(tc, l)
		}
		if took > 3*minPatience {
			t.Errorf("the first read took %v", took)
		}
		for range 5 {
			if took := timeRead(tc, l); took >= minPatience {
				t.Errorf("a later read took %v", took)
			}
		}
	})
}

func TestFollowersLearnTheLastCommit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, _, l, followers := led(t)
		for range 10 {
			tc.put("x")
			for _, f := range followers {
				if took := timeDelivery(tc, f, l.c.CommitIndex()); took > commitDelay+time.Millisecond {
					t.Errorf("%s had the entry after %v", f.id, took)
				}
			}
		}
	})
}

func TestCommitAfterAPauseIsAnnouncedAtOnce(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, _, l, followers := led(t)
		for _, f := range followers {
			wait.For(t.Context(), 2*commitDelay)
			tc.put("x")
			if took := timeDelivery(tc, f, l.c.CommitIndex()); took >= commitDelay/2 {
				t.Errorf("%s had the entry after %v", f.id, took)
			}
		}
	})
}

func TestOnlyALoneClientInALoopGetsNoNotice(t *testing.T) {
	t.Parallel()
	last := time.Now()
	after := func(d time.Duration) *proposal { return &proposal{queued: last.Add(d)} }
	if !isEcho([]*proposal{after(commitDelay / 10)}, &last) {
		t.Error("the next command of a lone client gets a notice")
	}
	for name, batch := range map[string][]*proposal{
		"a command that has waited for the last entry": {after(-commitDelay / 10)},
		"a command after a pause":                      {after(commitDelay)},
		"the commands of two clients":                  {after(commitDelay / 10), after(commitDelay / 10)},
	} {
		if isEcho(batch, &last) {
			t.Errorf("no notice for %s", name)
		}
	}
}

// The entry is committed without the slow follower, which has not acknowledged it when its reader begins to wait.
func TestAnnouncedCommitDoesNotWait(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, _, l, followers := led(t)
		slow := followers[0]
		tc.net.SetDelay(slow.id, l.id, 500*time.Microsecond, 0)
		for _, id := range []string{slow.id, "", slow.id, ""} {
			l.c.lastBatch.Store(new(time.Now())) // see isEcho
			tc.put("x")
			l.c.Announce(id, l.c.CommitIndex())
			if took := timeDelivery(tc, slow, l.c.CommitIndex()); took >= commitDelay {
				t.Errorf("announced to %q: the follower had the entry after %v", id, took)
			}
			wait.For(t.Context(), 2*commitDelay)
		}
	})
}

func TestIdleLeaderSendsFewMessages(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, production)
		l := tc.put("x")
		f := tc.followers(l)[0]
		sent := map[time.Time]bool{}
		for end := time.Now().Add(3 * time.Second); time.Now().Before(end); wait.For(t.Context(), 2*time.Millisecond) {
			at, _ := l.c.LastContact(f.id)
			sent[at] = true
		}
		if len(sent) > 40 { // up to 10 heartbeats and 2 empty messages a second
			t.Errorf("%d messages in 3 s", len(sent))
		}
	})
}

// No further write makes raft retry the entry that the follower has missed.
func TestReturningFollowerGetsEntriesAtOnce(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, production)
		l := tc.put("first")
		f := tc.followers(l)[0]
		for range 5 {
			tc.sameEverywhere()
			tc.stop(f)
			tc.put("missed")
			f.fsm = newTestFSM() // raft replays the log into it
			tc.open(f)
			tc.until("the follower hears the leader", func() bool { return f.c.Leader() != "" })
			began := time.Now()
			tc.until("the follower has the entry", func() bool { return f.c.LastIndex() == l.c.LastIndex() })
			if took := time.Since(began); took > 5*retryPause {
				t.Errorf("the follower had the entry after %v", took)
			}
		}
	})
}

func TestProbeContactsEveryServerAtOnce(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		_, _, l, followers := led(t)
		for range 5 {
			wait.For(t.Context(), 20*time.Millisecond)
			began := time.Now()
			l.c.Probe()
			wait.For(t.Context(), time.Millisecond)
			for _, f := range followers {
				if sent, _ := l.c.LastContact(f.id); sent.Before(began) {
					t.Errorf("the last contact with %s was %v before the probe", f.id, began.Sub(sent))
				}
			}
		}
	})
}
