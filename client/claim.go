package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

var (
	// ErrLocked matches the error of TryLock if the lock is not free.
	ErrLocked = errors.New("the lock is held")
	// ErrNotHeld matches the error of an operation that needs a lock or a leadership which was released, lost or never acquired.
	ErrNotHeld = errors.New("the lock is not held")
)

const (
	locksPath     = "/v1/locks/"
	electionsPath = "/v1/elections/"
	// leaveWait bounds how long a canceled call waits until it has left the queue. Leaving goes on in the background.
	leaveWait = time.Second
)

// Mutex is a lock with a fair queue, held by the lease of a session. It excludes the locks of etcd's clients that have its name.
// It is safe for concurrent use, and not reentrant: the goroutines of one session take a name one after the other.
type Mutex struct{ claimant }

// Mutex returns the lock name. It sends no request.
func (s *Session) Mutex(name string) *Mutex { return s.Semaphore(name, 1) }

// Semaphore returns a lock that up to limit sessions hold at the same time.
func (s *Session) Semaphore(name string, limit int) *Mutex {
	return &Mutex{claimant{s: s, prefix: locksPath, name: name, limit: limit}}
}

// Lock blocks until the session holds the lock, ctx ends, or the session ends. Config.Timeout does not bound it. It keeps its
// place in the queue if a node fails.
func (m *Mutex) Lock(ctx context.Context) error { return m.acquire(ctx, nil, true) }

// TryLock is like Lock, but returns ErrLocked instead of waiting for other holders.
func (m *Mutex) TryLock(ctx context.Context) error { return m.acquire(ctx, nil, false) }

// Unlock releases the lock. It returns ErrNotHeld if the lock was lost, and must be called then too before the next Lock. If
// the cluster can't be reached or has no space, the release goes on in the background.
func (m *Mutex) Unlock(ctx context.Context) error { return m.release(ctx) }

// claimant holds a session's claim of a lock or an election.
type claimant struct {
	s            *Session
	prefix, name string
	limit        int
	last         atomic.Pointer[hold] // nil before the first claim is granted
}

// hold is a granted claim.
type hold struct {
	claim    kv.Claim
	ctx      context.Context
	end      context.CancelCauseFunc
	watch    sync.Once
	released atomic.Bool
}

// namedRequest returns a request for the lock or election name. The request is retried as a read is.
func namedRequest(method, prefix, name, action string) apiCall {
	return apiCall{
		method: method, path: prefix + name + action, rawPath: prefix + escapeKey(name) + action, anyName: name != "",
		query: url.Values{}, header: http.Header{},
	}
}

func (c *claimant) request(method, action string, fence kv.Revision) apiCall {
	r := namedRequest(method, c.prefix, c.name, action)
	r.query.Set("lease", c.s.lease.ID.String())
	setParam(r.query, "fence", fence, formatRevision)
	return r
}

// reserve blocks until no other claimant of the session has the name, because they would share one key.
func (s *Session) reserve(ctx context.Context, name string, wait bool) error {
	for s.Err() == nil && ctx.Err() == nil {
		s.mu.Lock()
		gone := s.claimed[name]
		if gone == nil {
			s.claimed[name] = make(chan struct{})
		}
		s.mu.Unlock()
		switch {
		case gone == nil:
			return nil
		case !wait:
			return ErrLocked
		}
		select {
		case <-gone:
		case <-ctx.Done():
		case <-s.Done():
		}
	}
	return cmp.Or[error](s.Err(), endOfContext(ctx))
}

func (s *Session) unreserve(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.claimed[name])
	delete(s.claimed, name)
}

