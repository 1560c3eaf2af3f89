package gate

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/settkv/sett/kv"
)

// leaseBackend is a Backend with leases. Each method returns the store's revision too, also together with kv.NoLease.
type leaseBackend interface {
	Grant(ctx context.Context, id kv.LeaseID, ttl time.Duration, once kv.Idempotency, w *kv.Trace) (l kv.Lease, rev kv.Revision, replayed bool, err error)
	Renew(ctx context.Context, id kv.LeaseID, w *kv.Trace) (kv.Lease, kv.Revision, error)
	Revoke(ctx context.Context, id kv.LeaseID, once kv.Idempotency, w *kv.Trace) (rev kv.Revision, replayed bool, err error)
	Lease(ctx context.Context, id kv.LeaseID, keys bool, admit kv.Admit, w *kv.Trace) (kv.Lease, kv.Revision, error)
	Leases(ctx context.Context, after kv.LeaseID, limit int, w *kv.Trace) (list []kv.Lease, more bool, rev kv.Revision, err error)
}

// onLeases is do for an operation of a leaseBackend.
func (s Session) onLeases(write bool, id kv.LeaseID, invalid error, f func(leaseBackend) error) error {
	return s.do(write, id.String(), invalid, func() error {
		b, ok := s.c.backend.(leaseBackend)
		if !ok {
			return errUnsupported()
		}
		return f(b)
	})
}

// Grant creates a lease. With the id 0 the cluster chooses one.
func (s Session) Grant(ctx context.Context, id kv.LeaseID, ttl time.Duration, once kv.Idempotency) (l kv.Lease, err error) {
	c := s.c
	err = s.onLeases(true, id, cmp.Or(kv.CheckLeaseTTL(ttl), CheckIdempotencyKey(once.Key)), func(b leaseBackend) error {
		if l, c.Revision, c.Replayed, err = b.Grant(c.bound(ctx), id, ttl, once, &c.Trace); err == nil {
			c.record.target = l.ID.String()
		}
		return err
	})
	return l, err
}

// Renew gives a lease its full time again. It is audited only if it is rejected.
func (s Session) Renew(ctx context.Context, id kv.LeaseID) (l kv.Lease, err error) {
	c := s.c
	err = s.onLeases(false, id, nil, func(b leaseBackend) error {
		l, c.Revision, err = b.Renew(c.bound(ctx), id, &c.Trace)
		return err
	})
	return l, err
}

// Revoke ends a lease and deletes its keys.
func (s Session) Revoke(ctx context.Context, id kv.LeaseID, once kv.Idempotency) error {
	c := s.c
	return s.onLeases(true, id, CheckIdempotencyKey(once.Key), func(b leaseBackend) (err error) {
		c.Revision, c.Replayed, err = b.Revoke(c.bound(ctx), id, once, &c.Trace)
		return err
	})
}

// Lease describes a lease, with its keys if keys is set.
func (s Session) Lease(ctx context.Context, id kv.LeaseID, keys bool) (l kv.Lease, err error) {
	c := s.c
	err = s.onLeases(false, id, nil, func(b leaseBackend) error {
		l, c.Revision, err = b.Lease(c.bound(ctx), id, keys, c.admitRead, &c.Trace)
		return err
	})
	return l, err
}

// Leases returns up to limit of the caller's leases, without their keys. It begins after the id after, in the order of
// their spelling.
func (s Session) Leases(ctx context.Context, after kv.LeaseID, limit int) (list []kv.Lease, more bool, err error) {
	c := s.c
	invalid := require(limit >= 1 && limit <= kv.MaxRangeLimit, fmt.Sprintf("the limit is 1 to %d", kv.MaxRangeLimit))
	err = s.onLeases(false, after, invalid, func(b leaseBackend) error {
		list, more, c.Revision, err = b.Leases(c.bound(ctx), after, limit, &c.Trace)
		return err
	})
	return list, more, err
}
