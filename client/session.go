package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

// DefaultSessionTTL is the default of SessionOptions.TTL.
const DefaultSessionTTL = 10 * time.Second

// ErrSessionEnded matches the error of a Session that is closed, or whose lease has ended or may have ended.
var ErrSessionEnded = errors.New("the session has ended")

// SessionOptions are the options of NewSession.
type SessionOptions struct {
	// TTL is the time to live of the lease: how long others wait after this process has died. Default: DefaultSessionTTL.
	TTL time.Duration
	// Margin makes the session end this long before its lease could end, which leaves time to stop working. It is at most half of TTL.
	Margin time.Duration
}

// Session is a lease that renews itself until it is closed. It is safe for concurrent use.
//
// Invariant (the holder knows first): the session ends before the cluster can let the lease expire. It counts the time to live
// from the moment at which it sent the last successful renewal, on the monotonic clock.
type Session struct {
	c       *Client
	lease   kv.Lease
	margin  time.Duration
	ctx     context.Context
	end     context.CancelCauseFunc
	stopped chan struct{} // closed after the last renewal

	mu       sync.Mutex
	deadline time.Time
	claimed  map[string]chan struct{} // by the name of a lock; closed when the session's claim is gone
}

// NewSession grants a lease and keeps it alive through failures of nodes. ctx bounds only the start. The caller must close the session.
func (c *Client) NewSession(ctx context.Context, o SessionOptions) (*Session, error) {
	ttl := cmp.Or(o.TTL, DefaultSessionTTL)
	if err := kv.CheckLeaseTTL(ttl); err != nil {
		return nil, err
	}
	if o.Margin < 0 || o.Margin > ttl/2 {
		return nil, kv.NotApplied(kv.CodeInvalidArgument, "the margin of a session must be 0 to half of its ttl (%s), not %s", ttl, o.Margin)
	}
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	s := &Session{c: c, margin: o.Margin, stopped: make(chan struct{}), claimed: map[string]chan struct{}{}}
	for {
		sent := time.Now()
		lease, err := c.Grant(ctx, ttl, OnceOptions{})
		if err != nil {
			return nil, err
		}
		s.lease = lease
		// A grant that took long may have ended already. It has no keys, so it is left to expire.
		if time.Since(sent) < 2*s.interval() {
			s.ctx, s.end = context.WithCancelCause(context.WithoutCancel(ctx))
			go s.renew(sent, time.AfterFunc(s.extend(sent), s.expire))
			return s, nil
		}
	}
}

// interval returns the time between two renewals.
func (s *Session) interval() time.Duration { return (s.lease.TTL - s.margin) / 3 }

// extend records a success of the request that was sent at that time, and returns the time until the session ends. It takes
// a hundredth off, because the cluster's clock may run faster.
func (s *Session) extend(sent time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = sent.Add(s.lease.TTL - s.lease.TTL/100)
	return time.Until(s.deadline) - s.margin
}

func (s *Session) expire() {
	s.end(fmt.Errorf("%w: lease %s could not be renewed in time", ErrSessionEnded, s.lease.ID))
}

func (s *Session) renew(sent time.Time, expiry *time.Timer) {
	defer close(s.stopped)
	defer expiry.Stop()
	for pause := time.Until(sent.Add(s.interval())); sleep.For(s.ctx, pause) && s.Err() == nil; {
		sent = time.Now()
		ctx, cancel := context.WithTimeout(s.ctx, min(s.interval(), s.c.timeout))
		_, err := s.c.Renew(ctx, s.lease.ID)
		cancel()
		switch {
		case err == nil:
			expiry.Reset(s.extend(sent))
			pause = time.Until(sent.Add(s.interval()))
		case final(kv.AsError(err)):
			s.end(fmt.Errorf("%w: %w", ErrSessionEnded, err))
		default:
			pause = firstPause
		}
	}
}

// Lease returns the id of the lease, for WriteOptions.Lease and kv.Op.Lease.
func (s *Session) Lease() kv.LeaseID { return s.lease.ID }

// Deadline returns the time before which the lease does not expire. Each renewal moves it.
func (s *Session) Deadline() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deadline
}

// Done returns a channel that is closed when the session ends. An ended session never resumes.
func (s *Session) Done() <-chan struct{} { return s.ctx.Done() }

// Err returns nil while the session lasts, and then an error that matches ErrSessionEnded.
func (s *Session) Err() error {
	if time.Until(s.Deadline()) <= s.margin { // after a pause of the process, the timer may not have fired yet
		s.expire()
	}
	return context.Cause(s.ctx)
}

// Close ends the session and revokes its lease, which releases its locks and deletes its keys. After an error the lease expires by
// itself. Close is idempotent.
func (s *Session) Close(ctx context.Context) error {
	s.end(fmt.Errorf("%w: it was closed", ErrSessionEnded))
	<-s.stopped
	if err := s.c.Revoke(ctx, s.lease.ID, OnceOptions{}); !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	return nil
}
