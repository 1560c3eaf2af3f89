package locks_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/locks"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/testnode"
)

// rig is a gate in front of a real node. It wraps the session of that gate, so that tests can count and
// interleave operations.
type rig struct {
	*replica.Session
	t       *testing.T
	gate    *gate.Gate
	replica *replica.Replica

	scans, watches atomic.Int64
	// beforeDelete runs once, before the next transaction that deletes a key.
	beforeDelete atomic.Pointer[func()]
	// beforeWatch runs once, before the next watch begins.
	beforeWatch atomic.Pointer[func()]
	// lostDeletes and leaderlessScans are the numbers of the next such operations that fail.
	lostDeletes, leaderlessScans atomic.Int64
	// stopping makes reads fail, as on a node that stops.
	stopping atomic.Bool
	patient  bool // of the requests that enqueue makes
}

// newRig returns a rig with the leases 1 to 9.
func newRig(t *testing.T) *rig {
	t.Parallel()
	n := testnode.Start(t)
	r := &rig{Session: n.Replica().Own(), t: t, replica: n.Replica()}
	faults := gate.Faults{Wrap: func(*replica.Session) gate.Operations { return r }}
	login := func(context.Context, string) (*replica.Session, error) { return r.Session, nil }
	r.gate = gate.New(gate.Config{Store: n.Replica(), Login: login, Faults: faults})
	for id := kv.LeaseID(1); id <= 9; id++ {
		r.must(func(s gate.Session) error {
			_, err := s.Grant(t.Context(), id, time.Hour, kv.Idempotency{})
			return err
		})
	}
	return r
}

func (r *rig) Scan(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *request.Trace) (request.Scanner, error) {
	r.scans.Add(1)
	if r.leaderlessScans.Add(-1) >= 0 {
		return nil, kv.NotApplied(kv.CodeNoLeader, "no leader")
	}
	if r.stopping.Load() {
		return nil, kv.ErrNotReady
	}
	return r.Session.Scan(ctx, q, o, w)
}

func (r *rig) Lease(
	ctx context.Context, id kv.LeaseID, keys bool, admit request.Admit, w *request.Trace,
) (kv.Lease, kv.Revision, error) {
	if r.stopping.Load() {
		return kv.Lease{}, 0, kv.ErrNotReady
	}
	return r.Session.Lease(ctx, id, keys, admit, w)
}

func (r *rig) Watch(ctx context.Context, q kv.Watch) (replica.Dozer, error) {
	defer r.watches.Add(1)
	if f := r.beforeWatch.Swap(nil); f != nil {
		(*f)()
	}
	return r.Session.Watch(ctx, q)
}

func (r *rig) Begin(_ *replica.Call, t kv.Txn, w *request.Trace) replica.Write {
	return testnode.WriteFunc(func(ctx context.Context) (kv.TxnResult, error) { return r.Txn(ctx, t, w) })
}

func (r *rig) Txn(ctx context.Context, t kv.Txn, w *request.Trace) (kv.TxnResult, error) {
	if t.Then[0].Kind == kv.OpDelete {
		if f := r.beforeDelete.Swap(nil); f != nil {
			(*f)()
		}
		if r.lostDeletes.Add(-1) >= 0 {
			return kv.TxnResult{}, kv.Unknown(nil, "the leader has not responded")
		}
	}
	return r.Session.Txn(ctx, t, w)
}

func (r *rig) call(ctx context.Context, f func(gate.Session) error) error {
	c := r.gate.Begin(ctx, gate.Request{Operation: gate.Operation{Route: "test"}})
	defer c.End()
	s, err := c.Admit()
	if err != nil {
		return err
	}
	return f(s)
}

func (r *rig) must(f func(gate.Session) error) {
	r.t.Helper()
	if err := r.call(r.t.Context(), f); err != nil {
		r.t.Error(err)
	}
}

func (r *rig) acquire(ctx context.Context, q locks.Request) (c kv.Claim, err error) {
	err = r.call(ctx, func(s gate.Session) error {
		c, err = locks.Acquire(ctx, s, q)
		return err
	})
	return c, err
}

