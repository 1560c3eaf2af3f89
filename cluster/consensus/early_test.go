package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// The steps of an append at which a test can block it.
type step int

const (
	stepReceived step = iota // nothing is written yet
	stepWritten              // the entries can be read, but a crash may lose them
	stepDurable              // the entries survive a crash, but StoreLogs has not returned
)

var errCrashed = errors.New("the machine has crashed")

// disk is a log store that loses the entries that are not synced when it crashes.
type disk struct {
	*raft.InmemStore
	dead chan struct{} // closed by a crash
	slow atomic.Int64  // the time.Duration of an append

	mu      sync.Mutex
	durable uint64 // the newest entry that survives a crash
	hold    *hold
}

// hold blocks the next append at a step.
type hold struct {
	at      step
	reached chan uint64   // receives the last index of the blocked append
	release chan struct{} // closed by the test
}

func newDisk(store *raft.InmemStore) *disk {
	last, _ := store.LastIndex()
	return &disk{InmemStore: store, dead: make(chan struct{}), durable: last}
}

// holdAt blocks the next append that reaches the step at, until release is closed or the disk crashes.
func (d *disk) holdAt(at step) *hold {
	h := &hold{at: at, reached: make(chan uint64, 1), release: make(chan struct{})}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hold = h
	return h
}

func (d *disk) reach(at step, last uint64) error {
	d.mu.Lock()
	h := d.hold
	held := h != nil && h.at == at
	if held {
		d.hold = nil
	}
	d.mu.Unlock()
	if held {
		h.reached <- last
		select {
		case <-h.release:
		case <-d.dead:
		}
	}
	select {
	case <-d.dead:
		return errCrashed
	default:
		return nil
	}
}

func (d *disk) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

func (d *disk) StoreLogs(logs []*raft.Log) error {
	last := logs[len(logs)-1].Index
	if err := d.reach(stepReceived, last); err != nil {
		return err
	}
	if err := d.InmemStore.StoreLogs(logs); err != nil {
		return err
	}
	if err := d.reach(stepWritten, last); err != nil {
		return err
	}
	<-time.After(time.Duration(d.slow.Load()))
	if err := d.sync(last); err != nil {
		return err
	}
	return d.reach(stepDurable, last)
}

func (d *disk) DeleteRange(lo, hi uint64) error {
	if err := d.InmemStore.DeleteRange(lo, hi); err != nil {
		return err
	}
	if last, err := d.LastIndex(); err != nil || last > hi { // the entries after a deleted prefix stay durable
		return err
	}
	return d.sync(min(lo-1, d.synced()))
}

// sync makes the log durable up to last.
func (d *disk) sync(last uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	select {
	case <-d.dead:
		return errCrashed
	default:
		d.durable = last
		return nil
	}
}

func (d *disk) synced() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.durable
}

// crash fails every append from now on.
func (d *disk) crash() {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.dead)
}

// diskFSM fails the test if a server applies an entry before the entry is durable there. After a crash the
// state machine would otherwise be ahead of the log.
type diskFSM struct {
	*testFSM
	t testing.TB
	d *disk
}

func (f *diskFSM) ApplyBatch(logs []*raft.Log) []any {
	if last := logs[len(logs)-1].Index; last > f.d.synced() {
		f.t.Errorf("entry %d is applied and not durable", last)
	}
	return f.testFSM.ApplyBatch(logs)
}

// diskCluster is a cluster whose servers can crash.
type diskCluster struct {
	*testCluster
	mu    sync.Mutex
	disks map[string]*disk
}

func newDiskCluster(t *testing.T, tunes ...func(id string, cfg *Config)) *diskCluster {
	dc := &diskCluster{disks: make(map[string]*disk)}
	dc.testCluster = newCluster(t, 3, func(id string, cfg *Config) {
		for _, tune := range tunes {
			tune(id, cfg)
		}
		d := newDisk(cfg.Logs.(*raft.InmemStore))
		dc.mu.Lock()
		dc.disks[id] = d
		dc.mu.Unlock()
		cfg.Logs, cfg.FSM = d, &diskFSM{cfg.FSM.(*testFSM), t, d}
	})
	return dc
}

