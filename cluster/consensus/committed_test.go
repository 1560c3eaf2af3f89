package consensus

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// saveDisk copies the log and the term of a server that has no snapshot. revert gives them back to the stopped server.
func (tc *testCluster) saveDisk(n *testNode) (revert func()) {
	saved := raft.NewInmemStore()
	for i := uint64(1); i <= n.c.LastIndex(); i++ {
		var l raft.Log
		if err := errors.Join(n.logs.GetLog(i, &l), saved.StoreLog(&l), saved.SetUint64([]byte("CurrentTerm"), n.c.Term())); err != nil {
			tc.t.Fatal(err)
		}
	}
	return func() { n.inmem, n.logs, n.fsm = saved, saved, newTestFSM() }
}

// accident is a cluster in which only witness has the last acknowledged writes. The disk of reverted has gone back to a
// time before them, and lagging was down. Both are stopped.
type accident struct {
	*testCluster
	witness, reverted, lagging *testNode
	failure                    atomic.Pointer[error] // of any server
}

const lastAcknowledged = "acknowledged 9"

// newAccident returns an accident. With newTerm, the lost writes have a term that the two stopped servers have never seen.
func newAccident(t *testing.T, newTerm bool) *accident {
	a := &accident{}
	a.testCluster = newCluster(t, 3, func(id string, cfg *Config) {
		production(id, cfg)
		cfg.TrailingLogs, cfg.OnFatal = 1, func(err error) { a.failure.Store(&err) }
	})
	a.sameEverywhere()
	a.reverted = a.leader()
	followers := a.followers(a.reverted)
	a.witness, a.lagging = followers[0], followers[1]
	revert := a.saveDisk(a.reverted)
	a.stop(a.lagging)
	a.lagging.fsm = newTestFSM()
	if newTerm {
		if err := a.reverted.c.Transfer(a.ctx(testPatience), a.witness.id); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 10 {
		a.put(fmt.Sprint("acknowledged ", i))
	}
	a.until("the witness has applied the writes", func() bool { return slices.Contains(a.witness.fsm.applied(), lastAcknowledged) })
	a.stop(a.reverted)
	revert()
	return a
}

// openWithMuteWitness starts all servers. The witness responds to the others, but can't win while mute is set, because
// its own requests are lost. Unless it knows, it has forgotten that its entries are committed.
func (a *accident) openWithMuteWitness(knows bool) (mute *atomic.Bool) {
	a.stop(a.witness)
	applied := a.witness.fsm.delivered
	a.witness.fsm, mute = newTestFSM(), new(atomic.Bool)
	mute.Store(true)
	tune := a.tune
	a.tune = func(id string, cfg *Config) {
		if tune(id, cfg); id != a.witness.id {
			return
		}
		cfg.Resolve = func(string) (string, bool) { return "nowhere:7000", mute.Load() }
		if knows {
			cfg.AppliedIndex = applied
		}
	}
	for _, n := range a.nodes {
		a.open(n)
	}
	return mute
}

func TestRevertedServerElectsNobodyWhoLacksCommittedEntries(t *testing.T) {
	t.Parallel()
	for knows, delay := range map[bool]time.Duration{true: time.Minute, false: 15 * time.Second} {
		t.Run(fmt.Sprint("the witness knows: ", knows), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				a := newAccident(t, false)
				mute := a.openWithMuteWitness(knows)
				wait.For(t.Context(), delay)
				for _, n := range a.nodes {
					if n.c.IsLeader() {
						t.Fatalf("%s leads without the acknowledged writes", n.id)
					}
				}
				mute.Store(false)
				a.checkOutcomes(map[string]bool{lastAcknowledged: true}, nil)
				if err := a.failure.Load(); err != nil {
					t.Error(*err)
				}
			})
		})
	}
}

// Nobody knows the last entries of the witness to be committed, and without a reverted disk they would not be.
func TestMajorityGoesOnWithoutTheLastEntriesOfALostServer(t *testing.T) {
	t.Parallel()
	for stops, within := range map[bool]time.Duration{true: 8 * time.Second, false: 40 * time.Second} {
		t.Run(fmt.Sprint("it stops: ", stops), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				a := newAccident(t, false)
				a.openWithMuteWitness(false)
				if wait.For(t.Context(), time.Second); stops {
					a.stop(a.witness)
				}
				if wait.For(t.Context(), within); !a.reverted.c.IsLeader() && !a.lagging.c.IsLeader() {
					t.Errorf("the other two have no leader after %v of simulated time", within)
				}
			})
		})
	}
}

func TestServerStopsIfItsLeaderLacksCommittedEntries(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		newTerm bool
		writes  int
	}{
		"shorter log":               {},
		"longer log":                {writes: 30},
		"second leader of the term": {writes: 30, newTerm: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				a := newAccident(t, c.newTerm)
				kept, last := a.witness.fsm.applied(), a.witness.c.committed()
				for _, n := range []*testNode{a.reverted, a.lagging} {
					a.net.Block(n.id, a.witness.id)
					a.net.Block(a.witness.id, n.id)
					a.open(n)
				}
				a.until("the witness does not lead", func() bool { return !a.witness.c.IsLeader() })
				for i := range c.writes + 1 {
					a.put(fmt.Sprint("later ", i))
				}
				wait.For(t.Context(), 10*time.Second) // the held messages time out
				a.net.Drop(a.witness.id, a.reverted.id)
				a.net.Drop(a.witness.id, a.lagging.id)
				a.net.Heal()
				a.until("the witness stops", func() bool { return a.failure.Load() != nil })
				a.put("without the witness")
				if err := *a.failure.Load(); !errors.Is(err, kv.ErrLostWrites) || !a.witness.c.lostWrites.Load() {
					t.Errorf("a server has stopped because of: %v", err)
				}
				var l raft.Log
				if err := a.witness.logs.GetLog(last.index, &l); err != nil || string(l.Data) != a.witness.fsm.entry(last.index) {
					t.Errorf("entry %d of the witness is %q: %v", last.index, l.Data, err)
				}
				if got := a.witness.fsm.applied(); !slices.Equal(got, kept) {
					t.Errorf("the witness has applied %q, want %q", got, kept)
				}
			})
		})
	}
}
