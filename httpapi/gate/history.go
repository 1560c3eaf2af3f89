package gate

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// History returns a page of the changes of a key. The call must be Metered.
func (s Session) History(ctx context.Context, q request.HistoryQuery) (h kv.History, err error) {
	invalid := cmp.Or(s.c.g.cfg.Store.Settings().CheckKey(q.Key), checkLimit(q.Limit))
	err = s.read(q.Key, invalid, func() error {
		s.c.noteRange(kv.Range{Start: q.Key, End: q.Key + "\x00"})
		h, err = s.c.replica.History(s.c.bound(ctx), q, s.c.admitResponseMemory, &s.c.Trace)
		s.c.Revision = h.Revision
		return err
	})
	return h, err
}

// Compact removes the history below rev that no pin holds.
func (s Session) Compact(ctx context.Context, rev kv.Revision) (kv.Compaction, error) {
	invalid := require(rev > 0, "a compaction needs a revision: the oldest one to keep")
	return run(s.write, fmt.Sprint(rev), invalid, func() (kv.Compaction, error) {
		return s.c.replica.Compact(s.c.bound(ctx), rev, &s.c.Trace)
	})
}

// CompactOnce is like Compact, but returns compacted unless rev is higher than 0 and than in every earlier call
// that succeeded.
func (s Session) CompactOnce(ctx context.Context, rev kv.Revision) (kv.Compaction, error) {
	return run(s.write, fmt.Sprint(rev), nil, func() (done kv.Compaction, err error) {
		done, s.c.Revision, err = s.c.replica.CompactOnce(s.c.bound(ctx), rev, &s.c.Trace)
		return done, err
	})
}

// CompactAll removes all history that no pin holds.
func (s Session) CompactAll(ctx context.Context) (kv.Compaction, error) {
	return run(s.write, "now", nil, func() (kv.Compaction, error) {
		return s.c.replica.CompactAll(s.c.bound(ctx), &s.c.Trace)
	})
}

// Pin holds the history from rev on for ttl.
func (s Session) Pin(ctx context.Context, rev kv.Revision, ttl time.Duration, once kv.Idempotency) (kv.Pin, error) {
	invalid := cmp.Or(require(rev > 0, "a pin needs a revision: the oldest one to keep"),
		require(ttl >= kv.MinTTL && ttl <= kv.MaxPinTTL,
			fmt.Sprintf("a pin needs a ttl of %s to %s, not %s",
				kv.MinTTL, kv.FormatDuration(kv.MaxPinTTL), kv.FormatDuration(ttl))))
	return run(s.write, fmt.Sprint(rev), cmp.Or(invalid, CheckIdempotencyKey(once.Key)), func() (p kv.Pin, err error) {
		p, s.c.Replayed, err = s.c.replica.Pin(s.c.bound(ctx), rev, ttl, once, &s.c.Trace)
		return p, err
	})
}

// Unpin ends a pin.
func (s Session) Unpin(ctx context.Context, id string, once kv.Idempotency) error {
	return s.write(id, CheckIdempotencyKey(once.Key), func() (err error) {
		s.c.Replayed, err = s.c.replica.Unpin(s.c.bound(ctx), id, once, &s.c.Trace)
		return err
	})
}

// Pins returns the pins.
func (s Session) Pins(ctx context.Context, o kv.ReadOptions) ([]kv.Pin, error) {
	return run(s.read, "", nil, func() ([]kv.Pin, error) { return s.c.ops.Pins(s.c.bound(ctx), o, &s.c.Trace) })
}
