package consensus

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/property"
)

// TestReadersShareRounds: many concurrent reads need few rounds, and none is stale.
func TestReadersShareRounds(t *testing.T) {
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, nil)
		l := tc.leader()
		for _, f := range tc.followers(l) { // slow enough that readers wait for each other
			tc.net.SetDelay(l.id, f.id, 5*time.Millisecond, 0)
		}
		_, timing, err := l.c.Propose(tc.ctx(testPatience), []byte("x"))
		if err != nil {
			t.Fatal(err)
		}
		const readers, each = 50, 5
		before := counterValue(t, l.c.metrics.readRounds.WithLabelValues("confirmed"))
		var wg sync.WaitGroup
		for range readers {
			wg.Go(func() {
				for range each {
					index, err := l.c.ReadIndex(tc.ctx(testPatience))
					if err != nil || index < timing.Index {
						t.Errorf("read index %d, %v; a write at %d was acknowledged before", index, err, timing.Index)
					}
				}
			})
		}
		wg.Wait()
		rounds := counterValue(t, l.c.metrics.readRounds.WithLabelValues("confirmed")) - before
		t.Logf("%d reads in %v rounds", readers*each, rounds)
		if rounds < each || rounds > readers*each/5 {
			t.Errorf("%d reads took %v rounds", readers*each, rounds)
		}
	})
}

// TestNonvoterIsNotCounted isolates a leader together with a nonvoter. The two are not a quorum.
func TestNonvoterIsNotCounted(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		// The timeouts are long, so that the leader does not step down.
		slow := func(_ string, cfg *Config) {
			cfg.HeartbeatTimeout, cfg.LeaseTimeout = 1500*time.Millisecond, 1500*time.Millisecond
		}
		tc := newCluster(t, 3, slow)
		l := tc.leader()
		voters := tc.followers(l)
		tc.start("nonvoter")
		if err := l.c.AddNonvoter(tc.ctx(testPatience), "nonvoter", "nonvoter:7000"); err != nil {
			t.Fatal(err)
		}
		tc.until("the nonvoter follows", func() bool {
			match, ok := l.c.Match("nonvoter")
			return ok && match >= l.c.CommitIndex()
		})
		for _, v := range voters {
			tc.net.Isolate(v.id, l.id, "nonvoter")
		}
		// Responses that the voters sent before the partition may still arrive.
		index, err := l.c.ReadIndex(tc.ctx(400 * time.Millisecond))
		if err == nil {
			t.Fatalf("a leader with nobody but a nonvoter confirmed a read at %d", index)
		}
		if _, ok := l.c.Ready(); !ok {
			t.Fatal("the leader stepped down too early, so nothing was tested")
		}
		if e := kv.AsError(err); e.Code != kv.CodeTimeout {
			t.Errorf("%v, want %s", err, kv.CodeTimeout)
		}
		if contact, ok := l.c.LastContact("nonvoter"); !ok || time.Since(contact) > time.Second {
			t.Fatalf("the nonvoter does not respond (%v), so nothing was tested", contact)
		}
		// The nonvoter does not confirm reads at the level kv.Leader either, once the voters' responses are old.
		tc.until("the voters' responses are old", func() bool {
			return !l.c.confirmed(l.c.Term(), time.Now().Add(-maxLeaderReadAge)) || !l.c.IsLeader()
		})
		tc.net.Heal()
		tc.until("a read after healing", func() bool {
			_, err := tc.leader().c.ReadIndex(tc.ctx(time.Second))
			return err == nil
		})
	})
}

