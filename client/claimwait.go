package client

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/wire"
)

const (
	// responseGrace is the time that a response may take after the cluster has decided the request.
	responseGrace = 2 * time.Second
	// pausePerWaiter bounds how often all waiters of a lock together read its queue.
	pausePerWaiter = 100 * time.Millisecond
)

// awaitOverdue returns when the session is no waiter although its request has no response, or when ctx ends. The
// request is then at a node that hangs. The lease may hold the lock, and the session would renew it through other nodes
// for ever.
//
// The reads are rare and have no retries, because they share the client's limit of requests with the renewals.
// It reads the queue about once in the session's time to live, and at least every 30 s unless the queue is long.
func (c *claimant) awaitOverdue(ctx context.Context) {
	shortest := max(min(4*c.s.interval(), watchIdle), responseGrace)
	own := func(waiter wire.Claim) bool { return waiter.Lease == wire.LeaseID(c.s.lease.ID) }
	for pause := shortest; wait.For(ctx, pause); {
		queue, ok := c.readQueue(ctx)
		if ok && !slices.ContainsFunc(queue.Waiters, own) {
			wait.For(ctx, responseGrace)
			return
		}
		if ok {
			pause = max(shortest, time.Duration(len(queue.Waiters))*pausePerWaiter)
		}
	}
}

// readQueue makes one attempt to read the queue of the lock.
func (c *claimant) readQueue(ctx context.Context) (queue wire.Lock, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, c.s.c.timeout)
	defer cancel()
	r := namedRequest(http.MethodGet, locksPath, c.name, "")
	a, v := c.s.c.try(ctx, c.s.c.order(false)[0], &r, 0)
	ok = v.err == nil && r.decode(a, &queue) == nil
	return queue, ok
}
