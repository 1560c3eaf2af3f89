package queues_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/queues"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

// rig is a gate in front of a real node. It wraps the session of that gate, so that tests can count and
// interleave takes.
type rig struct {
	*replica.Session
	t           *testing.T
	gate        *gate.Gate
	waiters     queues.Waiters
	maxKeyBytes int
	takes       atomic.Int64
	// afterClaim runs once, after the next take that finds a job.
	afterClaim atomic.Pointer[func()]
	// These are the numbers of the next such operations that fail.
	failedGets, failedWrites, compactedWatches atomic.Int64
}

func newRig(t *testing.T) *rig {
	t.Parallel()
	n := testnode.Start(t)
	r := &rig{Session: n.Replica().Own(), t: t, maxKeyBytes: int(n.Replica().Settings().MaxKeyBytes)}
	faults := gate.Faults{Wrap: func(*replica.Session) gate.Operations { return r }}
	login := func(context.Context, string) (*replica.Session, error) { return r.Session, nil }
	r.gate = gate.New(gate.Config{Store: n.Replica(), Login: login, Faults: faults})
	return r
}

func (r *rig) Begin(_ *replica.Call, t kv.Txn, w *request.Trace) replica.Write {
	return testnode.WriteFunc(func(ctx context.Context) (kv.TxnResult, error) {
		if r.failedWrites.Add(-1) >= 0 {
			return kv.TxnResult{}, kv.NotApplied(kv.CodeNoLeader, "no leader")
		}
		res, err := r.Txn(ctx, t, w)
		if t.Then[0].Kind != kv.OpTake {
			return res, err
		}
		r.takes.Add(1)
		if err != nil {
			return res, err
		}
		if f := r.afterClaim.Swap(nil); f != nil {
			(*f)()
		}
		return res, nil
	})
}

func (r *rig) Get(
	ctx context.Context, key string, o kv.ReadOptions, admit request.Admit, w *request.Trace,
) (kv.Item, kv.Revision, error) {
	if r.failedGets.Add(-1) >= 0 {
		return kv.Item{}, 0, kv.ErrNotReady
	}
	return r.Session.Get(ctx, key, o, admit, w)
}

func (r *rig) Watch(ctx context.Context, q kv.Watch) (replica.Dozer, error) {
	if r.compactedWatches.Add(-1) >= 0 {
		r.add("missed")
		return nil, kv.ErrCompacted
	}
	return r.Session.Watch(ctx, q)
}

func (r *rig) succeeds(t kv.Txn) bool {
	r.t.Helper()
	res, err := r.Txn(r.t.Context(), t, &request.Trace{})
	check.Must(r.t, err)
	return res.Succeeded
}

func (r *rig) add(values ...string) {
	var t kv.Txn
	for _, v := range values {
		t.Then = append(t.Then, kv.Op{Kind: kv.OpEnqueue, Key: "q", Value: []byte(v)})
	}
	r.succeeds(t)
}

func (r *rig) session(ctx context.Context) gate.Session {
	c := r.gate.Begin(ctx, gate.Request{Operation: gate.Operation{Route: "test"}})
	r.t.Cleanup(c.End)
	s, err := c.Admit()
	check.Must(r.t, err)
	return s
}

type outcome struct {
	kv.Job
	err error
}

// patience is the wait of a request that must be woken.
const patience = 20 * time.Second

func (r *rig) take(ctx context.Context, q queues.Request) outcome {
	q.Queue = "q"
	if q.TTL == 0 && q.Lease == 0 {
		q.TTL = time.Hour
	}
	job, err := r.waiters.Take(ctx, r.session(ctx), q)
	return outcome{job, err}
}

func (r *rig) want(got outcome, value string, attempt uint64) kv.Job {
	r.t.Helper()
	if got.err != nil || string(got.Value) != value || got.Attempt != attempt {
		r.t.Fatalf("took %q in attempt %d, want %q in attempt %d: %v", got.Value, got.Attempt, value, attempt, got.err)
	}
	return got.Job
}

// wait starts a request, and returns when it waits.
func (r *rig) wait(ctx context.Context, q queues.Request, done chan<- outcome) {
	before := r.waiters.Waiting("q")
	q.Wait = patience
	go func() { done <- r.take(ctx, q) }()
	for r.waiters.Waiting("q") == before && len(done) == 0 {
		wait.For(ctx, time.Millisecond)
	}
}

func TestWorkerThatHasLostItsJobCannotFinishIt(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	r.add("a")
	slow := r.want(r.take(ctx, queues.Request{TTL: kv.MinTTL}), "a", 1)
	next := r.want(r.take(ctx, queues.Request{Wait: patience}), "a", 2)
	for _, txn := range []kv.Txn{slow.Finish(), queues.Release(slow), queues.Extend(slow, time.Hour)} {
		if r.succeeds(txn) {
			t.Errorf("the first worker has executed %+v", txn.Then)
		}
	}
	if !r.succeeds(next.Finish()) || r.succeeds(next.Finish()) || r.succeeds(kv.Job{Queue: "q", ID: next.ID}.Finish()) {
		t.Error("the second worker has not finished the job exactly once")
	}
}

