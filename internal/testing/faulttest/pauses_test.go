package faulttest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/histories"
	"github.com/settkv/sett/internal/testing/long"
)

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