func (dc *diskCluster) disk(n *testNode) *disk {
	dc.mu.Lock()
	defer dc.mu.Unlock()
	return dc.disks[n.id]
}

// crash stops n as a power cut does and restarts it, still isolated. Its log then holds all durable entries,
// and kept of those that were written but not synced. Its messages in flight are lost or arrive late, at random.
func (dc *diskCluster) crash(n *testNode, kept uint64) {
	dc.t.Helper()
	dc.net.Isolate(n.id, dc.ids()...)
	d := dc.disk(n)
	d.crash()
	if dc.rng.IntN(4) > 0 {
		for _, other := range dc.followers(n) {
			dc.net.Drop(n.id, other.id)
		}
	}
	dc.stop(n)
	if last, _ := d.LastIndex(); d.durable+kept < last {
		if err := d.InmemStore.DeleteRange(d.durable+kept+1, last); err != nil {
			dc.t.Fatal(err)
		}
	}
	n.fsm = newTestFSM()
	dc.open(n)
}

// write is a proposal whose append on the leader l is blocked at a step.
type write struct {
	l         *testNode
	followers []*testNode
	index     uint64
	hold      *hold
	err       chan error // receives the outcome
}

// holdWrite proposes cmd and blocks the leader's append at a step. By then the first reached followers have the
// entry. A leader sends early only once, and only if it can. So holdWrite may finish a write and propose cmd again.
func (dc *diskCluster) holdWrite(cmd string, at step, reached int) write {
	dc.t.Helper()
	for misses := 0; ; {
		w := write{l: dc.leader(), err: make(chan error, 1)}
		w.followers = dc.followers(w.l)
		responded := func(index uint64) func() bool {
			return func() bool {
				return !slices.ContainsFunc(w.followers[:reached], func(f *testNode) bool {
					match, _ := w.l.c.Match(f.id)
					return match < index && w.l.c.IsLeader()
				})
			}
		}
		dc.until("the followers caught up", responded(w.l.c.LastIndex()))
		for _, f := range w.followers[reached:] {
			dc.net.Block(w.l.id, f.id)
		}
		w.hold = dc.disk(w.l).holdAt(at)
		go func() {
			_, _, err := w.l.c.Propose(context.Background(), []byte(cmd))
			w.err <- err
		}()
		select {
		case w.index = <-w.hold.reached:
			arrived, began := responded(w.index), time.Now()
			dc.until("the followers have the entry", func() bool {
				return arrived() || misses < 2 && time.Since(began) > testPatience/2
			})
			if arrived() {
				return w
			}
			misses++
			dc.t.Logf("entry %d did not arrive early", w.index)
			close(w.hold.release)
			dc.net.Heal()
			<-w.err
		case <-w.err: // the leader was deposed before the append
			close(w.hold.release) // so that the hold blocks no later append
			dc.net.Heal()
		}
	}
}

// TestCrashAtEachStepOfAnAppend: the leader crashes while it writes an entry that none, one or both of its
// followers have. It crashes again at its first append after the restart. Then the next leader crashes in the
// same way. No acknowledged write may be lost, and all logs must become equal.
func TestCrashAtEachStepOfAnAppend(t *testing.T) {
	t.Parallel()
	for _, at := range []step{stepReceived, stepWritten, stepDurable} {
		for reached := range 3 {
			t.Run(fmt.Sprintf("step %d, %d followers", at, reached), func(t *testing.T) {
				t.Parallel()
				simulate(t, func(t *testing.T) {
					dc := newDiskCluster(t)
					crashLeader := func(cmd string) *testNode {
						w := dc.holdWrite(cmd, at, reached)
						dc.crash(w.l, 0)
						if err := <-w.err; kv.AsError(err).Outcome != kv.OutcomeUnknown {
							t.Errorf("the write that the leader did not finish: %v", err)
						}
						return w.l
					}
					dc.put("a")
					l := crashLeader("b?")
					h := dc.disk(l).holdAt(at)
					dc.net.Heal()
					<-h.reached // an entry of the next leader, which may be this server
					dc.crash(l, 0)
					dc.net.Heal()
					dc.put("c")
					crashLeader("d?")
					dc.net.Heal()
					dc.put("e")
					dc.sameEverywhere()
					applied := dc.nodes[0].fsm.applied()
					for _, cmd := range []string{"a", "c", "e"} {
						if !slices.Contains(applied, cmd) {
							t.Errorf("acknowledged write %s is lost: %q", cmd, applied)
						}
					}
				})
			})
		}
	}
}

