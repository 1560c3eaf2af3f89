package consensus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// TestTransferUnderLoadLosesNothing transfers leadership repeatedly while clients write to the current leader.
// Every acknowledged write must be present, and no rejected one.
func TestTransferUnderLoadLosesNothing(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, nil)
		tc.leader()
		ctx, stop := context.WithCancel(context.Background())
		var mu sync.Mutex
		acked, refused := map[string]bool{}, map[string]bool{}
		var wg sync.WaitGroup
		for client := range 8 {
			wg.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					cmd := fmt.Sprintf("%d/%d", client, i)
					op, cancel := context.WithTimeout(context.Background(), testPatience)
					_, _, err := tc.nodes[i%3].c.Propose(op, []byte(cmd))
					cancel()
					mu.Lock()
					switch {
					case err == nil:
						acked[cmd] = true
					case kv.AsError(err).Outcome == kv.OutcomeNotApplied:
						refused[cmd] = true
					}
					mu.Unlock()
					if err != nil {
						wait.For(ctx, time.Millisecond)
					}
				}
			})
		}
		moved := 0
		for i := range 6 {
			tc.until("some writes in between", func() bool {
				mu.Lock()
				defer mu.Unlock()
				return len(acked) >= 100*(i+1)
			})
			from := tc.leader()
			to := tc.followers(from)[i%2]
			target := to.id
			if i == 5 {
				target = "" // the voter with the most complete log
			}
			err := from.c.Transfer(tc.ctx(testPatience), target)
			if err != nil {
				t.Logf("transfer to %q: %v", target, err)
				continue
			}
			if from.c.IsLeader() && target != "" {
				t.Errorf("%s still leads after the transfer to %s", from.id, to.id)
			}
			moved++
		}
		stop()
		wg.Wait()
		t.Logf("%d transfers, %d writes acknowledged, %d refused", moved, len(acked), len(refused))
		if moved < 3 {
			t.Error("too few transfers or writes for a meaningful test")
		}
		tc.checkOutcomes(acked, refused)
	})
}

func TestTransferRejections(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, nil)
		l := tc.leader()
		tc.start("reader")
		if err := l.c.AddNonvoter(tc.ctx(testPatience), "reader", "reader:7000"); err != nil {
			t.Fatal(err)
		}
		for _, tt := range []struct {
			by   *testNode
			to   string
			want error
		}{
			{l, "reader", kv.ErrConflict},
			{l, "nobody", kv.ErrNotFound},
			{tc.followers(l)[0], "", kv.ErrNoLeader},
			{l, l.id, nil},
		} {
			if err := tt.by.c.Transfer(tc.ctx(testPatience), tt.to); !errors.Is(err, tt.want) {
				t.Errorf("transfer by %s to %q: %v", tt.by.id, tt.to, err)
			}
		}
		l.c.transferMu.Lock()
		if err := l.c.Transfer(tc.ctx(testPatience), ""); !errors.Is(err, kv.ErrConflict) {
			t.Errorf("a second transfer at a time: %v", err)
		}
		l.c.transferMu.Unlock()
	})
}

// TestTransferPassesOverSilentServers: a server that has just died may have the most complete log, but can't
// lead.
func TestTransferPassesOverSilentServers(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, nil)
		l := tc.leader()
		dead, live := tc.followers(l)[0], tc.followers(l)[1]
		tc.until("both followers have the whole log", func() bool {
			last, _ := l.c.Match(l.id)
			a, _ := l.c.Match(dead.id)
			b, _ := l.c.Match(live.id)
			return a == last && b == last
		})
		tc.stop(dead)
		tc.until("the leader has not heard of it lately", func() bool {
			at, ok := l.c.LastContact(dead.id)
			return ok && time.Since(at) > l.c.cfg.HeartbeatTimeout
		})
		if err := l.c.Transfer(tc.ctx(testPatience), ""); err != nil {
			t.Fatal(err)
		}
		if next := tc.leader(); next != live {
			t.Errorf("%s leads, want %s", next.id, live.id)
		}
	})
}

// slowLogs is a log that, once slow is set, stores entries more slowly than a lone client writes them.
type slowLogs struct {
	raft.LogStore
	slow atomic.Bool
}