// try tries the lock "l", and checks the reason of the failure; "" is success.
func (r *rig) try(lease kv.LeaseID, limit int, want kv.Reason) kv.Claim {
	r.t.Helper()
	c, err := r.acquire(r.t.Context(), locks.Request{Name: "l", Lease: lease, Limit: limit})
	if reasonOf(err) != want {
		r.t.Errorf("lease %d with limit %d: %v, want %q", lease, limit, err, want)
	}
	return c
}

func reasonOf(err error) kv.Reason {
	if err == nil {
		return ""
	}
	if e := kv.AsError(err); e.Reason != "" {
		return e.Reason
	}
	return "other"
}

// pending is a request that waits for the lock "l".
type pending struct {
	vanish context.CancelFunc
	done   chan struct{}
	claim  kv.Claim
	err    error
}

// enqueue starts a request, and returns when it watches its own key and its blockers.
func (r *rig) enqueue(lease kv.LeaseID, limit int) *pending {
	r.t.Helper()
	ctx, cancel := context.WithCancel(r.t.Context())
	p, before := &pending{vanish: cancel, done: make(chan struct{})}, r.watches.Load()
	go func() {
		defer close(p.done)
		value := fmt.Append(nil, "v", int(lease))
		p.claim, p.err = r.acquire(ctx, locks.Request{Name: "l", Lease: lease, Limit: limit, Wait: locks.Forever, Value: value, Patient: r.patient})
	}()
	r.t.Cleanup(func() { <-p.done })
	for r.watches.Load() < before+2 {
		select {
		case <-p.done:
			r.t.Fatalf("lease %d did not wait: %v", lease, p.err)
		default:
			wait.For(ctx, time.Millisecond)
		}
	}
	return p
}

// ends waits for p, and checks the reason of its failure; "" is success.
func (r *rig) ends(p *pending, want kv.Reason) kv.Claim {
	r.t.Helper()
	select {
	case <-p.done:
	case <-time.After(30 * time.Second):
		r.t.Fatalf("the request still waits; the queue is %s", r.queue())
	}
	if reasonOf(p.err) != want {
		r.t.Fatalf("the request ended with %v, want %q", p.err, want)
	}
	return p.claim
}

func (r *rig) release(lease kv.LeaseID) {
	r.t.Helper()
	r.must(func(s gate.Session) error {
		existed, err := locks.Release(r.t.Context(), s, kv.Claim{Key: locks.Key("l", lease)}, kv.Idempotency{})
		if err == nil && !existed {
			err = fmt.Errorf("lease %d had no claim", lease)
		}
		return err
	})
}

func (r *rig) revoke(lease kv.LeaseID) {
	r.t.Helper()
	r.must(func(s gate.Session) error { return s.Revoke(r.t.Context(), lease, kv.Idempotency{}) })
}

// queue returns the leases of the lock "l" as "HOLDERS|WAITERS".
func (r *rig) queue() (text string) {
	r.t.Helper()
	r.must(func(s gate.Session) error {
		q, err := locks.Read(r.t.Context(), s, "l")
		for _, c := range slices.Concat(q.Holders, []kv.Claim{{Key: "|"}}, q.Waiters) {
			text += strings.TrimPrefix(c.Key, "l/")
		}
		return err
	})
	return text
}

func (r *rig) wantQueue(want string) {
	r.t.Helper()
	if got := r.queue(); got != want {
		r.t.Fatalf("the queue is %s, want %s", got, want)
	}
}

// awaitQueue waits for a removal in the background.
func (r *rig) awaitQueue(want string) {
	r.t.Helper()
	for end := time.Now().Add(10 * time.Second); r.queue() != want && time.Now().Before(end); {
		wait.For(r.t.Context(), 10*time.Millisecond)
	}
	r.wantQueue(want)
}

