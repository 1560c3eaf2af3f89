package client

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// keeper renews something with a time to live: the lease of a session, or the claim of a job.
//
// Invariant (the holder knows first): ctx ends before the cluster can let the time to live expire. The keeper counts
// that time from the moment at which it sent the last successful renewal, on the monotonic clock.
type keeper struct {
	name        string // such as "lease 7"
	ttl, margin time.Duration
	renew       func(context.Context) error
	timeout     time.Duration // of one renewal
	ended       error         // the cause of ctx matches it if the renewals have failed

	ctx     context.Context
	end     context.CancelCauseFunc
	stopped chan struct{} // closed after the last renewal

	mu       sync.Mutex
	deadline time.Time
}

// start begins the renewals. sent is the time of the request that began the time to live. k.ctx gets the values of
// ctx, and outlasts it. The caller must call stop.
func (k *keeper) start(ctx context.Context, sent time.Time) {
	k.ctx, k.end = context.WithCancelCause(context.WithoutCancel(ctx))
	k.stopped = make(chan struct{})
	go k.run(sent, time.AfterFunc(k.extend(sent), k.expire))
}

// stop ends k.ctx, and waits for the last renewal.
func (k *keeper) stop(cause error) {
	k.end(cause)
	<-k.stopped
}

// interval returns the time between two renewals.
func (k *keeper) interval() time.Duration { return (k.ttl - k.margin) / 3 }

// extend records a success of the request that was sent at that time, and returns the time until k.ctx ends. It takes
// a hundredth off, because the cluster's clock may run faster.
func (k *keeper) extend(sent time.Time) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.deadline = sent.Add(k.ttl - k.ttl/100)
	return time.Until(k.deadline) - k.margin
}

func (k *keeper) expire() { k.end(fmt.Errorf("%w: %s could not be renewed in time", k.ended, k.name)) }

func (k *keeper) run(sent time.Time, expiry *time.Timer) {
	defer close(k.stopped)
	defer expiry.Stop()
	for pause := time.Until(sent.Add(k.interval())); wait.For(k.ctx, pause) && k.err() == nil; {
		sent = time.Now()
		switch err := k.renewOnce(k.ctx); {
		case err == nil:
			expiry.Reset(k.extend(sent))
			pause = time.Until(sent.Add(k.interval()))
		case transient(err):
			pause = firstPause
		default:
			k.end(fmt.Errorf("%w: %w", k.ended, err))
		}
	}
}

func (k *keeper) renewOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, min(k.interval(), k.timeout))
	defer cancel()
	return k.renew(ctx)
}

// expiry returns the time before which the time to live does not expire.
func (k *keeper) expiry() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.deadline
}

// err returns the cause of k.ctx.
func (k *keeper) err() error {
	if time.Until(k.expiry()) <= k.margin { // after a pause of the process, the timer may not have fired yet
		k.expire()
	}
	return context.Cause(k.ctx)
}

// transient reports whether a request that is safe to repeat may succeed later, after it has failed with err.
func transient(err error) bool {
	if err == nil {
		return false
	}
	e := kv.AsError(err)
	return e.Outcome == kv.OutcomeUnknown || !final(e)
}
