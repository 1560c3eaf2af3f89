package faulttest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/histories"
	"github.com/settkv/sett/test/long"
)

// TestFaultDeadLeaders kills the leader repeatedly under load.
func TestFaultDeadLeaders(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCluster(t)
	c.replaceLeaders(func(leader *node) (back func()) {
		c.must(leader.Signal(syscall.SIGKILL))
		return func() {
			<-leader.Gone()
			c.must(leader.Start())
		}
	})
}

// TestFaultSilentLeaders stops the leader's process, or cuts it off from the network, in turn. Nobody refuses connections
// then, so only a timeout shows that the leader is gone.
func TestFaultSilentLeaders(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCluster(t)
	cut := false
	c.replaceLeaders(func(leader *node) (back func()) {
		if cut = !cut; cut {
			return c.cutOff(leader)
		}
		c.must(leader.Signal(syscall.SIGSTOP))
		return func() { c.must(leader.Signal(syscall.SIGCONT)) }
	})
}

// TestFaultPulledCable cuts off a follower for some seconds. It needs the kernel's TCP, which retransmits lost data at growing
// intervals, here after 6 and after 13 s. The follower must serve requests as soon as the network is back.
func TestFaultPulledCable(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCluster(t)
	follower := c.followers()[0]
	put := func(limit time.Duration) {
		t.Helper()
		c.await(limit, "a write", func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return c.put(ctx, follower)
		})
	}
	put(10 * time.Second)
	back := c.cutOff(follower)
	lost, cancel := context.WithTimeout(c.context(), 8*time.Second) // the duration is a part of the fault
	defer cancel()
	if c.put(lost, follower) == nil {
		t.Fatal("a node that was cut off has acknowledged a write")
	}
	<-lost.Done()
	back()
	began := time.Now()
	put(3 * time.Second)
	t.Logf("%s serves %v after its return", follower.ID, time.Since(began).Round(time.Millisecond))
}

// replaceLeaders takes the leader away repeatedly under load, and brings it back. It prints the time from each loss until
// another node acknowledges a write that began after it. SETT_FAULT_LEADERS sets the number of losses.
func (c *cluster) replaceLeaders(lose func(leader *node) (back func())) {
	c.t.Helper()
	losses := setting(c.t, "SETT_FAULT_LEADERS", long.Size(2, 5))
	ledger, stop := c.load(blackbox.Load{})
	var took []time.Duration
	for len(took) < losses {
		c.goesOn(ledger, 100)
		leader := c.leader()
		before, err := blackbox.FetchStatus(c.context(), leader.URL)
		c.must(err)
		began := time.Now()
		back := lose(leader)
		next := c.firstWrite(leader).Sub(began)
		after, err := blackbox.FetchStatus(c.context(), c.others(leader)[0].URL)
		c.must(err)
		if after.Term > before.Term { // else it had lost the leadership already
			took = append(took, next)
			c.t.Logf("%s lost: the next write took %v, term %d after %d", leader.ID, next.Round(time.Millisecond), after.Term, before.Term)
		}
		back()
		c.awaitReady(60 * time.Second)
	}
	stop()
	c.judge(ledger)
	slices.Sort(took)
	c.t.Logf("%d leaders lost: median %v, longest %v until the next write", losses,
		took[len(took)/2].Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond))
}

// firstWrite writes through all nodes except dead and returns the time of the first acknowledgement.
func (c *cluster) firstWrite(dead *node) time.Time {
	c.t.Helper()
	ctx, cancel := context.WithCancel(c.within(30 * time.Second))
	// A canceled write may close a pooled connection, and so fail the caller's next request.
	var writers sync.WaitGroup
	defer writers.Wait()
	defer cancel()
	acked := make(chan time.Time, len(c.Nodes))
	for _, n := range c.others(dead) {
		writers.Go(func() {
			for ctx.Err() == nil {
				if c.put(ctx, n) == nil {
					acked <- time.Now()
					return
				}
			}
		})
	}
	select {
	case at := <-acked:
		return at
	case <-ctx.Done():
		c.t.Fatal("no write was acknowledged after the leader's death")
		return time.Time{}
	}
}

