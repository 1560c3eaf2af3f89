//go:build linux

package soak

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/histories"
)

// load is the traffic of one round: keys with one writer each, a watch of them, contended keys, transactions and a counter.
type load struct {
	prefix           string // of the keys in the ledger
	ledger           *blackbox.Ledger
	registers, trios *histories.Recorder
	watcher          watcher
	increments       int
	coordination     *coordination // nil with -keys-only
	mirror           *mirror       // the same
	// verdict ends the traffic of the checker, and waits for its verdict. It is nil for the mixed load.
	verdict func() (verdict, error)
	// stop ends the load and waits for its requests. It may be called again.
	stop func()
}

// newLoad returns a load without clients, and the context and the group in which they must run.
func newLoad(ctx context.Context, prefix string) (context.Context, *load, *sync.WaitGroup) {
	l := &load{prefix: prefix + "/", ledger: blackbox.NewLedger(nil), registers: histories.NewRecorder(), trios: histories.NewRecorder()}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	l.stop = func() {
		cancel()
		wg.Wait()
	}
	return ctx, l, &wg
}

// startLoad starts a load whose ledger has the keys under prefix.
func (r *run) startLoad(ctx context.Context, prefix string) *load {
	ctx, l, wg := newLoad(ctx, prefix)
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
	l.mirror = &mirror{prefixes: []string{l.prefix, "still/0"}}
	wg.Go(func() { l.mirror.follow(ctx, r.nodes, rand.New(rand.NewPCG(r.seed, uint64(r.round)))) })
	l.coordination = &coordination{run: r, load: l, prefix: on.Prefix, counts: map[figure]int{}}
	l.coordination.watcher.listing = listing{r.content.revision, map[string]blackbox.Seen{}}
	if err := errors.Join(l.coordination.start(ctx, wg), l.coordination.startCrowd(ctx, wg, &clients)); err != nil {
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
	for try := 0; wait.For(ctx, 200*time.Millisecond); try++ {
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
	return errors.Join(l.wrongResponses(),
		r.linearizable(histories.Registers.ToModel(), l.registers.Operations()),
		r.linearizable(histories.Trios.ToModel(), l.trios.Operations()))
}

func (r *run) linearizable(model porcupine.Model, history []porcupine.Operation) error {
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

// watcher rebuilds the keys of a load from the events of a watch. Each write of the load changes one key.
type watcher struct {
	listing // its revision is the last complete one
	events  int
}

// follow watches the keys of a load until ctx ends. It resumes at the next node every second, and after each failure.
func (w *watcher) follow(ctx context.Context, l *load, nodes []*node) {
	for i := 0; wait.For(ctx, 100*time.Millisecond); i++ {
		w.followAt(ctx, l, nodes[i%len(nodes)])
	}
}

func (w *watcher) followAt(ctx context.Context, l *load, n *node) {
	for text := range n.watchLines(ctx, fmt.Sprintf("prefix=%s&from=%d", l.prefix, w.revision+1)) {
		if complaint := w.apply(text); complaint != "" {
			l.ledger.Violate("watch through %s: %s", n.ID, complaint)
		}
	}
}

// watchLines returns the lines that a watch at the node sends within a second.
func (n *node) watchLines(ctx context.Context, query string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		resp, err := blackbox.Request{Method: http.MethodGet}.Open(ctx, blackbox.Client(), n.URL+"/v1/watch?"+query)
		if err != nil {
			return
		}
		defer resp.Body.Close()
		for lines := bufio.NewReader(resp.Body); resp.StatusCode == http.StatusOK; {
			if text, err := lines.ReadBytes('\n'); err != nil || !yield(text) {
				return
			}
		}
	}
}

// apply applies one line of a watch. It returns a complaint if the line can't follow the earlier ones.
func (w *watcher) apply(text []byte) (complaint string) {
	var e line
	if err := json.Unmarshal(text, &e); err != nil {
		return fmt.Sprintf("the line %.100q: %v", text, err)
	}
	return w.take(e)
}

// take is apply for a decoded line.
func (w *watcher) take(e line) (complaint string) {
	if e.Type == "progress" {
		w.revision = max(w.revision, e.Revision)
	}
	if e.Type != "put" && e.Type != "delete" {
		return ""
	}
	before, now := w.keys[e.key()], blackbox.Seen{}
	if e.Type == "put" {
		now = e.seen()
	}
	if e.Revision <= w.revision || now.Exists && now.Version != before.Version+1 || !now.Exists && !before.Exists {
		complaint = fmt.Sprintf("%s of %s with revision %d and version %d follows revision %d and version %d",
			e.Type, e.key(), e.Revision, now.Version, w.revision, before.Version)
	}
	w.keys[e.key()], w.revision = now, e.Revision
	w.events++
	return complaint
}

// agrees checks that the watch has shown the keys of got under prefix, as far as it has come.
func (w *watcher) agrees(got listing, prefix string) error {
	err := compare(got, w.listing, func(key string, listed, watched blackbox.Seen) string {
		if !strings.HasPrefix(key, prefix) || !listed.Exists || listed.Revision > w.revision {
			return ""
		}
		return differs(key, listed, watched)
	})
	if err != nil {
		return fmt.Errorf("a watch up to revision %d missed changes, or showed wrong ones:\n%w", w.revision, err)
	}
	return nil
}
