//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/histories"
)

// load is the traffic of one round: keys with one writer each, a watch of them, contended keys, transactions and a counter.
type load struct {
	prefix           string // of the keys in the ledger
	ledger           *blackbox.Ledger
	registers, trios *histories.Recorder
	watcher          watcher
	increments       int
	coordination     *coordination // nil with -keys-only
	// verdict ends the traffic of the checker, and waits for its verdict. It is nil for the mixed load.
	verdict func() (verdict, error)
	// stop ends the load and waits for its requests. It may be called again.
	stop func()
}

// startLoad starts a load whose ledger has the keys under prefix.
func (r *run) startLoad(ctx context.Context, prefix string) *load {
	l := &load{prefix: prefix + "/", ledger: blackbox.NewLedger(nil), registers: histories.NewRecorder(), trios: histories.NewRecorder()}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	l.stop = func() {
		cancel()
		wg.Wait()
	}
	writers := blackbox.Load{Endpoints: urls(r.nodes), Ledger: l.ledger, Prefix: prefix, Writers: 8, Rate: 50, BigEvery: 33, Timeout: time.Second}
	wg.Go(func() { writers.Run(ctx) })
	l.watcher.listing = listing{r.content.revision, map[string]blackbox.Seen{}}
	wg.Go(func() { l.watcher.follow(ctx, l, r.nodes) })
	wg.Go(func() { r.increment(ctx, l) })
	on := histories.Cluster{Nodes: r.voters, Prefix: loosePrefix + l.prefix, Pause: 120 * time.Millisecond, Do: r.send}
	var clients atomic.Int64
	for i := range uint64(2) {
		wg.Go(func() {
			l.registers.RegisterWorker(ctx, on, rand.New(rand.NewPCG(r.seed+i, uint64(r.round)<<32)), &clients)
		})
		wg.Go(func() { l.trios.TrioWorker(ctx, on, rand.New(rand.NewPCG(r.seed-i-1, uint64(r.round)<<32)), &clients) })
	}
	if r.keysOnly {
		return l
	}
	l.coordination = &coordination{run: r, load: l, prefix: on.Prefix, counts: map[figure]int{}}
	l.coordination.watcher.listing = listing{r.content.revision, map[string]blackbox.Seen{}}
	if err := errors.Join(l.coordination.start(ctx, &wg), l.coordination.startCrowd(ctx, &wg, &clients)); err != nil {
		l.ledger.Violate("%v", err)
		return l
	}
	viaEtcd := on
	viaEtcd.Do = l.coordination.register
	wg.Go(func() {
		l.registers.RegisterWorker(ctx, viaEtcd, rand.New(rand.NewPCG(r.seed+2, uint64(r.round)<<32)), &clients)
	})
	return l
}

// increment counts up until ctx ends. It retries each step under its idempotency key, so each must take effect exactly once.
func (r *run) increment(ctx context.Context, l *load) {
	for try := 0; sleep.For(ctx, 200*time.Millisecond); try++ {
		want := strconv.Itoa(l.increments + 1)
		request, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
		got, err := r.send(request, try%r.voters, histories.Request{
			Method: http.MethodPost, Path: "/v1/kv/" + loosePrefix + l.prefix + "counter?op=incr&timeout=1s",
			Header: http.Header{"Idempotency-Key": {l.prefix + want}},
		})
		cancel()
		if err != nil || got.Status != http.StatusOK {
			continue
		}
		if strings.TrimSpace(string(got.Body)) != want {
			l.ledger.Violate("increment %s of a counter through %s gave %q", want, r.nodes[try%r.voters].ID, got.Body)
			return
		}
		l.increments++
	}
}

// send sends one request to a voter.
func (r *run) send(ctx context.Context, node int, h histories.Request) (histories.Response, error) {
	return h.Send(ctx, blackbox.Client(), r.nodes[node].URL)
}

// wrongResponses returns the violations that the ledger has found so far.
func (l *load) wrongResponses() error {
	if bad := l.ledger.Violations(); len(bad) > 0 {
		return errors.New("wrong responses:\n" + strings.Join(bad, "\n"))
	}
	return nil
}

// judge stops the load and checks all its responses.
func (r *run) judge(l *load) error {
	l.stop()
	counts := l.ledger.Counts()
	r.tally.acked += counts.Acked
	r.tally.events += l.watcher.events
	r.tally.increments += l.increments
	r.tally.reads += counts.Reads
	return errors.Join(l.wrongResponses(), r.linearizable(histories.Registers.ToModel(), l.registers), r.linearizable(histories.Trios.ToModel(), l.trios))
}

func (r *run) linearizable(model porcupine.Model, recorder *histories.Recorder) error {
	history := recorder.Operations()
	switch porcupine.CheckOperationsTimeout(model, history, 10*time.Second) {
	case porcupine.Ok:
		r.tally.linearized += len(history)
	case porcupine.Unknown:
		r.tally.undecided++
	case porcupine.Illegal:
		for _, o := range history {
			fmt.Fprintf(r.journal, "client %d, %v to %v: %s\n", o.ClientId, time.Duration(o.Call), time.Duration(o.Return), model.DescribeOperation(o.Input, o.Output))
		}
		return fmt.Errorf("a history of %d operations is not linearizable; %s lists it", len(history), r.journal.Name())
	}
	return nil
}
