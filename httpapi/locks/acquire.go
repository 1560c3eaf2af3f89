package locks

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// Forever is the Wait of a request that only its context ends.
const Forever = time.Duration(math.MaxInt64)

// outagePause is the time between two attempts while there is no leader.
const outagePause = 100 * time.Millisecond

// blockerBytes is the memory of a claim that a waiter watches, without its key.
const blockerBytes = 80

// Request asks for a lock, or campaigns in an election.
type Request struct {
	Name  string
	Lease kv.LeaseID
	// Value is the value of a candidate.
	Value []byte
	// Limit is the number of holders that the request accepts, itself included. 0 means 1.
	Limit int
	// Wait bounds the time in the queue. With 0 the request only tries.
	Wait time.Duration
	// Patient is for clients that would not retry. The request waits on while this node has no leader, and leaves the
	// queue if this node stops.
	Patient bool
	// Once binds all copies of the request to the claim of the first one, so that a late copy can't affect a later claim.
	Once kv.Idempotency
}

// Acquire blocks until the lease holds the lock. ctx ends when the client is gone. While it waits, the call counts as a watch.
//
// A request whose lease is in the queue already takes over that place. A request that fails leaves the queue, unless the
// error asks for a retry on another node, a later request has taken over, or another request may have been granted the
// lock. If no leader responds to that, the request returns first, and leaves once there is one.
// The reasons of its errors are kv.ReasonLockHeld, kv.ReasonNoLease, and kv.ReasonNotHolder if the claim was deleted.
// The last has the code kv.CodeNotFound if that happened before this copy of the request arrived.
func Acquire(ctx context.Context, s gate.Session, r Request) (kv.Claim, error) {
	r.Limit = cmp.Or(r.Limit, 1)
	w := &waiter{Request: r, s: s, claim: kv.Claim{Key: Key(r.Name, r.Lease), Lease: r.Lease, Value: r.Value}}
	if r.Lease == 0 {
		return kv.Claim{}, kv.NoLease(0)
	}
	if r.Wait == 0 { // a try that fails writes nothing, and does not disturb a request of its lease that waits
		q, err := Read(ctx, s, r.Name)
		if err != nil {
			return kv.Claim{}, err
		}
		if index(q.Holders, w.claim) < 0 && (len(q.Waiters) > 0 || len(q.Holders) >= r.Limit) {
			return w.reject(ctx)
		}
	}
	if err := w.join(ctx); err != nil {
		return kv.Claim{}, err
	}
	return w.stay(ctx)
}

// stay blocks until the claim holds the lock, or has left the queue.
func (w *waiter) stay(ctx context.Context) (kv.Claim, error) {
	err := w.wait(ctx)
	if ctx.Err() != nil {
		err = cmp.Or(w.s.Stopping(), ctx.Err())
	}
	switch {
	case err == nil:
		return w.claim, nil
	case !w.Patient && (errors.Is(err, kv.ErrNotReady) || errors.Is(err, kv.ErrNoLeader)):
		return kv.Claim{}, err // the client's retry on another node keeps the place
	case kv.AsError(err).Reason == kv.ReasonNotHolder:
		return kv.Claim{}, cmp.Or(checkLease(ctx, w.s, w.Lease), err)
	}
	held, failed := false, err
	if !isOutage(err) { // else the attempt would delay the client's retry on another node
		held, failed = w.leave(context.WithoutCancel(ctx))
	}
	moved := errors.Is(failed, kv.ErrStandby)
	if isOutage(failed) || moved {
		w.s.Detach(w.leaveAfterOutage)
	}
	switch {
	case moved:
		return kv.Claim{}, errMoved()
	case failed != nil:
		return kv.Claim{}, failed
	case held:
		return w.claim, nil
	}
	return kv.Claim{}, err
}

// leaveAfterOutage retries leave until a leader has responded. The client may have given up. Its claim would then get
// the lock, and keep it for as long as the lease is renewed.
func (w *waiter) leaveAfterOutage(ctx context.Context, s gate.Session) {
	w.s = s
	for wait.For(ctx, outagePause) {
		if s.Fenced() { // an abort gives the writes back
			continue
		}
		if _, err := w.leave(ctx); !isOutage(err) {
			return
		}
	}
}

// waiter is a request in the queue.
type waiter struct {
	Request
	s     gate.Session
	claim kv.Claim
	// stamp is the mod revision that the request gave its key. Each request writes the key before it can be granted the lock,
	// so an unchanged stamp proves that no later request relies on the claim.
	stamp kv.Revision
	// blockers are the claims that the last successful look has found ahead. A node that stops serves no further reads.
	blockers []kv.Claim
}

// get returns a key at rev, or the zero item if it is absent.
func get(ctx context.Context, s gate.Session, key string, rev kv.Revision) (it kv.Item, err error) {
	err = s.Step(func(s gate.Session) error {
		it, err = s.Get(ctx, key, kv.ReadOptions{Revision: rev})
		return err
	})
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Item{}, nil
	}
	return it, err
}

// look reads the queue. It returns no blockers if the claim holds the lock.
func (w *waiter) look(ctx context.Context) (blockers []kv.Claim, rev kv.Revision, err error) {
	q, err := Read(ctx, w.s, w.Name)
	if err != nil {
		return nil, 0, err
	}
	if i := index(q.Waiters, w.claim); i >= 0 {
		blockers = q.blockers(i, w.Limit)
	} else if index(q.Holders, w.claim) < 0 {
		return nil, 0, errLost()
	}
	w.blockers = blockers
	return blockers, q.Revision, nil
}