func TestWaitersAreServedInOrderAndWokenOneByOne(t *testing.T) {
	r := newRig(t)
	last := r.try(5, 1, "")
	var waiters []*pending
	for _, lease := range []kv.LeaseID{9, 1, 7, 3, 8} {
		waiters = append(waiters, r.enqueue(lease, 1))
	}
	r.wantQueue("5|91738")
	if calls, watches := r.gate.Calls.Used(), r.gate.Watches.Used(); calls != 0 || watches != 5 {
		t.Errorf("5 waiters count as %d calls and %d watches", calls, watches)
	}
	before := r.scans.Load()
	for _, p := range waiters {
		r.release(last.Lease)
		next := r.ends(p, "")
		if next.Fence <= last.Fence {
			t.Errorf("fence %d follows %d", next.Fence, last.Fence)
		}
		last = next
	}
	if n := r.scans.Load() - before; n != 5 {
		t.Errorf("5 releases caused %d reads of the queue", n)
	}
}

func TestHoldersNeverExceedTheLimit(t *testing.T) {
	r := newRig(t)
	for _, limit := range []int{1, 3} {
		var inside, granted atomic.Int64
		var all sync.WaitGroup
		for lease := kv.LeaseID(1); lease <= 8; lease++ {
			all.Go(func() {
				for round := range 6 { // some requests only try, and some give up
					patience := []time.Duration{locks.Forever, 0, time.Millisecond}[(round+int(lease))%3]
					_, err := r.acquire(t.Context(), locks.Request{Name: "l", Lease: lease, Limit: limit, Wait: patience})
					if patience != locks.Forever && reasonOf(err) == kv.ReasonLockHeld {
						continue
					}
					if n := inside.Add(1); err != nil || n > int64(limit) {
						t.Errorf("%d holders with limit %d: %v", n, limit, err)
					}
					granted.Add(1)
					wait.For(t.Context(), 5*time.Millisecond)
					inside.Add(-1)
					r.release(lease)
				}
			})
		}
		if all.Wait(); granted.Load() < 16 {
			t.Errorf("only %d requests were granted", granted.Load())
		}
		r.wantQueue("|")
	}
}

func TestSemaphoreRespectsTheLowestLimit(t *testing.T) {
	r := newRig(t)
	r.try(1, 3, "")
	r.try(2, 2, "")
	r.try(3, 3, kv.ReasonLockHeld) // lease 2 accepts only two holders
	r.try(1, 1, "other")           // a lease keeps its limit
	third, mutex, last := r.enqueue(3, 3), r.enqueue(4, 1), r.enqueue(5, 3)
	r.wantQueue("12|345")
	r.release(1) // not the claim directly ahead
	r.ends(third, "")
	r.wantQueue("23|45")
	r.release(3)
	r.release(2)
	r.ends(mutex, "")
	r.wantQueue("4|5")
	r.release(4)
	r.ends(last, "")
}

func TestWaiterLearnsThatItHasLostItsPlace(t *testing.T) {
	r := newRig(t)
	r.try(1, 1, "")
	ended, released, both, last := r.enqueue(2, 1), r.enqueue(3, 1), r.enqueue(4, 1), r.enqueue(5, 1)
	r.revoke(2)
	r.ends(ended, kv.ReasonNoLease)
	r.try(2, 1, kv.ReasonNoLease)
	r.release(3)
	r.ends(released, kv.ReasonNotHolder)
	r.wantQueue("1|45")
	r.must(func(s gate.Session) error { // the blocker and the waiter go in one revision
		_, err := s.Txn(t.Context(), kv.Txn{Then: []kv.Op{{Kind: kv.OpDeleteRange, Range: kv.Range{Start: "l/1", End: "l/5"}}}})
		return err
	})
	r.ends(both, kv.ReasonNotHolder)
	r.ends(last, "")
}

func TestFailedRequestsLeaveTheQueue(t *testing.T) {
	r := newRig(t)
	held := r.try(1, 1, "")
	if _, err := r.acquire(t.Context(), locks.Request{Name: "l", Lease: 2, Wait: time.Millisecond}); reasonOf(err) != kv.ReasonLockHeld {
		t.Errorf("after the timeout: %v", err)
	}
	gone := r.enqueue(3, 1)
	r.try(3, 1, kv.ReasonLockHeld) // does not disturb the waiter
	r.wantQueue("1|3")
	gone.vanish()
	r.ends(gone, "other")
	r.wantQueue("1|")
	if again := r.try(1, 1, ""); again.Fence != held.Fence {
		t.Errorf("the holder's fence changed from %d to %d", held.Fence, again.Fence)
	}
}