func (s *slowLogs) StoreLogs(logs []*raft.Log) error {
	if s.slow.Load() {
		<-time.After(time.Duration(len(logs)) * 2 * time.Millisecond)
	}
	return s.LogStore.StoreLogs(logs)
}

// TestTransferToALaggingServer: writes go on while the next leader is still far behind. Two failed transfers to the
// same server would block raft.
func TestTransferToALaggingServer(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simulate(t, func(t *testing.T) {
		disks := map[string]*slowLogs{}
		tc := newCluster(t, 3, func(id string, cfg *Config) {
			disks[id] = &slowLogs{LogStore: cfg.Logs}
			cfg.Logs, cfg.OnFatal = disks[id], func(err error) { t.Errorf("the leader must restart: %v", err) }
		})
		l := tc.leader()
		f := tc.followers(l)[0]
		tc.net.Isolate(f.id, tc.ids()...)
		for range 4000 {
			if _, _, err := l.c.Propose(tc.ctx(testPatience), []byte("x")); err != nil {
				t.Fatal(err)
			}
		}
		disks[f.id].slow.Store(true)
		defer disks[f.id].slow.Store(false)
		tc.net.Heal()
		tc.until("f begins to catch up", func() bool {
			match, _ := l.c.Match(f.id)
			return match > 200
		})
		for range 2 {
			transferred := make(chan error, 1)
			go func() { transferred <- l.c.Transfer(tc.ctx(testPatience), f.id) }()
			for len(transferred) == 0 {
				if _, _, err := l.c.Propose(tc.ctx(testPatience), []byte("y")); err != nil {
					t.Fatalf("a write while the server catches up: %v", err)
				}
			}
			if err := <-transferred; !errors.Is(err, kv.ErrConflict) || !strings.Contains(err.Error(), "has caught up") {
				t.Errorf("transfer: %v", err)
			}
		}
	})
}

// TestTransferByANewLeader: the next leader is far away, and has not responded to the new leader yet.
func TestTransferByANewLeader(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, _, leader, followers := led(t)
		near, far := followers[0], followers[1]
		for _, n := range []*testNode{leader, near} {
			tc.net.SetDelay(n.id, far.id, 20*time.Millisecond, 0)
		}
		for _, to := range []*testNode{near, far} {
			if err := tc.leader().c.Transfer(tc.ctx(testPatience), to.id); err != nil {
				t.Errorf("transfer to %s: %v", to.id, err)
			}
		}
	})
}

// TestStuckTransferIsFatal: after some interrupted transfers raft rejects every proposal forever
// (hashicorp/raft #696). Only a restart of the process helps.
func TestStuckTransferIsFatal(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		var fatal atomic.Int32
		tc := newCluster(t, 1, func(_ string, cfg *Config) {
			cfg.ElectionTimeout = testHeartbeat
			cfg.OnFatal = func(error) { fatal.Add(1) }
		})
		l := tc.leader()
		l.c.noteTransferState(raft.ErrLeadershipTransferInProgress)
		l.c.noteTransferState(nil) // the transfer has ended
		l.c.noteTransferState(raft.ErrLeadershipTransferInProgress)
		if fatal.Load() != 0 {
			t.Fatal("the first rejected proposal was fatal")
		}
		tc.until("fatal", func() bool {
			l.c.noteTransferState(raft.ErrLeadershipTransferInProgress)
			return fatal.Load() > 0
		})
		l.c.noteTransferState(raft.ErrLeadershipTransferInProgress)
		if n := fatal.Load(); n != 1 {
			t.Errorf("OnFatal was called %d times", n)
		}
	})
}

