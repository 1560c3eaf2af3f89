package testcluster

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"os"
	"path"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// queueRun is the state of the producers and the workers of one queue. It is also their transport.
type queueRun struct {
	t                               *testing.T
	c                               *Cluster
	queue                           client.Queue
	requests, added, done, returned atomic.Int64
	// corpses has the jobs that workers had when they were killed.
	corpses sync.Map
}

func (r *queueRun) RoundTrip(req *http.Request) (*http.Response, error) {
	r.requests.Add(1)
	return r.c.http.Transport.RoundTrip(req)
}

func (r *queueRun) produce(ctx context.Context, jobs int64) {
	for n := r.added.Add(1); n <= jobs && ctx.Err() == nil; n = r.added.Add(1) {
		if _, err := r.queue.Add(ctx, strconv.AppendInt(nil, n, 10), client.OnceOptions{}); err != nil {
			r.t.Errorf("add job %d: %v", n, err)
		}
	}
}

// finish counts a job in the store, in the transaction that finishes it.
func (r *queueRun) finish(ctx context.Context, job kv.Job) error {
	return r.queue.Finish(ctx, job, kv.Op{Kind: kv.OpIncr, Key: "done/" + string(job.Value), By: 1})
}

// work takes and finishes one job. Now and then the worker is killed: during a request, or between the two.
func (r *queueRun) work(ctx context.Context, rng *rand.Rand) {
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	fate := rng.IntN(400)
	if fate == 0 {
		defer time.AfterFunc(time.Duration(rng.Int64N(int64(20*time.Millisecond))), kill).Stop()
	}
	job, err := r.queue.Take(ctx, client.TakeOptions{TTL: 3 * time.Second, Wait: time.Hour})
	if err == nil && fate == 1 {
		r.corpses.Store(job.ID, job)
		return
	}
	corpse, _ := r.corpses.LoadAndDelete(job.ID)
	if old, ok := corpse.(kv.Job); ok && old.Fence < job.Fence { // that worker was only frozen
		r.returned.Add(1)
		if r.finish(ctx, old) == nil {
			r.t.Errorf("a worker has finished the job %s after it had lost it", job.ID)
		}
	}
	if err == nil {
		err = r.finish(ctx, job)
	}
	if err == nil {
		r.done.Add(1)
	} else if ctx.Err() == nil && !errors.Is(err, client.ErrNotHeld) {
		r.t.Errorf("a worker has failed: %v", err)
	}
}

// count returns the number of keys with a prefix, and whether all of them have the value 1.
func (r *queueRun) count(prefix string) (n int64, ones bool) {
	keys := kv.PrefixRange(prefix)
	ops := []kv.Op{{Kind: kv.OpRange, Range: keys, Query: &kv.Query{CountOnly: true}}}
	t := kv.Txn{If: []kv.Cond{{Range: &keys, Target: kv.CondValue, Op: kv.CmpEqual, Value: []byte("1")}}}
	t.Then, t.Else = ops, ops
	own := r.c.Nodes[0].Running().Replica().Own()
	res, err := own.View(within(r.t, time.Minute), t, kv.ReadOptions{}, nil, &request.Trace{})
	must(r.t, err)
	return int64(res.Ops[0].Count), res.Succeeded
}

