package gate

import (
	"cmp"
	"context"
	"fmt"

	"github.com/settkv/sett/kv"
)

// A Backend may have these operations too. They are not part of Backend, because other modules implement it as httpapi.Session.
type (
	historyBackend interface {
		History(ctx context.Context, q kv.HistoryQuery, admit kv.Admit, w *kv.Trace) (kv.History, error)
	}
	compactOnceBackend interface {
		CompactOnce(ctx context.Context, rev kv.Revision, w *kv.Trace) (kv.Compaction, kv.Revision, error)
	}
	identityBackend interface {
		Identity(ctx context.Context) (kv.Identity, error)
	}
)

func errUnsupported() error {
	return kv.Errorf(kv.CodeNotFound, "this server does not support the operation")
}

// History returns a page of the changes of a key.
func (s Session) History(ctx context.Context, q kv.HistoryQuery) (h kv.History, err error) {
	c := s.c
	badLimit := require(q.Limit >= 1 && q.Limit <= kv.MaxRangeLimit, fmt.Sprintf("the limit is 1 to %d", kv.MaxRangeLimit))
	err = s.read(q.Key, cmp.Or(c.g.cfg.Store.Settings().CheckKey(q.Key), badLimit), func() error {
		b, ok := c.backend.(historyBackend)
		if !ok {
			return errUnsupported()
		}
		h, err = b.History(c.bound(ctx), q, c.admitRead, &c.Trace)
		c.Revision = h.Revision
		n := 0
		for _, e := range h.Changes {
			n += sizeOf(&e.Item)
		}
		s.charge(n)
		return err
	})
	return h, err
}

// CompactOnce is like Compact, but returns compacted unless rev is higher than 0 and than in every earlier call that succeeded.
func (s Session) CompactOnce(ctx context.Context, rev kv.Revision) (kv.Compaction, error) {
	c := s.c
	return run(s.write, fmt.Sprint(rev), nil, func() (done kv.Compaction, err error) {
		b, ok := c.backend.(compactOnceBackend)
		if !ok {
			return done, errUnsupported()
		}
		done, c.Revision, err = b.CompactOnce(c.bound(ctx), rev, &c.Trace)
		return done, err
	})
}

// Identity describes the caller.
func (s Session) Identity(ctx context.Context) (kv.Identity, error) {
	return run(s.read, "", nil, func() (kv.Identity, error) {
		b, ok := s.c.backend.(identityBackend)
		if !ok {
			return kv.Identity{}, errUnsupported()
		}
		return b.Identity(s.c.bound(ctx))
	})
}