func TestClientThatIsGoneLeavesTheQueueAfterAnOutage(t *testing.T) {
	r := newRig(t)
	r.try(1, 1, "")
	gone := r.enqueue(2, 1)
	r.lostDeletes.Store(2)
	gone.vanish()
	r.ends(gone, "other")
	r.awaitQueue("1|")
}

func TestRequestThatTimesOutInAnOutageLeavesTheQueueAfterIt(t *testing.T) {
	r := newRig(t)
	r.try(1, 1, "")
	r.lostDeletes.Store(2)
	if _, err := r.acquire(t.Context(), locks.Request{Name: "l", Lease: 2, Wait: time.Millisecond}); reasonOf(err) != "other" {
		t.Errorf("the request returns %v", err)
	}
	r.awaitQueue("1|")
}

func TestRetryAfterAnOutageKeepsItsPlace(t *testing.T) {
	r := newRig(t)
	r.try(1, 1, "")
	r.leaderlessScans.Store(1)
	if _, err := r.acquire(t.Context(), locks.Request{Name: "l", Lease: 2, Wait: locks.Forever}); err == nil {
		t.Fatal("the request has not failed")
	}
	r.enqueue(3, 1)
	retry := r.enqueue(2, 1)
	r.release(1)
	r.ends(retry, "")
	r.wantQueue("2|3")
}

func TestWaiterOutlastsACompaction(t *testing.T) {
	r := newRig(t)
	r.try(1, 1, "")
	r.beforeWatch.Store(new(func() {
		r.release(1)
		r.must(func(s gate.Session) error {
			res, err := s.Txn(t.Context(), kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "other"}}})
			if err == nil {
				_, err = s.Compact(t.Context(), res.Revision)
			}
			return err
		})
	}))
	if _, err := r.acquire(t.Context(), locks.Request{Name: "l", Lease: 2, Wait: locks.Forever}); err != nil {
		t.Error(err)
	}
}

func TestOnlyAPatientWaiterOutlastsAnOutage(t *testing.T) {
	r := newRig(t)
	for _, patient := range []bool{false, true} {
		r.leaderlessScans.Store(2)
		_, err := r.acquire(t.Context(), locks.Request{Name: "l", Lease: 1, Wait: locks.Forever, Patient: patient})
		if patient && err != nil || !patient && !errors.Is(err, kv.ErrNoLeader) {
			t.Errorf("patient %t: %v", patient, err)
		}
	}
}

func TestPatientWaiterLeavesTheQueueWhenItsNodeStops(t *testing.T) {
	r := newRig(t)
	r.try(1, 1, "")
	r.beforeWatch.Store(new(func() { r.gate.Drain() }))
	_, err := r.acquire(t.Context(), locks.Request{Name: "l", Lease: 2, Wait: locks.Forever, Patient: true})
	if !errors.Is(err, kv.ErrNotReady) {
		t.Errorf("the waiter got %v", err)
	}
	r.wantQueue("1|")
}

func TestRetryKeepsItsPlace(t *testing.T) {
	r := newRig(t)
	r.try(1, 1, "")
	first, other, retry := r.enqueue(2, 1), r.enqueue(3, 1), r.enqueue(2, 1)
	first.vanish()
	r.ends(first, "other")
	r.wantQueue("1|23")
	r.gate.Drain()
	r.ends(retry, "other")
	r.ends(other, "other")
	if !errors.Is(retry.err, kv.ErrNotReady) {
		t.Errorf("a waiter on a node that stops: %v", retry.err)
	}
	r.wantQueue("1|23")
}