// put writes a key through n. It returns an error if the write was not acknowledged.
func (c *cluster) put(ctx context.Context, n *node) error {
	_, err := blackbox.Call(ctx, http.MethodPut, n.URL+"/v1/kv/written", n.ID)
	return err
}

// forHistories adapts the cluster to the recorders of package histories.
func (c *cluster) forHistories() histories.Cluster {
	client := blackbox.NewClient()
	c.t.Cleanup(client.CloseIdleConnections)
	return histories.Cluster{Nodes: len(c.Nodes), Pause: 5 * time.Millisecond, Do: func(ctx context.Context, i int, r histories.Request) (histories.Response, error) {
		r.NoRetry = true
		return r.Send(ctx, client, c.Nodes[i].URL)
	}}
}

// pause stops a process with SIGSTOP and continues it after d. The process does not notice the pause.
func (c *cluster) pause(n *node, d time.Duration) {
	c.t.Helper()
	c.must(n.Signal(syscall.SIGSTOP))
	c.wait(d)
	c.must(n.Signal(syscall.SIGCONT))
}

// Leaders and followers are paused and continued, and leaders are killed. The operations on single keys and the
// transactions over several keys must each form a linearizable history.
func TestFaultPausesAreLinearizable(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const rounds = 10
	seed := seedOf(t)
	rng := rand.New(rand.NewPCG(seed, 81))
	c := newCluster(t)
	on := c.forHistories()
	ctx, cancel := context.WithCancel(c.context())
	defer cancel()

	keys, transactions := histories.NewRecorder(), histories.NewRecorder()
	var wg sync.WaitGroup
	var number atomic.Int64
	for i := range 4 {
		keyRand, txnRand := rand.New(rand.NewPCG(seed, uint64(800+i))), rand.New(rand.NewPCG(seed, uint64(900+i)))
		wg.Go(func() { keys.RegisterWorker(ctx, on, keyRand, &number) })
		wg.Go(func() { transactions.TrioWorker(ctx, on, txnRand, &number) })
	}
	progress := func(n int64) {
		t.Helper()
		wantKeys, wantTxns := keys.Done.Load()+n, transactions.Done.Load()+n
		c.await(40*time.Second, "operations", func(context.Context) error {
			if k, x := keys.Done.Load(), transactions.Done.Load(); k < wantKeys || x < wantTxns {
				return fmt.Errorf("%d of %d and %d of %d", k, wantKeys, x, wantTxns)
			}
			return nil
		})
	}
	counts := map[string]int{}
	progress(50)
	for range rounds {
		leader := c.leader()
		d := time.Duration(300+rng.IntN(3000)) * time.Millisecond
		switch p := rng.IntN(10); {
		case p < 6:
			counts["leader paused"]++
			c.pause(leader, d)
		case p < 8:
			counts["follower paused"]++
			others := c.others(leader)
			c.pause(others[rng.IntN(len(others))], d)
		default:
			counts["leader killed"]++
			leader.Kill()
			progress(20)
			c.must(leader.Start())
		}
		c.awaitReady(40 * time.Second)
		progress(50)
	}
	cancel()
	wg.Wait()
	c.mustRun()
	for _, h := range []struct {
		name  string
		rec   *histories.Recorder
		model porcupine.Model
	}{{"keys", keys, histories.Registers.ToModel()}, {"transactions", transactions, histories.Trios.ToModel()}} {
		ops := h.rec.Operations()
		if result := porcupine.CheckOperationsTimeout(h.model, ops, 2*time.Minute); result != porcupine.Ok {
			t.Errorf("%s: the history is %s", h.name, result)
		}
		t.Logf("%s: %d operations, %d with a known outcome", h.name, len(ops), h.rec.Done.Load())
	}
	c.awaitEqual(30 * time.Second)
	t.Logf("faults: %v", counts)
}