// TestLeadershipEvents: the calls of OnLeadership alternate, and true comes with a ready term. LeaderChanged
// fires on each node.
func TestLeadershipEvents(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		var mu sync.Mutex
		events := map[string][]bool{}
		tc := newCluster(t, 3, func(id string, cfg *Config) {
			cfg.OnLeadership = func(leader bool, term uint64) {
				mu.Lock()
				defer mu.Unlock()
				if n := len(events[id]); n > 0 && events[id][n-1] == leader || n == 0 && !leader {
					t.Errorf("%s: leader=%v out of order after %v", id, leader, events[id])
				}
				if term == 0 {
					t.Error("term 0")
				}
				events[id] = append(events[id], leader)
			}
		})
		l := tc.leader()
		var wg sync.WaitGroup
		for _, n := range tc.nodes {
			tc.until("everybody knows the leader", func() bool { return n.c.Leader() == l.id })
			changed := n.c.LeaderChanged()
			wg.Go(func() {
				select {
				case <-changed:
				case <-time.After(testPatience):
					t.Errorf("%s saw no change", n.id)
				}
			})
		}
		if err := l.c.Transfer(tc.ctx(testPatience), ""); err != nil {
			t.Fatal(err)
		}
		wg.Wait()
		next := tc.leader(l)
		tc.until("both told", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return slices.Equal(events[l.id], []bool{true, false}) && slices.Equal(events[next.id], []bool{true})
		})
	})
}

// FoundingCommands may be incomplete if their context ends, so they must not reach the log.
func TestInterruptedFoundingProposesNothing(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		interrupted, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		tc := newCluster(t, 1, func(_ string, cfg *Config) {
			cfg.FoundingCommands = func(ctx context.Context) [][]byte {
				if ctx != interrupted {
					return nil
				}
				interrupt()
				return [][]byte{[]byte("incomplete")}
			}
		})
		n := tc.leader()
		if err := n.c.proposeLeaderCommand(interrupted, n.c.raft.CurrentTerm()); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want the error of the context", err)
		}
		tc.put("later")
		if got := n.fsm.applied(); slices.Contains(got, "incomplete") {
			t.Errorf("applied %q", got)
		}
	})
}

// TestReadinessWaitsForLeaderCommand: a new leader accepts no command and no read of a client before it has
// applied a command of its term.
func TestReadinessWaitsForLeaderCommand(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		var allow atomic.Bool
		var asked atomic.Int32
		tc := newCluster(t, 1, func(_ string, cfg *Config) {
			cfg.LeaderCommand = func(context.Context, uint64) ([]byte, error) {
				asked.Add(1)
				if !allow.Load() {
					return nil, errors.New("not yet")
				}
				return []byte("lead"), nil
			}
		})
		n := tc.nodes[0]
		tc.until("the leader command is retried", func() bool { return asked.Load() >= 2 })
		if !n.c.IsLeader() {
			t.Fatal("does not lead")
		}
		if _, ok := n.c.Ready(); ok {
			t.Error("ready without its command")
		}
		short, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer cancel()
		if _, _, err := n.c.Propose(short, []byte("early")); kv.AsError(err).Outcome != kv.OutcomeNotApplied {
			t.Errorf("propose before the term is ready: %v", err)
		}
		if _, err := n.c.ReadIndex(short); !errors.Is(err, kv.ErrNoLeader) {
			t.Errorf("read before the term is ready: %v", err)
		}
		waiting := make(chan error, 1)
		go func() {
			_, _, err := n.c.Propose(tc.ctx(testPatience), []byte("patient"))
			waiting <- err
		}()
		allow.Store(true)
		if err := <-waiting; err != nil {
			t.Errorf("a write that waits for readiness: %v", err)
		}
		if got := n.fsm.applied(); !slices.Equal(got, []string{"lead", "patient"}) {
			t.Errorf("applied %q", got)
		}
	})
}

// TestNextLeaderAfterShutdown: when a leader shuts down, another one leads within much less than an election timeout.
// Later calls on the old one fail at once.
func TestNextLeaderAfterShutdown(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simulate(t, func(t *testing.T) {
		const heartbeat = 3 * time.Second
		tc := newCluster(t, 3, func(_ string, cfg *Config) {
			cfg.HeartbeatTimeout, cfg.LeaseTimeout = heartbeat, heartbeat/2
		})
		l := tc.leader()
		// A leader is ready with one follower. The other one can only miss a leader that it has heard from.
		tc.until("all servers follow the leader", func() bool {
			return !slices.ContainsFunc(tc.nodes, func(n *testNode) bool { return n.c.Leader() != l.id || n.c.CommitIndex() < l.c.CommitIndex() })
		})
		start := time.Now()
		tc.stop(l)
		tc.stop(l) // a second stop must return the same result
		next := tc.leader(l)
		// If they did not notice the closed connections, the others would first wait for their heartbeat timeout.
		if took := time.Since(start); took > heartbeat {
			t.Errorf("the next leader was ready after %v", took)
		}
		if _, _, err := next.c.Propose(tc.ctx(testPatience), []byte("x")); err != nil {
			t.Error(err)
		}
		if _, _, err := l.c.Propose(context.Background(), []byte("x")); kv.AsError(err).Outcome != kv.OutcomeNotApplied {
			t.Errorf("propose after shutdown: %v", err)
		}
		if _, err := l.c.ReadIndex(context.Background()); !errors.Is(err, kv.ErrNoLeader) {
			t.Errorf("read after shutdown: %v", err)
		}
		if _, err := l.c.Snapshot(context.Background()); err == nil {
			t.Error("snapshot after shutdown")
		}
	})
}