func TestOneJobWakesOneWaiter(t *testing.T) {
	r := newRig(t)
	const waiters = 12
	done := make(chan outcome, waiters)
	for range waiters {
		r.wait(t.Context(), queues.Request{}, done)
	}
	for range waiters / 4 {
		r.add("a")
		r.succeeds(queues.Release(r.want(<-done, "a", 1)))
		job := r.want(<-done, "a", 2)
		r.succeeds(queues.Extend(job, time.Hour))
		r.succeeds(job.Finish())
		r.add("b", "b")
		r.want(<-done, "b", 1)
		r.want(<-done, "b", 1)
	}
	if n := r.takes.Load(); n != 2*waiters || r.waiters.Lines() > 0 {
		t.Errorf("%d waiters made %d takes, want two each; %d lines are left", waiters, n, r.waiters.Lines())
	}
}

func TestWaiterThatHasGoneLosesNoJob(t *testing.T) {
	for when, attempt := range map[string]uint64{"while it waits": 1, "after its claim": 2, "with its lease": 1} {
		t.Run(when, func(t *testing.T) {
			r := newRig(t)
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			_, err := r.session(ctx).Grant(ctx, 1, time.Hour, kv.Idempotency{})
			check.Must(t, err)
			first, second := make(chan outcome, 1), make(chan outcome, 1)
			r.wait(ctx, queues.Request{Lease: 1}, first)
			r.wait(t.Context(), queues.Request{}, second)
			switch when {
			case "while it waits":
				leave()
			case "after its claim":
				r.afterClaim.Store(new(func() { leave() }))
			default:
				check.Must(t, r.session(ctx).Revoke(ctx, 1, kv.Idempotency{}))
			}
			r.add("a")
			if got := <-first; got.err == nil {
				t.Errorf("the first waiter took %+v", got)
			}
			r.want(<-second, "a", attempt)
		})
	}
}

func TestWaiterLooksAgainAfterACompaction(t *testing.T) {
	r := newRig(t)
	r.compactedWatches.Store(1)
	r.want(r.take(t.Context(), queues.Request{Wait: patience}), "missed", 1)
}

func TestRetriedTakeGetsTheSameJob(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	keyed := queues.Request{Attempts: 1, Once: kv.Idempotency{Key: "k"}}
	if got := r.take(ctx, keyed); !queues.IsEmpty(got.err) {
		t.Fatalf("an empty queue: %+v", got)
	}
	r.add("spent", "a", "b")
	r.succeeds(queues.Release(r.want(r.take(ctx, queues.Request{}), "spent", 1)))
	job := r.want(r.take(ctx, keyed), "a", 1)
	if again := r.want(r.take(ctx, keyed), "a", 1); again.Fence != job.Fence || !r.succeeds(job.Finish()) {
		t.Errorf("the fence was %d, and is %d", job.Fence, again.Fence)
	}
	if late := r.take(ctx, keyed); !errors.Is(late.err, kv.ErrConflict) {
		t.Errorf("a late copy: %+v", late)
	}
	if s, err := queues.Status(ctx, r.session(ctx), "q", 1); err != nil || s.Waiting != 1 || s.Taken != 0 || s.Dead != 1 {
		t.Errorf("the status is %+v: %v", s, err)
	}
}

func TestAbandonedTakeLeavesTheJobToItsRetry(t *testing.T) {
	r := newRig(t)
	keyed := queues.Request{Once: kv.Idempotency{Key: "k"}}
	r.add("a")
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	var job kv.Job
	r.afterClaim.Store(new(func() {
		leave()
		job = r.want(r.take(t.Context(), keyed), "a", 1)
	}))
	if got := r.take(ctx, keyed); got.err == nil || !r.succeeds(job.Finish()) {
		t.Errorf("the first copy has ended with %+v, and the retry can't finish", got)
	}
}

func TestUndeliveredJobIsNotLost(t *testing.T) {
	r := newRig(t)
	for key, attempt := range map[string]uint64{"": 2, "k": 1} {
		q := queues.Request{Once: kv.Idempotency{Key: key}}
		r.add("a")
		r.failedGets.Store(1)
		if got := r.take(t.Context(), q); got.err == nil || errors.Is(got.err, kv.ErrOutcomeUnknown) != (key != "") {
			t.Errorf("with the key %q: %+v", key, got)
		}
		r.want(r.take(t.Context(), q), "a", attempt)
	}
}

