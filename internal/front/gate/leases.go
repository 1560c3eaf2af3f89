package gate

import (
	"cmp"
	"context"
	"time"

	"github.com/settkv/sett/internal/front/top"
	"github.com/settkv/sett/kv"
)

// Grant creates a lease. With the id 0 the cluster chooses one.
func (s Session) Grant(ctx context.Context, id kv.LeaseID, ttl time.Duration, once kv.Idempotency) (l kv.Lease, err error) {
	c := s.c
	b, unsupported := c.extended()
	err = s.write(id.String(), cmp.Or(kv.CheckLeaseTTL(ttl), CheckIdempotencyKey(once.Key), unsupported), func() error {
		c.note(top.Use{Writes: 1})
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
	b, unsupported := c.extended()
	err = s.do(false, id.String(), unsupported, func() error {
		c.note(top.Use{Writes: 1})
		l, c.Revision, err = b.Renew(c.bound(ctx), id, &c.Trace)
		return err
	})
	return l, err
}

// Revoke ends a lease and deletes its keys.
func (s Session) Revoke(ctx context.Context, id kv.LeaseID, once kv.Idempotency) error {
	c := s.c
	b, unsupported := c.extended()
	return s.write(id.String(), cmp.Or(CheckIdempotencyKey(once.Key), unsupported), func() (err error) {
		c.note(top.Use{Writes: 1})
		c.Revision, c.Replayed, err = b.Revoke(c.writing(c.bound(ctx)), id, once, &c.Trace)
		return err
	})
}

// Lease describes a lease, with its keys if keys is set.
func (s Session) Lease(ctx context.Context, id kv.LeaseID, keys bool) (l kv.Lease, err error) {
	c := s.c
	b, unsupported := c.extended()
	err = s.do(false, id.String(), unsupported, func() error {
		l, c.Revision, err = b.Lease(c.bound(ctx), id, keys, c.admitResponseMemory, &c.Trace)
		return err
	})
	return l, err
}

// Leases returns up to limit of the caller's leases, without their keys. It begins after the id after, in the order of
// their spelling.
func (s Session) Leases(ctx context.Context, after kv.LeaseID, limit int) (list []kv.Lease, more bool, err error) {
	c := s.c
	b, unsupported := c.extended()
	err = s.do(false, after.String(), cmp.Or(checkLimit(limit), unsupported), func() error {
		list, more, c.Revision, err = b.Leases(c.bound(ctx), after, limit, &c.Trace)
		return err
	})
	return list, more, err
}