// acquire blocks until the claim is granted. After an error the session has no claim, or removes it in the background.
func (c *claimant) acquire(ctx context.Context, value []byte, wait bool) error {
	if !wait {
		var cancel context.CancelFunc
		ctx, cancel = c.s.c.bounded(ctx)
		defer cancel()
	}
	if err := c.s.reserve(ctx, c.name, wait); err != nil {
		return err
	}
	var claim kv.Claim
	var err error
	responded := make(chan struct{})
	go func() {
		defer close(responded)
		claim, err = c.ask(ctx, value, wait)
	}()
	var failure error
	select {
	case <-responded:
		if failure = cmp.Or(c.s.Err(), err); failure == nil {
			h := &hold{claim: claim}
			h.ctx, h.end = context.WithCancelCause(c.s.ctx)
			c.last.Store(h)
			return nil
		}
		if errors.Is(failure, ErrLocked) { // the node has removed the claim
			c.s.unreserve(c.name)
			return failure
		}
	case <-ctx.Done():
		failure = endOfContext(ctx)
	}
	left := make(chan struct{})
	go func() {
		defer close(left)
		c.interrupt(responded)
		c.leave(claim.Fence)
	}()
	select {
	case <-left:
	case <-time.After(leaveWait):
	}
	return failure
}

// ask sends the claim until a node decides it or the session ends. A repeated request keeps its place in the queue.
// Its idempotency key keeps a copy that arrives after the decision from having an effect.
func (c *claimant) ask(caller context.Context, value []byte, block bool) (kv.Claim, error) {
	r := c.request(http.MethodPost, "", 0)
	r.body, r.untimed = value, true
	// A single endpoint may be a load balancer, where a probe says nothing about the node that has the request.
	r.overdue, r.waits = c.awaitOverdue, len(c.s.c.endpoints) > 1
	r.query.Set("timeout", "0")
	if block {
		r.query.Set("timeout", "never")
	}
	if c.limit != 1 {
		r.query.Set("limit", strconv.Itoa(c.limit))
	}
	if err := r.check(); err != nil {
		return kv.Claim{}, err
	}
	r.header.Set(headerIdempotencyKey, rand.Text()) // without setOnce, which would bound the wait
	for {
		a, err := c.s.c.doUnbounded(c.s.ctx, r)
		if err == nil {
			claim, err := r.claim(a)
			claim.Lease, claim.Value = c.s.lease.ID, value
			return claim, err
		}
		e := kv.AsError(err)
		if e.Code == kv.CodeNotFound && e.Reason == kv.ReasonNotHolder && caller.Err() == nil {
			r.header = r.header.Clone() // an earlier attempt has left the queue, as when its connection broke
			r.header.Set(headerIdempotencyKey, rand.Text())
			continue
		}
		if final(e) || !wait.For(c.s.ctx, 4*firstPause) {
			return kv.Claim{}, c.explain(err)
		}
	}
}

func (r *apiCall) claim(a *response) (kv.Claim, error) {
	var f wire.Claim
	if err := r.decode(a, &f); err != nil {
		return kv.Claim{}, err
	}
	claim, err := f.Claim()
	if err != nil {
		return kv.Claim{}, r.unreadable(a, err)
	}
	return claim, nil
}

// explain makes the error of a node match the errors of this package.
func (c *claimant) explain(err error) error {
	e, ok := errors.AsType[*kv.Error](err)
	if !ok {
		return err
	}
	switch e.Reason {
	case kv.ReasonLockHeld:
		e.Err = ErrLocked
	case kv.ReasonNotHolder:
		e.Err = ErrNotHeld
	case kv.ReasonNoLease:
		e.Err = ErrSessionEnded
		c.s.end(e)
	}
	return e
}

// remove deletes the claim with that fence. If fence is 0, it reads the fence first.
//
// Invariant (one holder): every removal names a fence, because it may arrive after the session has claimed the lock
// again.
func (c *claimant) remove(ctx context.Context, fence kv.Revision) error {
	if fence == 0 {
		item, _, err := c.s.c.Get(ctx, kv.ClaimKey(c.name, c.s.lease.ID), kv.ReadOptions{})
		if err != nil || item.Lease != c.s.lease.ID {
			return err
		}
		fence = item.CreateRevision
	}
	r := c.request(http.MethodDelete, "", fence)
	if c.prefix == electionsPath {
		r = c.request(http.MethodPost, "/resign", fence)
	}
	r.setOnce("")
	return c.explain(c.s.c.call(ctx, r, nil))
}