func TestFailedRetryDoesNotDenyItsClaim(t *testing.T) {
	r := newRig(t)
	keyed := queues.Request{Once: kv.Idempotency{Key: "k"}}
	r.add("a")
	r.want(r.take(t.Context(), keyed), "a", 1) // the node itself retries like this if it loses the leader's response
	r.afterClaim.Store(new(func() { r.failedWrites.Store(1) }))
	if got := r.take(t.Context(), keyed); !errors.Is(got.err, kv.ErrOutcomeUnknown) {
		t.Errorf("the job is claimed, and the take has ended with %+v", got)
	}
	r.want(r.take(t.Context(), keyed), "a", 1)
}

func TestFinishKeepsAJobThatWasPutAgain(t *testing.T) {
	r := newRig(t)
	r.add("old")
	job := r.want(r.take(t.Context(), queues.Request{}), "old", 1)
	done := make(chan outcome, 1)
	r.wait(t.Context(), queues.Request{}, done)
	r.succeeds(kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: job.Key(), Value: []byte("new")}}})
	if !r.succeeds(job.Finish()) {
		t.Error("the worker has lost its claim")
	}
	r.want(<-done, "new", 1)
}

func (r *rig) put(key, value string) {
	r.succeeds(kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: key, Value: []byte(value)}}})
}

func (r *rig) remove(key string) { r.succeeds(kv.Txn{Then: []kv.Op{{Kind: kv.OpDelete, Key: key}}}) }

// spend uses up the first attempt of the next job.
func (r *rig) spend(value string) kv.Job {
	r.t.Helper()
	job := r.want(r.take(r.t.Context(), queues.Request{}), value, 1)
	r.succeeds(queues.Release(job))
	return job
}

func (r *rig) status() kv.QueueStatus {
	s, err := queues.Status(r.t.Context(), r.session(r.t.Context()), "q", 10)
	check.Must(r.t, err)
	return s
}

func TestJobWithTheLongestKeyIsTakenAndSetAside(t *testing.T) {
	r := newRig(t)
	id := strings.Repeat("i", r.maxKeyBytes-len("q/_jobs/"))
	for _, value := range []string{"first", "second"} {
		r.put("q/_jobs/"+id, value)
		r.spend(value)
		r.add("next")
		r.succeeds(r.want(r.take(t.Context(), queues.Request{Attempts: 1}), "next", 1).Finish())
	}
	if s := r.status(); s.Dead != 2 || s.Waiting+s.Taken != 0 {
		t.Errorf("the status is %+v", s)
	}
}

func TestTakePassesAJobThatCannotBeSetAside(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	once := queues.Request{Attempts: 1}
	check.Must(t, r.SetQuota(ctx, kv.DirectoryQuota{Directory: "q/_dead/", Quota: kv.Quota{Keys: 1}}, &request.Trace{}))
	r.put("q/_dead/old", "")
	r.add("spent", "a")
	spent := r.spend("spent")
	r.succeeds(r.want(r.take(ctx, once), "a", 1).Finish())
	if s := r.status(); s.Dead != 1 || s.Waiting+s.Taken != 1 {
		t.Errorf("at the quota, the status is %+v", s)
	}
	r.remove("q/_dead/old")
	r.remove(spent.Claim().Key) // as its expiry does
	if got, s := r.take(ctx, once), r.status(); !queues.IsEmpty(got.err) || s.Dead != 1 || s.Waiting+s.Taken != 0 {
		t.Errorf("below the quota, took %+v, and the status is %+v", got, s)
	}
}

func TestWorkerLosesAJobThatWasDeleted(t *testing.T) {
	r := newRig(t)
	for name, txn := range map[string]func(kv.Job) kv.Txn{
		"finish": func(j kv.Job) kv.Txn { return j.Finish() },
		"extend": func(j kv.Job) kv.Txn { return queues.Extend(j, time.Hour) },
	} {
		for _, replaced := range []bool{false, true} {
			r.add("old")
			job := r.want(r.take(t.Context(), queues.Request{}), "old", 1)
			r.remove(job.Key())
			if replaced {
				r.put(job.Key(), "new")
			}
			if r.succeeds(txn(job)) {
				t.Fatalf("%s has succeeded; replaced: %v", name, replaced)
			}
			if replaced {
				r.want(r.take(t.Context(), queues.Request{}), "new", 1)
			}
		}
	}
}

// The Go client withdraws a take by using up its idempotency key.
func TestTakeThatHasSetAJobAsideCanBeWithdrawn(t *testing.T) {
	r := newRig(t)
	r.add("spent")
	spent, done := r.spend("spent"), make(chan outcome, 1)
	r.wait(t.Context(), queues.Request{Attempts: 1, Once: kv.Idempotency{Key: "k"}}, done)
	withdraw := queues.Release(spent)
	withdraw.Once = kv.Idempotency{Key: "k", Request: [32]byte{1}}
	r.succeeds(withdraw)
	r.add("a")
	if got := <-done; !errors.Is(got.err, kv.ErrConflict) {
		t.Errorf("the withdrawn take has ended with %+v", got)
	}
	r.want(r.take(t.Context(), queues.Request{}), "a", 1)
}