// TestNoStaleReadAfterPause isolates a leader, as if its process were paused. The others elect a new leader,
// which acknowledges a write. The old leader still considers itself the leader and gets a read. It must not
// return an index before that write.
func TestNoStaleReadAfterPause(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, old := stubbornLeader(t, 3)
		// At first only the followers' responses are delayed. The followers respond to this leader's messages with
		// success, and the responses arrive after the pause.
		followers := tc.followers(old)
		term := old.c.Term()
		known := make(map[string]time.Time) // by follower: when the newest message that it responded was sent
		for _, f := range followers {
			tc.net.Block(f.id, old.id)
		}
		cut := time.Now()
		old.c.raft.VerifyLeader() // sends heartbeats
		tc.until("responses are in flight", func() bool { return time.Since(cut) > 40*time.Millisecond })
		for _, f := range followers {
			ack, _ := old.c.acks.get(f.id, term)
			known[f.id] = ack.sent
		}
		tc.net.Isolate(old.id, tc.ids()...)
		type response struct {
			index uint64
			err   error
		}
		asked := make(chan response, 1)
		next := tc.leader(old)
		_, timing, err := next.c.Propose(tc.ctx(testPatience), []byte("newer"))
		if err != nil {
			t.Fatal(err)
		}
		if _, ok := old.c.Ready(); !ok {
			t.Fatal("the old leader has stepped down already, so nothing was tested")
		}
		go func() { // starts after the new write was acknowledged, while the old leader is isolated
			index, err := old.c.ReadIndex(tc.ctx(testPatience))
			asked <- response{index, err}
		}()
		select {
		case a := <-asked:
			if a.err == nil && a.index < timing.Index {
				t.Fatalf("stale read: index %d, but %d was acknowledged before", a.index, timing.Index)
			}
			t.Fatalf("an isolated leader responded %d, %v", a.index, a.err)
		case <-time.After(4 * testHeartbeat): // the read must wait, because no quorum can confirm it
		}
		tc.net.Heal() // the delayed messages arrive now
		a := <-asked
		if a.err == nil && a.index < timing.Index {
			t.Fatalf("stale read: index %d, but %d was acknowledged before", a.index, timing.Index)
		}
		if !errors.Is(a.err, kv.ErrNoLeader) {
			t.Errorf("the deposed leader responded %d, %v", a.index, a.err)
		}
		// Or the test shows less than it should.
		tc.until("a response from before the pause comes after it", func() bool {
			return slices.ContainsFunc(followers, func(f *testNode) bool {
				ack, ok := old.c.acks.get(f.id, term)
				// A response with the newer term comes after it, and replaces it in the table.
				return ack.term > term || ok && ack.sent.After(known[f.id])
			})
		})
		tc.sameEverywhere()
	})
}

// TestReadsSeeAcknowledgedWrites reads and writes while the leader changes. Each read index must be at least
// the index of the newest write that was acknowledged before the read began.
func TestReadsSeeAcknowledgedWrites(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, nil)
		tc.leader()
		ctx, stop := context.WithTimeout(context.Background(), 3*time.Second)
		defer stop()
		var mu sync.Mutex
		var acked uint64
		var reads, writes, asked int
		type write struct {
			index uint64 // the newest at that time
			at    time.Time
		}
		var history []write
		var wg sync.WaitGroup
		for w := range 8 {
			wg.Go(func() {
				for ctx.Err() == nil {
					n := tc.nodes[w%3]
					op, cancel := context.WithTimeout(ctx, time.Second)
					if w < 4 {
						if _, timing, err := n.c.Propose(op, []byte("w")); err == nil {
							mu.Lock()
							acked, writes = max(acked, timing.Index), writes+1
							history = append(history, write{acked, time.Now()})
							mu.Unlock()
						}
					} else {
						mu.Lock()
						floor := acked
						read := n.c.ReadIndex
						if w == 6 { // a follower asks some node, which may be a deposed leader
							from, to := tc.nodes[reads%3], tc.nodes[asked%3]
							asked++
							read = func(ctx context.Context) (uint64, error) {
								return to.c.ReadIndexFor(ctx, Witness{from.id, from.c.Term()})
							}
						}
						if w == 7 {
							read = n.c.RecentIndex
							old := time.Now().Add(-maxLeaderReadAge)
							i, _ := slices.BinarySearchFunc(history, old, func(w write, t time.Time) int { return w.at.Compare(t) })
							floor = 0
							if i > 0 {
								floor = history[i-1].index
							}
						}
						mu.Unlock()
						if index, err := read(op); err == nil {
							if index < floor {
								t.Errorf("stale: read index %d on %s, %d was acknowledged before", index, n.id, floor)
							}
							mu.Lock()
							reads++
							mu.Unlock()
						}
					}
					cancel()
					wait.For(ctx, time.Millisecond)
				}
			})
		}
		for ctx.Err() == nil { // changes the leader
			victim := tc.nodes[tc.rng.IntN(3)].id
			switch tc.rng.IntN(3) {
			case 0:
				tc.net.Isolate(victim, tc.ids()...)
			case 1:
				for _, o := range tc.ids() {
					if o != victim {
						tc.net.Block(victim, o)
					}
				}
			case 2:
				_ = tc.nodes[tc.rng.IntN(3)].c.Transfer(ctx, victim)
			}
			wait.For(ctx, 2*testHeartbeat)
			tc.net.Heal()
			wait.For(ctx, 2*testHeartbeat)
		}
		wg.Wait()
		t.Logf("%d reads, %d writes", reads, writes)
		if reads < 50 || writes < 50 {
			t.Errorf("only %d reads and %d writes succeeded, too few for a meaningful test", reads, writes)
		}
		tc.net.Heal()
		tc.sameEverywhere()
	})
}