// interrupt ends a waiting request by removing its claim. A removal can overtake the request, so interrupt repeats it
// until the request has ended.
func (c *claimant) interrupt(responded <-chan struct{}) {
	for {
		select {
		case <-responded:
			return
		default:
		}
		_ = c.remove(c.s.ctx, 0) // leave decides
		select {
		case <-responded:
		case <-time.After(4 * firstPause):
		}
	}
}

// leave removes a claim that nobody uses, because it would block the lock for as long as the session lasts. The name
// stays reserved until the claim is gone. Otherwise the next request would take over the claim, and with it the fence.
func (c *claimant) leave(fence kv.Revision) {
	defer c.s.unreserve(c.name)
	for pause := 4 * firstPause; c.s.Err() == nil; pause = min(2*pause, longestPause) {
		if !mayRemoveLater(c.remove(c.s.ctx, fence)) {
			return
		}
		wait.For(c.s.ctx, pause)
	}
}

// mayRemoveLater reports whether a claim is still there after err, and a later removal may succeed. A token that may
// not delete needs space to remove a claim.
func mayRemoveLater(err error) bool {
	return transient(err) || errors.Is(err, kv.ErrDiskFull) || errors.Is(err, kv.ErrQuotaExceeded)
}

func (c *claimant) release(ctx context.Context) error {
	h := c.last.Load()
	if h == nil || h.released.Swap(true) {
		return ErrNotHeld
	}
	h.end(ErrNotHeld)
	err := c.remove(ctx, h.claim.Fence)
	if mayRemoveLater(err) {
		go c.leave(h.claim.Fence)
	} else {
		c.s.unreserve(c.name)
	}
	return err
}

// Claim returns the claim that was granted last, or the zero value. Its Fence is higher than that of every earlier holder. Its
// method Held returns the condition with which a transaction demands that the claim still holds.
func (c *claimant) Claim() kv.Claim {
	if h := c.last.Load(); h != nil {
		return h.claim
	}
	return kv.Claim{}
}

// Context returns a context that ends when the claim that was granted last is released or deleted, or the session ends.
// context.Cause then matches ErrNotHeld or ErrSessionEnded.
func (c *claimant) Context() context.Context {
	h := c.last.Load()
	if h == nil {
		ctx, end := context.WithCancelCause(context.Background())
		end(ErrNotHeld)
		return ctx
	}
	h.watch.Do(func() { go c.watch(h) })
	return h.ctx
}

// watch ends h when its key is deleted or loses its lease. It also reads the key at intervals, because a watch may hang
// or be refused.
func (c *claimant) watch(h *hold) {
	for h.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(h.ctx, min(c.s.interval(), watchIdle))
		item, rev, err := c.s.c.Get(ctx, h.claim.Key, kv.ReadOptions{})
		same := item.CreateRevision == h.claim.Fence && item.Lease == h.claim.Lease
		if err == nil && !same || errors.Is(err, kv.ErrNotFound) {
			h.end(ErrNotHeld)
		}
		if err != nil || c.s.c.awaitChange(ctx, h.claim.Key, rev) != nil {
			<-ctx.Done()
		}
		cancel()
	}
}

// awaitChange blocks until key changes after rev.
func (c *Client) awaitChange(ctx context.Context, key string, rev kv.Revision) error {
	w, err := c.Watch(ctx, KeyRange(key), WatchOptions{From: rev + 1})
	if err != nil {
		return err
	}
	defer w.Close()
	_, err = w.Next(ctx)
	return err
}