// TestLeaderCountsItselfAfterItsWrite: the leader is still writing an entry, one follower has it, and the other
// follower is isolated. So the entry is durable on one server of three and must not be committed. The mutant
// leader_counts_early must fail this test.
func TestLeaderCountsItselfAfterItsWrite(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		dc := newDiskCluster(t)
		w := dc.holdWrite("a", stepWritten, 1)
		select {
		case err := <-w.err:
			t.Fatalf("the write returned %v while only one server of three has the entry", err)
		case <-time.After(2 * testHeartbeat): // no response may come, however long the test waits
		}
		if c := w.l.c.CommitIndex(); c >= w.index {
			t.Errorf("entry %d is not durable at a quorum; the commit index is %d", w.index, c)
		}
		dc.crash(w.l, 0)
		dc.net.Heal()
		dc.sameEverywhere()
	})
}

// TestEarlyResponsesCount: followers respond while the leader writes an entry. Once the leader has written it, the
// entry is committed without another message.
func TestEarlyResponsesCount(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		dc := newDiskCluster(t)
		w := dc.holdWrite("a", stepWritten, 2)
		dc.net.Isolate(w.l.id, dc.ids()...)
		close(w.hold.release)
		if err := <-w.err; err != nil {
			t.Error(err)
		}
		dc.net.Heal()
		dc.sameEverywhere()
	})
}

// TestRandomCrashesWhileWriting crashes servers at random steps of their appends while clients write. The
// leader crashes often, and sometimes two servers at once.
func TestRandomCrashesWhileWriting(t *testing.T) {
	t.Parallel()
	t.Run("near", func(t *testing.T) { crashWhileWriting(t, false) })
	t.Run("far", func(t *testing.T) { crashWhileWriting(t, true) })
}

func crashWhileWriting(t *testing.T, far bool) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		dc := newDiskCluster(t)
		heal := func() {
			if dc.net.Heal(); far {
				dc.spread(farTrip / 3)
			}
		}
		heal()
		rounds := long.Size(3, 20)
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		var mu sync.Mutex
		acked, refused := map[string]bool{}, map[string]bool{}
		var clients sync.WaitGroup
		var running atomic.Pointer[[]*Consensus] // a restart replaces a node's Consensus
		publish := func() { running.Store(&[]*Consensus{dc.nodes[0].c, dc.nodes[1].c, dc.nodes[2].c}) }
		publish()
		for client := range 6 {
			clients.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					cmd := fmt.Sprintf("%d/%d", client, i)
					c := (*running.Load())[(client+i)%3]
					op, cancel := context.WithTimeout(context.Background(), time.Second)
					_, _, err := c.Propose(op, []byte(cmd))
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
		written := func() int {
			mu.Lock()
			defer mu.Unlock()
			return len(acked)
		}
		for range rounds {
			before := written()
			dc.until("some writes", func() bool { return written() >= before+20 })
			victims := []*testNode{dc.leader()}
			if dc.rng.IntN(3) == 0 {
				victims[0] = dc.nodes[dc.rng.IntN(3)]
			}
			if dc.rng.IntN(3) == 0 {
				victims = append(victims, dc.followers(victims[0])[dc.rng.IntN(2)])
			}
			for _, n := range victims {
				select {
				case <-dc.disk(n).holdAt(step(dc.rng.IntN(3))).reached:
				case <-time.After(testHeartbeat): // the other crashed server blocks the cluster
				}
			}
			for _, n := range victims {
				dc.crash(n, dc.rng.Uint64N(3))
			}
			publish()
			heal()
		}
		stop()
		clients.Wait()
		t.Logf("%d writes acknowledged, %d refused", len(acked), len(refused))
		dc.checkOutcomes(acked, refused)
	})
}
