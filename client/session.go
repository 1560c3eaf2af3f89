package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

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
	*keeper
	c     *Client
	lease kv.Lease

	mu      sync.Mutex
	claimed map[string]chan struct{} // by the name of a lock; closed when the session's claim is gone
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
	for {
		sent := time.Now()
		lease, err := c.Grant(ctx, ttl, OnceOptions{})
		if err != nil {
			return nil, err
		}
		k := &keeper{ttl: lease.TTL, margin: o.Margin, timeout: c.timeout, ended: ErrSessionEnded}
		k.name = "lease " + lease.ID.String()
		k.renew = func(ctx context.Context) error {
			_, err := c.Renew(ctx, lease.ID)
			return err
		}
		// A grant that took long may have ended already. It has no keys, so it is left to expire.
		if time.Since(sent) < 2*k.interval() {
			k.start(ctx, sent)
			return &Session{keeper: k, c: c, lease: lease, claimed: map[string]chan struct{}{}}, nil
		}
	}
}

// Lease returns the id of the lease, for WriteOptions.Lease and kv.Op.Lease.
func (s *Session) Lease() kv.LeaseID { return s.lease.ID }

// Deadline returns the time before which the lease does not expire. Each renewal moves it.
func (s *Session) Deadline() time.Time { return s.expiry() }

// Done returns a channel that is closed when the session ends. An ended session never resumes.
func (s *Session) Done() <-chan struct{} { return s.ctx.Done() }

// Err returns nil while the session lasts, and then an error that matches ErrSessionEnded.
func (s *Session) Err() error { return s.err() }

// Close ends the session and revokes its lease, which releases its locks and deletes its keys. After an error the lease expires by
// itself. Close is idempotent.
func (s *Session) Close(ctx context.Context) error {
	s.stop(fmt.Errorf("%w: it was closed", ErrSessionEnded))
	if err := s.c.Revoke(ctx, s.lease.ID, OnceOptions{}); !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	return nil
}
