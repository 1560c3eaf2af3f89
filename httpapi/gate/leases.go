package gate

import (
	"cmp"
	"context"
	"time"

	"github.com/settkv/sett/kv"
)

// Grant creates a lease. With the id 0 the cluster chooses one.
func (s Session) Grant(ctx context.Context, id kv.LeaseID, ttl time.Duration, once kv.Idempotency) (l kv.Lease, err error) {
	c := s.c
	err = s.write(id.String(), cmp.Or(kv.CheckLeaseTTL(ttl), CheckIdempotencyKey(once.Key)), func() error {
		c.note(TopUse{Writes: 1})
		l, c.Revision, c.Replayed, err = c.replica.Grant(c.bound(ctx), id, ttl, once, &c.Trace)
		if err == nil {
			c.record.target = l.ID.String()
		}
		return err
	})
	return l, err
}

// Renew gives a lease its full time again. It is audited only if it is rejected.
func (s Session) Renew(ctx context.Context, id kv.LeaseID) (l kv.Lease, err error) {
	c := s.c
	err = s.do(false, id.String(), nil, func() error {
		c.note(TopUse{Writes: 1})
		l, c.Revision, err = c.replica.Renew(c.bound(ctx), id, &c.Trace)
		return err
	})
	return l, err
}

// Revoke ends a lease and deletes its keys.
func (s Session) Revoke(ctx context.Context, id kv.LeaseID, once kv.Idempotency) error {
	c := s.c
	return s.write(id.String(), CheckIdempotencyKey(once.Key), func() (err error) {
		c.note(TopUse{Writes: 1})
		c.Revision, c.Replayed, err = c.replica.Revoke(c.bound(ctx), id, once, &c.Trace)
		return err
	})
}

// Lease describes a lease, with its keys if keys is set.
func (s Session) Lease(ctx context.Context, id kv.LeaseID, keys bool) (l kv.Lease, err error) {
	c := s.c
	err = s.do(false, id.String(), nil, func() error {
		l, c.Revision, err = c.ops.Lease(c.bound(ctx), id, keys, c.admitResponseMemory, &c.Trace)
		return err
	})
	return l, err
}

// Leases returns up to limit of the caller's leases, without their keys. It begins after the id after, in the order of
// their spelling.
func (s Session) Leases(ctx context.Context, after kv.LeaseID, limit int) (list []kv.Lease, more bool, err error) {
	c := s.c
	err = s.do(false, after.String(), checkLimit(limit), func() error {
		list, more, c.Revision, err = c.replica.Leases(c.bound(ctx), after, limit, &c.Trace)
		return err
	})
	return list, more, err
}