func TestMembership(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, nil)
		l := tc.leader()
		tc.put("x")
		ctx := tc.ctx(testPatience)
		fourth := tc.start("n3")
		if fourth.c.HasState() || !l.c.HasState() {
			t.Error("HasState is wrong")
		}
		if err := l.c.AddNonvoter(ctx, "n3", tc.nodes[0].id+":7000"); !errors.Is(err, kv.ErrConflict) {
			t.Errorf("an address twice: %v", err)
		}
		for _, missing := range []error{l.c.Remove(ctx, "nobody"), l.c.Demote(ctx, "nobody")} {
			if !errors.Is(missing, kv.ErrNotFound) {
				t.Errorf("%v", missing)
			}
		}
		f := tc.followers(l)[0]
		if err := f.c.AddNonvoter(ctx, "n3", "n3:7000"); !errors.Is(err, kv.ErrNoLeader) {
			t.Errorf("a change by a follower: %v", err)
		}
		if err := l.c.AddNonvoter(ctx, "n3", "n3:7000"); err != nil {
			t.Fatal(err)
		}
		if got := l.c.Configuration(); len(got) != 4 || got[3] != (roster.Server{ID: "n3", Addr: "n3:7000"}) {
			t.Errorf("%+v", got)
		}
		tc.until("n3 caught up", func() bool {
			m, ok := l.c.Match("n3")
			return ok && m >= l.c.LastIndex()
		})
		if at, ok := l.c.LastContact("n3"); !ok || time.Since(at) > testPatience {
			t.Errorf("last contact %v, %v", at, ok)
		}
		for _, step := range []error{
			l.c.AddVoter(ctx, "n3", "n3:7000"), l.c.Demote(ctx, "n3"), l.c.AddVoter(ctx, "n3", "n3:7000"), l.c.Remove(ctx, f.id),
		} {
			if step != nil {
				t.Fatal(step)
			}
		}
		if err := l.c.Bootstrap([]roster.Server{{ID: l.id, Addr: "x", Voter: true}}); !errors.Is(err, kv.ErrConflict) {
			t.Errorf("a second bootstrap: %v", err)
		}
		// Without a quorum a change can't be committed: its fate is unknown.
		for _, o := range tc.nodes {
			if o != l {
				tc.net.Isolate(o.id, tc.ids()...)
			}
		}
		short, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer cancel()
		if err := l.c.Remove(short, "n3"); kv.AsError(err).Outcome != kv.OutcomeUnknown {
			t.Errorf("a change without a quorum: %v", err)
		}
		tc.net.Heal()
		tc.put("y")
	})
}

// TestRemovedLeaderStepsDown: a leader that removes itself steps down, and another server leads.
func TestRemovedLeaderStepsDown(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, nil)
		l := tc.leader()
		if err := l.c.Remove(tc.ctx(testPatience), l.id); err != nil {
			t.Fatal(err)
		}
		next := tc.leader(l)
		if len(next.c.Configuration()) != 2 {
			t.Errorf("%+v", next.c.Configuration())
		}
		tc.until("the removed one knows", func() bool { return !l.c.IsLeader() })
	})
}

// TestRestartAndNewAddress: the others find a server that restarts at another address through Resolve, and it
// catches up.
func TestRestartAndNewAddress(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		var mu sync.Mutex
		moved := map[string]string{}
		tc := newCluster(t, 3, func(id string, cfg *Config) {
			cfg.Resolve = func(id string) (string, bool) {
				mu.Lock()
				defer mu.Unlock()
				addr, ok := moved[id]
				return addr, ok
			}
		})
		l := tc.leader()
		f := tc.followers(l)[0]
		tc.stop(f)
		tc.put("while it was away")
		f.fsm = newTestFSM()
		tc.openAt(f, "elsewhere:7001")
		mu.Lock()
		moved[f.id] = "elsewhere:7001"
		mu.Unlock()
		tc.sameEverywhere()
	})
}