// TestRecentReadsNeedNoRound: RecentIndex sends no messages if a quorum has just confirmed the leader.
func TestRecentReadsNeedNoRound(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, nil)
		l := tc.leader()
		_, timing, err := l.c.Propose(tc.ctx(testPatience), []byte("x"))
		if err != nil {
			t.Fatal(err)
		}
		rounds := func() float64 { return counterValue(t, l.c.metrics.readRounds.WithLabelValues("confirmed")) }
		tc.until("a read without a round", func() bool {
			before := rounds()
			index, err := l.c.RecentIndex(tc.ctx(testPatience))
			if err != nil || index < timing.Index {
				t.Fatalf("index %d, %v; %d was acknowledged before", index, err, timing.Index)
			}
			return rounds() == before
		})
	})
}

// TestQuorumConfirms compares isQuorum and confirms with their definition: a quorum of voters has responded in the term
// to messages that were sent at a given time or later.
func TestQuorumConfirms(t *testing.T) {
	property.Check(t, func(rt *rapid.T) {
		voters := rapid.IntRange(1, 7).Draw(rt, "voters")
		acks := newAckTable()
		t0 := time.Now()
		var conf raft.Configuration
		var ages []time.Duration
		for i := range voters + 2 {
			id := raft.ServerID(string(rune('a' + i)))
			suffrage := raft.Voter
			if i >= voters {
				suffrage = raft.Nonvoter
			}
			conf.Servers = append(conf.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id), Suffrage: suffrage})
			age := time.Duration(rapid.IntRange(-5, 5).Draw(rt, "age")) * time.Hour
			term := uint64(rapid.IntRange(6, 7).Draw(rt, "term"))
			acks.record(string(id), ack{term: term, sent: t0.Add(age)})
			if term == 7 && suffrage == raft.Voter {
				ages = append(ages, age)
			}
		}
		c := &Consensus{cfg: Config{ServerID: "nobody"}, acks: acks}
		for _, at := range []time.Duration{-6 * time.Hour, -5 * time.Hour, -time.Hour, 0, time.Hour, 5 * time.Hour, 6 * time.Hour} {
			count := 0
			for _, age := range ages {
				if age >= at {
					count++
				}
			}
			got := isQuorum(conf.Servers, func(id string) bool { return c.confirms(id, 7, t0.Add(at)) })
			if want := count > voters/2; got != want {
				rt.Fatalf("%d of %d voters responded at %v or later, isQuorum says %v", count, voters, at, got)
			}
		}
	})
}

// TestHeartbeatNamesTheMatchedEntry: a heartbeat carries a commit index only together with an entry that the follower
// has confirmed in this term.
func TestHeartbeatNamesTheMatchedEntry(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, nil)
		l := tc.leader()
		tc.put("x")
		term, commit := l.c.Term(), l.c.CommitIndex()
		for _, tt := range []struct {
			name      string
			known     ack
			heartbeat uint64 // its term
			prev      uint64
			commit    uint64
		}{
			{"nothing known", ack{}, term, 0, 0},
			{"only contact known", ack{term: term}, term, 0, 0},
			{"behind", ack{term: term, match: commit - 1, matchTerm: 7}, term, commit - 1, commit},
			{"ahead of what is committed", ack{term: term, match: commit + 5, matchTerm: 7}, term, commit + 5, commit},
			{"known from an older term", ack{term: term - 1, match: commit}, term, 0, 0},
			{"heartbeat of an older term", ack{term: term - 1, match: commit}, term - 1, 0, 0},
			{"of a later term", ack{term: term + 1, match: commit}, term + 1, 0, 0},
		} {
			l.c.acks.mu.Lock()
			l.c.acks.acks["elsewhere"] = tt.known
			l.c.acks.mu.Unlock()
			args := &raft.AppendEntriesRequest{Term: tt.heartbeat}
			got := l.c.trans.withCommitIndex("elsewhere", args)
			if got.PrevLogEntry != tt.prev || got.LeaderCommitIndex != tt.commit || got.Term != tt.heartbeat {
				t.Errorf("%s: previous entry %d, commit index %d", tt.name, got.PrevLogEntry, got.LeaderCommitIndex)
			}
			if !isHeartbeat(args) {
				t.Errorf("%s: raft's own message was changed", tt.name)
			}
		}
		f := tc.followers(l)[0]
		var resp raft.AppendEntriesResponse
		if err := f.c.trans.AppendEntries("n9", "n9:7000", &raft.AppendEntriesRequest{Term: term}, &resp); err != errOldTerm {
			t.Errorf("a server that does not lead sent as leader: %v", err)
		}
	})
}
