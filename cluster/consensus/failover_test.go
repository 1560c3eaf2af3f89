package consensus

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
)

// replaceIfGoneOnAll runs replaceIfGone on all servers at once and waits until it returns on all of them.
func replaceIfGoneOnAll(of tenure, nodes []*testNode) {
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() { n.c.replaceIfGone(of) })
	}
	wg.Wait()
}

func TestDeadLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, of, leader, _ := led(t)
		for range 3 {
			began := time.Now()
			_ = leader.port.Close() // the other servers see the same as when the process ends
			next := tc.leader(leader)
			t.Logf("%s replaced %s after %v", next.id, leader.id, time.Since(began))
			if got := next.c.Term(); got != of.term+1 {
				t.Errorf("term %d after %d: there was more than one election", got, of.term)
			}
			tc.stop(leader)
			leader.fsm = newTestFSM()
			tc.open(leader)
			tc.neverTimeOut()
			tc.sameEverywhere()
			leader, of = next, tenure{next.id, next.c.Term()}
		}
	})
}

func TestDeadLeaderOfFiveIsReplaced(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 5, production)
		for dead := []*testNode{}; len(dead) < 2; {
			leader := tc.leader(dead...)
			for _, n := range tc.followers(leader) {
				tc.until(n.id+" follows", func() bool { return slices.Contains(dead, n) || n.c.Leader() == leader.id })
			}
			began := time.Now()
			_ = leader.port.Close()
			dead = append(dead, leader)
			next := tc.leader(dead...)
			// The clock is simulated. raft alone waits a whole timeout from the last heartbeat.
			if took, limit := time.Since(began), next.c.cfg.HeartbeatTimeout/2; took > limit {
				t.Errorf("%s replaced %s after %v, want at most %v", next.id, leader.id, took, limit)
			}
		}
	})
}

// deafen makes the servers believe that nothing has come from the leader for long.
func deafen(nodes ...*testNode) {
	long := time.Now().Add(-24 * time.Hour)
	for _, n := range nodes {
		n.c.heard.Store(&long)
	}
}

func TestSilentLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, of, leader, followers := led(t)
		tc.net.Isolate(leader.id, followers[0].id, followers[1].id)
		// The leader's last messages must be handled before deafen.
		tc.until("the leader steps down", func() bool { return !leader.c.IsLeader() })
		deafen(followers...)
		replaceIfGoneOnAll(of, followers)
		if next := tc.leader(leader); next.c.Term() != of.term+1 {
			t.Errorf("%s leads in term %d, want %d", next.id, next.c.Term(), of.term+1)
		}
	})
}

// TestSilentLeaderIsReplacedBesideACandidate: raft on one follower has noticed the silence first. It is a candidate, but
// the other one refuses it, because that one still has a leader.
func TestSilentLeaderIsReplacedBesideACandidate(t *testing.T) {
	t.Parallel()
	for i := range 2 {
		t.Run(fmt.Sprint("follower ", i), func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T) {
				tc, of, leader, followers := led(t)
				candidate, other := followers[i], followers[1-i]
				tc.net.Isolate(leader.id, followers[0].id, followers[1].id)
				rc := candidate.c.raft.ReloadableConfig()
				rc.HeartbeatTimeout = 500 * time.Millisecond
				if err := candidate.c.raft.ReloadConfig(rc); err != nil {
					t.Fatal(err)
				}
				tc.until("a candidate", func() bool { return candidate.c.raft.State() == raft.Candidate })
				deafen(other)
				other.c.replaceIfGone(of)
				if next := tc.leader(leader); next != other || next.c.Term() != of.term+1 {
					t.Errorf("%s leads in term %d, want %s in %d", next.id, next.c.Term(), other.id, of.term+1)
				}
			})
		})
	}
}

// TestNewestLogLeads kills the leader after the follower with the lowest id has missed a write.
func TestNewestLogLeads(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, of, leader, followers := led(t)
		old, current := followers[0], followers[1]
		tc.net.Isolate(old.id, leader.id)
		tc.net.Drop(old.id, leader.id)
		tc.put("missed")
		_ = leader.port.Close()
		tc.net.Heal()
		if next := tc.leader(leader); next != current || next.c.Term() != of.term+1 {
			t.Errorf("%s leads in term %d, want %s in %d", next.id, next.c.Term(), current.id, of.term+1)
		}
	})
}

// TestLivingLeaderStays: followers don't replace a leader that a quorum can reach. They replace a silent leader
// only after raft's own timeout.
func TestLivingLeaderStays(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name  string
		lost  int // how many followers lose the leader
		fault func(tc *testCluster, leader *testNode, followers []*testNode)
	}{
		{"it and one follower reject each other", 1, func(tc *testCluster, l *testNode, f []*testNode) { tc.net.Reject(l.id, f[0].id) }},
		{"all its connections are reset", 0, func(tc *testCluster, l *testNode, f []*testNode) {
			tc.net.Drop(l.id, f[0].id)
			tc.net.Drop(l.id, f[1].id)
		}},
		{"one follower hears nothing from it", 0, func(_ *testCluster, _ *testNode, f []*testNode) { deafen(f[0]) }},
		{"a firewall drops its packets", 2, func(tc *testCluster, l *testNode, f []*testNode) {
			tc.net.Isolate(l.id, f[0].id, f[1].id)
			tc.net.Drop(l.id, f[0].id)
			tc.net.Drop(l.id, f[1].id)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T) {
				tc, of, leader, followers := led(t)
				tt.fault(tc, leader, followers)
				for _, f := range followers[:tt.lost] {
					tc.until(f.id+" has lost the leader", func() bool { return !f.c.stream.Connected(of.leader) || f.c.Term() != of.term })
				}
				replaceIfGoneOnAll(of, followers)
				for _, f := range followers {
					_ = f.c.raft.VerifyLeader().Error() // waits until raft has processed what came before
					if term, state := f.c.Term(), f.c.Role(); term != of.term || state != "follower" {
						t.Errorf("%s is a %s in term %d, want a follower in %d", f.id, state, term, of.term)
					}
				}
			})
		})
	}
}