// TestFirstVoteAfterRestart: a pooled connection that broke because the other server restarted must not cost a
// vote.
func TestFirstVoteAfterRestart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, func(_ string, cfg *Config) { cfg.RPCTimeout = testPatience })
		l := tc.leader()
		a, b := tc.followers(l)[0], tc.followers(l)[1]
		ask := func() error {
			var resp raft.RequestPreVoteResponse
			req := &raft.RequestPreVoteRequest{RPCHeader: headerOf(a.id), Term: 1, LastLogTerm: l.c.Term(), LastLogIndex: l.c.LastIndex()}
			return a.c.trans.RequestPreVote(raft.ServerID(b.id), raft.ServerAddress(b.id+":7000"), req, &resp)
		}
		var wg sync.WaitGroup
		for range maxPool {
			wg.Go(func() {
				if err := ask(); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if n := tc.net.Connections(a.id, b.id); n == 0 {
			t.Fatal("no connections in the pool")
		}
		tc.stop(b)
		b.fsm = newTestFSM()
		tc.open(b)
		if err := ask(); err != nil {
			t.Errorf("the first message after the restart: %v", err)
		}
		tc.sameEverywhere()
	})
}

// TestHalfBootstrapIsHealed: a server starts after a crash between the two writes of its bootstrap.
func TestHalfBootstrapIsHealed(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newEmptyCluster(t, nil)
		store := raft.NewInmemStore()
		if err := store.SetUint64([]byte("CurrentTerm"), 1); err != nil {
			t.Fatal(err)
		}
		n := &testNode{id: "n0", fsm: newTestFSM(), inmem: store, logs: store, snaps: raft.NewInmemSnapshotStore()}
		tc.nodes = append(tc.nodes, n)
		tc.open(n)
		if n.c.HasState() {
			t.Error("half a bootstrap counts as state")
		}
		if err := n.c.Bootstrap([]roster.Server{{ID: "n0", Addr: "n0:7000", Voter: true}}); err != nil {
			t.Fatal(err)
		}
		tc.put("x")
	})
}

// TestForeignClusterCantDisturb: a server of another cluster uses this cluster's addresses by mistake.
func TestForeignClusterCantDisturb(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		// So patient that only a outsider could move its term.
		tc := newCluster(t, 3, func(_ string, cfg *Config) {
			cfg.HeartbeatTimeout, cfg.LeaseTimeout = 4*testHeartbeat, 4*testHeartbeat
		})
		l := tc.leader()
		term := l.c.Term()
		other := newEmptyCluster(t, nil)
		other.net, other.clusterID = tc.net, "cluster-b"
		x := other.start("x")
		servers := []roster.Server{{ID: "x", Addr: "x:7000", Voter: true}}
		for _, n := range tc.nodes {
			servers = append(servers, roster.Server{ID: "y" + n.id, Addr: n.id + ":7000", Voter: true})
		}
		if err := x.c.Bootstrap(servers); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		tc.until("several elections of the outsider", func() bool { return time.Since(start) > 4*testHeartbeat })
		if x.c.IsLeader() {
			t.Error("a server won an election with the votes of another cluster")
		}
		if now := tc.leader().c.Term(); now != term {
			t.Errorf("a server of another cluster raised the term from %d to %d", term, now)
		}
	})
}

// TestPauseDuringATransferIsNotFatal: the process is paused between two proposals that one transfer rejects.
func TestPauseDuringATransferIsNotFatal(t *testing.T) {
	t.Parallel()
	c := &Consensus{log: slog.New(slog.DiscardHandler), cfg: Config{
		ElectionTimeout: 10 * time.Millisecond, OnFatal: func(err error) { t.Error(err) },
	}}
	c.noteTransferState(raft.ErrLeadershipTransferInProgress)
	<-time.After(5 * c.cfg.ElectionTimeout)
	c.noteTransferState(raft.ErrLeadershipTransferInProgress)
}
