package gate

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/base/undo"
	"github.com/settkv/sett/kv"
)

// extendedBackend has the operations that every node offers besides Backend. They can't be part of Backend, because
// other modules implement it as httpapi.Session.
type extendedBackend interface {
	History(ctx context.Context, q kv.HistoryQuery, admit kv.Admit, w *kv.Trace) (kv.History, error)
	List(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *kv.Trace) (kv.Listing, error)
	CompactOnce(ctx context.Context, rev kv.Revision, w *kv.Trace) (kv.Compaction, kv.Revision, error)
	CompactAll(ctx context.Context, w *kv.Trace) (kv.Compaction, error)
	Identity(ctx context.Context) (kv.Identity, error)
	BackupNow(ctx context.Context, begin time.Time, w *kv.Trace) (kv.SavedBackup, error)
	RevisionAt(ctx context.Context, at time.Time, o kv.ReadOptions, w *kv.Trace) (kv.Revision, error)
	Changes(ctx context.Context, q kv.ChangesQuery, admit kv.Admit, w *kv.Trace) (kv.Changes, error)
	PlanUndo(ctx context.Context, q kv.Undo, w *kv.Trace) (undo.Plan, error)
	// RestoreExactly restores the revisions of a backup too.
	RestoreExactly(ctx context.Context, b kv.BackupFiles, w *kv.Trace) (kv.Restored, error)

	// The methods about leases return the store's revision too, also together with kv.NoLease.
	Grant(ctx context.Context, id kv.LeaseID, ttl time.Duration, once kv.Idempotency, w *kv.Trace) (
		l kv.Lease, rev kv.Revision, replayed bool, err error)
	Renew(ctx context.Context, id kv.LeaseID, w *kv.Trace) (kv.Lease, kv.Revision, error)
	Revoke(ctx context.Context, id kv.LeaseID, once kv.Idempotency, w *kv.Trace) (
		rev kv.Revision, replayed bool, err error)
	Lease(ctx context.Context, id kv.LeaseID, keys bool, admit kv.Admit, w *kv.Trace) (kv.Lease, kv.Revision, error)
	Leases(ctx context.Context, after kv.LeaseID, limit int, w *kv.Trace) (
		list []kv.Lease, more bool, rev kv.Revision, err error)
}

// extended returns the backend, or the error for one that lacks the extensions.
func (c *Call) extended() (b extendedBackend, unsupported error) {
	if b, ok := c.backend.(extendedBackend); ok {
		return b, nil
	}
	return nil, kv.Errorf(kv.CodeNotFound, "this server does not support the operation")
}

// History returns a page of the changes of a key. The call must be Metered.
func (s Session) History(ctx context.Context, q kv.HistoryQuery) (h kv.History, err error) {
	b, unsupported := s.c.extended()
	invalid := cmp.Or(s.c.g.cfg.Store.Settings().CheckKey(q.Key), checkLimit(q.Limit), unsupported)
	err = s.read(q.Key, invalid, func() error {
		s.c.noteRange(kv.Range{Start: q.Key, End: q.Key + "\x00"})
		h, err = b.History(s.c.bound(ctx), q, s.c.admitResponseMemory, &s.c.Trace)
		s.c.Revision = h.Revision
		return err
	})
	return h, err
}

func checkLimit(limit int) error {
	return require(limit >= 1 && limit <= kv.MaxRangeLimit, fmt.Sprintf("the limit is 1 to %d", kv.MaxRangeLimit))
}

// CompactOnce is like Compact, but returns compacted unless rev is higher than 0 and than in every earlier call that succeeded.
func (s Session) CompactOnce(ctx context.Context, rev kv.Revision) (kv.Compaction, error) {
	b, unsupported := s.c.extended()
	return run(s.write, fmt.Sprint(rev), unsupported, func() (done kv.Compaction, err error) {
		done, s.c.Revision, err = b.CompactOnce(s.c.bound(ctx), rev, &s.c.Trace)
		return done, err
	})
}

// CompactAll removes all history that no pin holds.
func (s Session) CompactAll(ctx context.Context) (kv.Compaction, error) {
	b, unsupported := s.c.extended()
	return run(s.write, "now", unsupported, func() (kv.Compaction, error) {
		return b.CompactAll(s.c.bound(ctx), &s.c.Trace)
	})
}

// Identity describes the caller.
func (s Session) Identity(ctx context.Context) (kv.Identity, error) {
	b, unsupported := s.c.extended()
	return run(s.read, "", unsupported, func() (kv.Identity, error) { return b.Identity(s.c.bound(ctx)) })
}