func TestNonvoterNeverStands(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 1, production)
		leader := tc.put("first")
		nonvoter := tc.start("n1")
		if err := leader.c.AddNonvoter(tc.ctx(testPatience), "n1", "n1:7000"); err != nil {
			t.Fatal(err)
		}
		tc.sameEverywhere()
		of := tenure{leader.id, leader.c.Term()}
		_ = leader.port.Close()
		tc.until("the nonvoter sees it", func() bool { return !nonvoter.c.stream.Connected(of.leader) })
		nonvoter.c.replaceIfGone(of)
		if got := nonvoter.c.Term(); got != of.term {
			t.Errorf("the nonvoter raised the term from %d to %d", of.term, got)
		}
	})
}

// TestLateCandidateDeposesNobody: a server is about to stand for election, but must first respond to another
// server's vote request. After it has voted it must not stand.
func TestLateCandidateDeposesNobody(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, of, leader, followers := led(t)
		late, next := followers[0], followers[1]
		tc.net.Isolate(late.id, leader.id)
		tc.net.Drop(late.id, leader.id)
		tc.put("makes the other one's log newer")
		release := park(late)
		_ = leader.port.Close()
		tc.net.Heal()
		tc.until("the other one asks for the vote", func() bool {
			waiting := !late.c.trans.inbox.gate.TryAcquire(wholeGate)
			if !waiting {
				late.c.trans.inbox.gate.Release(wholeGate)
			}
			return waiting
		})
		stood := make(chan struct{})
		go func() {
			late.c.trans.stand(of)
			close(stood)
		}()
		select {
		case <-stood:
			t.Error("a server stood for election while raft was busy")
		case <-time.After(50 * time.Millisecond):
		}
		release()
		<-stood
		tc.until("the other one leads", func() bool { _, ready := next.c.Ready(); return ready })
		tc.until("the late one follows", func() bool { return late.c.Leader() == next.id })
		if got := next.c.Term(); got != of.term+1 {
			t.Errorf("term %d after %d: the new leader was deposed", got, of.term)
		}
	})
}

// TestRejectedLeaderServesNoStaleReads: both followers reject the connections of a live leader and replace it
// within its lease. The old leader's linearizable reads show every acknowledged write or fail. Its reads with
// consistency=leader are at most a second old.
func TestRejectedLeaderServesNoStaleReads(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, production)
		old := tc.put("first")
		var acked commits
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		var readers sync.WaitGroup
		var linearizable, recent, behind atomic.Int64
		readers.Go(func() {
			for wait.For(ctx, time.Millisecond) {
				least := acked.before(time.Now())
				if index, err := old.c.ReadIndex(ctx); err == nil {
					linearizable.Add(1)
					if index < least {
						t.Errorf("a linearizable read at index %d misses %d", index, least)
					}
				}
			}
		})
		readers.Go(func() {
			for wait.For(ctx, time.Millisecond) {
				began := time.Now()
				if index, err := old.c.RecentIndex(ctx); err == nil {
					recent.Add(1)
					if index < acked.before(began) {
						behind.Add(1)
					}
					if least := acked.before(began.Add(-maxLeaderReadAge)); index < least {
						t.Errorf("a leader read at index %d misses %d, which is older than a second", index, least)
					}
				}
			}
		})
		tc.until("reads", func() bool { return linearizable.Load() > 10 && recent.Load() > 10 })
		for _, f := range tc.followers(old) {
			tc.net.Reject(old.id, f.id)
		}
		next := tc.leader(old)
		both := time.Now()
		for old.c.IsLeader() {
			if _, _, err := next.c.Propose(tc.ctx(testPatience), []byte("w")); err != nil {
				t.Fatal(err)
			}
			acked.add(next.c.CommitIndex())
		}
		t.Logf("both led for %v", time.Since(both))
		cancel()
		readers.Wait()
		t.Logf("%d linearizable reads, %d leader reads, %d of them behind", linearizable.Load(), recent.Load(), behind.Load())
	})
}

// commits records the log index and the time of each acknowledged write.
type commits struct {
	mu      sync.Mutex
	at      []time.Time
	indexes []uint64
}

func (a *commits) add(index uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at, a.indexes = append(a.at, time.Now()), append(a.indexes, index)
}

// before returns the newest index that was acknowledged before t.
func (a *commits) before(t time.Time) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	i, _ := slices.BinarySearchFunc(a.at, t, time.Time.Compare)
	if i == 0 {
		return 0
	}
	return a.indexes[i-1]
}

func TestHastenStartsAnElectionAndRestoresTheTimeouts(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		// No election begins by itself.
		tc := newCluster(t, 3, func(_ string, cfg *Config) { cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Hour, time.Hour })
		c := tc.nodes[0].c
		usual := c.raft.ReloadableConfig()
		done := make(chan struct{})
		go func() {
			defer close(done)
			c.Hasten()
		}()
		tc.until("a leader is known", func() bool { return c.Leader() != "" })
		<-done
		if now := c.raft.ReloadableConfig(); now != usual {
			t.Errorf("the configuration is %+v, want %+v", now, usual)
		}
	})
}