// Workers and the leader are killed. SETT_QUEUE_JOBS is the number of jobs.
func TestEveryJobIsFinishedOnce(t *testing.T) {
	long.Test(t)
	t.Parallel()
	jobs, err := strconv.ParseInt(cmp.Or(os.Getenv("SETT_QUEUE_JOBS"), "8000"), 10, 64)
	must(t, err)
	seed := seedOf(t)
	c := startSteady(t, 3, seed)
	r := &queueRun{t: t, c: c}
	cl, err := client.New(client.Config{
		Endpoints:  []string{c.Nodes[0].url(), c.Nodes[1].url(), c.Nodes[2].url()},
		HTTPClient: &http.Client{Transport: r}, Timeout: time.Minute,
	})
	must(t, err)
	defer cl.Close()
	r.queue = cl.Queue("q")

	var producers, workers sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer workers.Wait()
	defer producers.Wait()
	defer stop()
	for range 32 {
		producers.Go(func() { r.produce(ctx, jobs) })
	}
	for i := range uint64(64) {
		workers.Go(func() {
			for rng := rand.New(rand.NewPCG(seed, i)); ctx.Err() == nil && !t.Failed(); {
				r.work(ctx, rng)
			}
		})
	}
	kills := 1 + jobs/25_000
	for i := range kills {
		c.until(3*time.Minute, "finished jobs", func() bool { return r.done.Load() >= (i+1)*jobs/(kills+1) || t.Failed() })
		var leader *Node
		c.until(time.Minute, "a leader", func() bool { leader = c.Leader(); return leader != nil })
		must(t, leader.Kill())
		must(t, leader.Start())
	}
	producers.Wait()
	c.until(3*time.Minute, "an empty queue", func() bool { n, _ := r.count("q/"); return n == 0 || t.Failed() })
	each := float64(r.requests.Load()) / float64(jobs)
	t.Logf("%d jobs, %.3f requests each; %d leaders killed, %d jobs returned", jobs, each, kills, r.returned.Load())
	if n, once := r.count("done/"); n != jobs || !once || each > 3.1 || r.returned.Load() == 0 {
		t.Errorf("%d jobs are finished, each once: %v; want all, with at most 3.1 requests each", n, once)
	}
}

// lateCancel is a transport whose caller gives up just when the response to a take arrives.
type lateCancel struct {
	http.RoundTripper
	cancel func()
}

func (l *lateCancel) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := l.RoundTripper.RoundTrip(req)
	if err != nil || l.cancel == nil {
		return resp, err
	}
	l.cancel()
	l.cancel = nil
	<-req.Context().Done()
	return nil, errors.Join(context.Canceled, resp.Body.Close())
}

func TestCanceledTakeLeavesNoJobWithItsLease(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 1, seedOf(t))
	transport := &lateCancel{RoundTripper: c.http.Transport}
	cl, err := client.New(client.Config{
		Endpoints: []string{c.Nodes[0].url()}, HTTPClient: &http.Client{Transport: transport},
	})
	must(t, err)
	defer cl.Close()
	lease, err := cl.Grant(t.Context(), time.Hour, client.OnceOptions{})
	must(t, err)
	add := kv.Op{Kind: kv.OpEnqueue, Key: "q"}
	added, err := cl.Txn(t.Context(), kv.Txn{Then: []kv.Op{add, add}})
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	transport.cancel = cancel
	o := client.TakeOptions{TTL: time.Hour}
	if !canceledTake(ctx, t, cl.Queue("q"), lease.ID) {
		o.Wait = time.Minute
	}
	var took []string
	for range added.Ops {
		job, err := cl.Queue("q").Take(t.Context(), o)
		must(t, err)
		took = append(took, job.ID)
	}
	if o.Wait != 0 {
		slices.Sort(took)
	}
	if want := []string{added.Ops[0].JobID(), added.Ops[1].JobID()}; !slices.Equal(took, want) {
		t.Errorf("took %q, want %q", took, want)
	}
}

// canceledTake makes a take that ctx cancels, and reports whether it is withdrawn already. Only a take that has waited
// its whole second for that, as on a slow disk, may have an unknown outcome.
func canceledTake(ctx context.Context, t *testing.T, q client.Queue, lease kv.LeaseID) (withdrawn bool) {
	t.Helper()
	began := time.Now()
	_, err := q.Take(ctx, client.TakeOptions{Lease: lease})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("the canceled take: %v", err)
	}
	withdrawn = kv.AsError(err).Outcome == kv.OutcomeNotApplied
	if !withdrawn && time.Since(began) < time.Second {
		t.Fatalf("the canceled take has not waited for its withdrawal: %v", err)
	}
	return withdrawn
}

