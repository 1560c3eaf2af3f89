package faulttest

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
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
	return histories.Cluster{Nodes: len(c.nodes), Pause: 5 * time.Millisecond, Do: func(ctx context.Context, i int, r histories.Request) (histories.Response, error) {
		req, err := http.NewRequestWithContext(ctx, r.Method, c.urls[i]+r.Path, strings.NewReader(r.Body))
		if err != nil {
			return histories.Response{}, err
		}
		if r.Header != nil {
			req.Header = r.Header
		}
		req.GetBody = nil // the transport must not retry a request by itself
		resp, err := client.Do(req)
		if err != nil {
			return histories.Response{}, err
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		return histories.Response{Status: resp.StatusCode, Header: resp.Header, Body: b}, err
	}}
}

// pause stops a process with SIGSTOP and continues it after d. The process does not notice the pause.
func (n *node) pause(t *testing.T, d time.Duration) {
	t.Helper()
	if err := n.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	// Here the duration is a part of the fault.
	timer := time.NewTimer(d)
	defer timer.Stop()
	<-timer.C
	if err := n.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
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
		c.must(blackbox.Await(c.within(40*time.Second), "operations", func(context.Context) error {
			if k, x := keys.Done.Load(), transactions.Done.Load(); k < wantKeys || x < wantTxns {
				return fmt.Errorf("%d of %d and %d of %d", k, wantKeys, x, wantTxns)
			}
			return nil
		}))
	}
	counts := map[string]int{}
	progress(50)
	for range rounds {
		leader := c.leader()
		d := time.Duration(300+rng.IntN(3000)) * time.Millisecond
		switch p := rng.IntN(10); {
		case p < 6:
			counts["leader paused"]++
			leader.pause(t, d)
		case p < 8:
			counts["follower paused"]++
			others := c.others(leader)
			others[rng.IntN(len(others))].pause(t, d)
		default:
			counts["leader killed"]++
			leader.kill()
			progress(20)
			leader.start(t)
		}
		c.must(blackbox.AwaitReady(c.within(40*time.Second), c.urls...))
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
	_, err := blackbox.AwaitEqual(c.within(30*time.Second), c.urls)
	c.must(err)
	t.Logf("faults: %v", counts)
}