func TestLeavingNeverDropsALockThatAnotherRequestWasGranted(t *testing.T) {
	r := newRig(t)
	r.try(1, 1, "")
	// The first request is granted the lock while its retry leaves.
	first, retry := r.enqueue(2, 1), r.enqueue(2, 1)
	r.beforeDelete.Store(new(func() {
		r.release(1)
		<-first.done
	}))
	retry.vanish()
	<-retry.done
	r.ends(first, "")
	r.wantQueue("2|")
	// The retry is granted the lock while the first request leaves.
	first = r.enqueue(3, 1)
	r.beforeDelete.Store(new(func() {
		r.release(2)
		r.try(3, 1, "")
	}))
	first.vanish()
	r.ends(first, "other")
	r.wantQueue("3|")
}

func TestOtherKeysBelowTheNameAreNoClaims(t *testing.T) {
	r := newRig(t)
	if _, err := r.acquire(t.Context(), locks.Request{Name: "l/b", Lease: 1}); err != nil {
		t.Fatal(err)
	}
	r.put("l/config", 0)
	r.put("l/1001", 0)
	r.put("l/3", 4)
	r.try(2, 1, "")
	r.must(func(s gate.Session) error {
		_, err := s.Grant(t.Context(), -0x1f, time.Hour, kv.Idempotency{})
		return err
	})
	r.put("l/-1f", -0x1f) // as etcd's client spells a negative id
	r.wantQueue("2|-1f")
}

func (r *rig) put(key string, lease kv.LeaseID) {
	r.t.Helper()
	r.must(func(s gate.Session) error {
		_, err := s.Txn(r.t.Context(), kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: key, Lease: lease}}})
		return err
	})
}

func TestLocksNeitherOverwriteNorDeleteData(t *testing.T) {
	r := newRig(t)
	r.put("l/1", 0)
	r.try(1, 1, "other")
	r.must(func(s gate.Session) error {
		existed, err := locks.Release(t.Context(), s, kv.Claim{Key: "l/1", Lease: 1}, kv.Idempotency{})
		if it, failed := s.Get(t.Context(), "l/1", kv.ReadOptions{}); existed || it.Version != 1 {
			t.Errorf("released: %t; the data is %+v: %v", existed, it, failed)
		}
		return err
	})
}

func TestClaimEndsWhenItsKeyLosesItsLease(t *testing.T) {
	r := newRig(t)
	r.try(1, 1, "")
	next := r.enqueue(2, 1)
	r.put("l/1", 0)
	r.ends(next, "")
	r.wantQueue("2|")
}

func TestObserverSeesEveryLeaderAndValue(t *testing.T) {
	r := newRig(t)
	seen, ended := make(chan string), make(chan error)
	go func() {
		ended <- r.call(t.Context(), func(s gate.Session) error {
			return locks.Observe(t.Context(), s, "l", 0, func(o locks.Observation) error {
				seen <- fmt.Sprintf("%s=%s", o.Leader.Key, o.Leader.Value)
				return nil
			})
		})
	}()
	got := []string{<-seen} // the observer then lags until all changes are made
	proclaim := func(lease kv.LeaseID, value string, want kv.Reason) {
		err := r.call(t.Context(), func(s gate.Session) error {
			_, err := locks.Proclaim(t.Context(), s, "l", kv.Claim{Key: locks.Key("l", lease), Lease: lease, Value: []byte(value)})
			return err
		})
		if reasonOf(err) != want {
			t.Errorf("lease %d proclaims %s: %v", lease, value, err)
		}
	}
	r.put("l/1001", 0)
	r.try(1, 1, "")
	second := r.enqueue(2, 1)
	proclaim(2, "early", kv.ReasonNotHolder)
	proclaim(1, "a", "")
	r.revoke(1)
	r.ends(second, "")
	proclaim(1, "late", kv.ReasonNotHolder)
	proclaim(2, "b", "")
	r.release(2)
	want := []string{"=", "l/1=", "l/1=a", "l/2=v2", "l/2=b", "="}
	for len(got) < 2 || got[len(got)-1] != "=" {
		got = append(got, <-seen)
	}
	if !slices.Equal(got, want) {
		t.Errorf("observed %q, want %q", got, want)
	}
	r.gate.Drain()
	if err := <-ended; !errors.Is(err, kv.ErrNotReady) {
		t.Errorf("an observer on a node that stops: %v", err)
	}
}