// lateTake is a transport that keeps a copy of the first take, whose caller then gives up.
type lateTake struct {
	http.RoundTripper
	cancel func()
	held   *http.Request
	// usedUp is closed when a node has responded to the write that uses up the key of the take.
	usedUp chan struct{}
}

func (l *lateTake) RoundTrip(req *http.Request) (*http.Response, error) {
	if l.held != nil || path.Base(req.URL.Path) != "take" {
		resp, err := l.RoundTripper.RoundTrip(req)
		if err == nil && path.Base(req.URL.Path) == "release" && resp.StatusCode == http.StatusConflict {
			close(l.usedUp)
		}
		return resp, err
	}
	l.held = req.Clone(context.Background())
	return (&lateCancel{l.RoundTripper, l.cancel}).RoundTrip(req)
}

func TestCanceledTakeThatArrivesLateGetsNoJob(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 1, seedOf(t))
	ctx, cancel := context.WithCancel(t.Context())
	transport := &lateTake{RoundTripper: c.http.Transport, cancel: cancel, usedUp: make(chan struct{})}
	cl, err := client.New(client.Config{
		Endpoints: []string{c.Nodes[0].url()}, HTTPClient: &http.Client{Transport: transport},
	})
	must(t, err)
	defer cl.Close()
	lease, err := cl.Grant(t.Context(), time.Hour, client.OnceOptions{})
	must(t, err)
	canceledTake(ctx, t, cl.Queue("q"), lease.ID)
	select {
	case <-transport.usedUp:
	case <-time.After(time.Minute):
		t.Fatal("the client has not used up the key of its take")
	}
	_, err = c.Nodes[0].execute(t.Context(), kv.Op{Kind: kv.OpEnqueue, Key: "q"})
	must(t, err)
	resp, err := c.http.Do(transport.held)
	must(t, err)
	must(t, resp.Body.Close())
	if job, err := cl.Queue("q").Take(t.Context(), client.TakeOptions{}); err != nil || job.Attempt != 1 {
		t.Errorf("the late take got %s, and the next one %+v: %v", resp.Status, job, err)
	}
}

func (n *Node) execute(ctx context.Context, op kv.Op) (kv.TxnResult, error) {
	return n.Running().Replica().Own().Txn(ctx, kv.Txn{Then: []kv.Op{op}}, &request.Trace{})
}

func TestLaggingNodeTakesNoJob(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	lagging := c.Nodes[(slices.Index(c.Nodes, leader)+1)%len(c.Nodes)]
	stalled, resume := context.WithCancel(t.Context())
	defer resume()
	lagging.beforeAppend.Store(new(func() { <-stalled.Done() }))
	_, err := leader.execute(t.Context(), kv.Op{Kind: kv.OpEnqueue, Key: "q"})
	must(t, err)
	c.until(time.Minute, "the node to lag", func() bool {
		recent := kv.ReadOptions{Consistency: kv.Stale, MaxStaleness: 2 * time.Second}
		_, _, err := lagging.Running().Replica().Own().Get(t.Context(), "k", recent, nil, &request.Trace{})
		return errors.Is(err, kv.ErrNotReady)
	})
	take := kv.Op{Kind: kv.OpTake, Key: "q", TTL: time.Hour}
	_, err = lagging.execute(within(t, time.Second/2), take)
	if err == nil || kv.AsError(err).Outcome != kv.OutcomeNotApplied {
		t.Fatalf("a node that can't deliver the job has tried to take it: %v", err)
	}
	resume()
	if res, err := lagging.execute(within(t, time.Minute), take); err != nil || res.Ops[0].Count != 1 {
		t.Errorf("after it has caught up: %+v: %v", res, err)
	}
}