// wait blocks until the claim holds the lock.
func (w *waiter) wait(ctx context.Context) error {
	blockers, rev, err := w.look(ctx)
	if err == nil && len(blockers) == 0 || err != nil && !w.outlasts(err) {
		return err
	}
	if w.Wait == 0 {
		return cmp.Or(err, w.errHeld())
	}
	life, err := w.s.Linger(w.claim.Key, 2, w.Limit*(blockerBytes+len(w.claim.Key)))
	if err != nil {
		return err
	}
	life, end := context.WithCancelCause(life)
	defer end(nil)
	defer context.AfterFunc(ctx, func() { end(nil) })()
	defer time.AfterFunc(w.Wait, func() { end(w.errHeld()) }).Stop()
	for {
		if err = w.awaitChange(life, blockers, rev); err == nil {
			blockers, rev, err = w.look(life)
		}
		switch {
		case err == nil && len(blockers) == 0:
			return nil
		case err != nil && (!w.outlasts(err) || !wait.For(life, outagePause)):
			return cmp.Or(w.s.Stopping(), context.Cause(life), err)
		}
	}
}

// outlasts reports whether the request waits on after err.
func (w *waiter) outlasts(err error) bool { return w.Patient && isOutage(err) }

// isOutage reports whether err, which may be nil, says that no leader has responded, and that one may.
func isOutage(err error) bool {
	return errors.Is(err, kv.ErrNoLeader) && !kv.AsError(err).Final || errors.Is(err, kv.ErrTimeout) || errors.Is(err, kv.ErrOutcomeUnknown)
}

// awaitChange blocks until the claim or one of its blockers may have been deleted after rev. It watches only those keys, so a
// release wakes the next waiter, not all of them.
func (w *waiter) awaitChange(ctx context.Context, blockers []kv.Claim, rev kv.Revision) error {
	if len(blockers) == 0 { // the last look has failed
		return nil
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	results := make(chan error, 2) // the first one ends the other watch
	follow := func(claims []kv.Claim) {
		results <- w.s.Follow(ctx, watchOf(claims, rev), func(w request.Watcher) error { return awaitDelete(ctx, w, claims) })
		end()
	}
	go follow([]kv.Claim{w.claim})
	follow(blockers)
	err, _ := <-results, <-results
	if errors.Is(err, kv.ErrCompacted) {
		return nil
	}
	return err
}

// watchOf returns the smallest watch of the changes of claims after rev.
func watchOf(claims []kv.Claim, rev kv.Revision) kv.Watch {
	byKey := func(a, b kv.Claim) int { return cmp.Compare(a.Key, b.Key) }
	keys := kv.Range{Start: slices.MinFunc(claims, byKey).Key, End: slices.MaxFunc(claims, byKey).Key + "\x00"}
	return kv.Watch{Range: keys, From: rev + 1, MinRevision: rev}
}

// awaitDelete blocks until one of the claims is deleted, loses its lease, or is replaced by a restore.
func awaitDelete(ctx context.Context, w request.Watcher, claims []kv.Claim) error {
	deletes := func(e *kv.Event) bool {
		i := index(claims, kv.Claim{Key: e.Item.Key})
		return i >= 0 && (e.Type != kv.EventPut || e.Item.Lease != claims[i].Lease)
	}
	for {
		if b, err := w.Next(ctx); err != nil || b.Restored || slices.ContainsFunc(b.Events, deletes) {
			return err
		}
	}
}

// leave deletes the claim unless another request relies on it. It reports whether the claim stays because it holds the lock.
func (w *waiter) leave(ctx context.Context) (held bool, err error) {
	for {
		t := kv.Txn{
			If:   []kv.Cond{w.stamp.Unchanged(w.claim.Key)},
			Then: []kv.Op{{Kind: kv.OpDelete, Key: w.claim.Key}},
		}
		if w.stamp != w.claim.Fence { // an earlier request may be granted the lock, but not while the blockers exist
			if len(w.blockers) == 0 {
				if blockers, _, err := w.look(ctx); err != nil || len(blockers) == 0 {
					return err == nil, err
				}
			}
			for _, b := range w.blockers {
				t.If = append(t.If, b.Held(), attached(b))
			}
		}
		var deleted bool
		err = w.s.Step(func(s gate.Session) error {
			if deleted, err = deleteKey(ctx, s, t); errors.Is(err, kv.ErrForbidden) {
				deleted, err = revokeKey(ctx, s, t, w.claim)
			}
			return err
		})
		if err != nil || deleted {
			return false, err
		}
		if it, err := get(ctx, w.s, w.claim.Key, 0); err != nil || it.ModRevision != w.stamp {
			return false, err
		}
		w.blockers = nil // one of them is gone
	}
}

// checkLease returns an error if the lease has ended, or is not the caller's.
func checkLease(ctx context.Context, s gate.Session, id kv.LeaseID) error {
	return s.Step(func(s gate.Session) error {
		_, err := s.Lease(ctx, id, false)
		return err
	})
}

func (w *waiter) errHeld() error {
	return kv.NotApplied(kv.CodeConflict,
		"%+.64q is held by another lease, and was not free within %s; retry, or wait longer",
		w.Name, kv.FormatDuration(w.Wait)).Because(kv.ReasonLockHeld)
}

func errMoved() error {
	return kv.Errorf(kv.CodeNotReady, "a switch has ended this cluster's writes, and the lease may still be in the "+
		"queue; retry or release at the cluster that takes writes")
}

func errLost() error {
	return kv.NotApplied(kv.CodeConflict, "the lease has lost its place in the queue: "+
		"its key was released or deleted during the wait").Because(kv.ReasonNotHolder)
}
