package replica

import (
	"context"
	"crypto/sha256"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/kv"
)

// switchEncoder encodes the last command of a restore.
type switchEncoder = func(id, seq uint64, rev kv.Revision, sum [sha256.Size]byte) []byte

// restoreRevision returns the revision for the last command of a restore, and the kind of that command. The proposer
// computes the revision, so that all nodes apply the command alike.
func (s *Session) restoreRevision(
	ctx context.Context, id uint64, h kv.BackupHeader,
) (kv.Revision, switchEncoder, error) {
	res, err := s.restoreStep(ctx, fsm.EncodeRestoreKeep(id), &kv.Trace{}) // this node's own revision may be behind
	current := res.Txn.Revision
	if h.ClusterID == s.r.ClusterID() && h.Revision <= current {
		return h.Revision, fsm.EncodeRestoreSwitch, err
	}
	now, ok := s.r.fsm.TimeOfDay() // this node's own clock may be wrong
	if !ok {
		now = time.Now()
	}
	rev := foreignRevision(h, now)
	if s.r.FeatureLevel() >= feature.UndoOfRestore {
		return rev, fsm.EncodeRestoreAbove, err
	}
	// This command skips revisions only if its own is above the cluster's, which rises while the command is in flight.
	const oneCommand = kv.Revision(2 * restoreStep / time.Microsecond)
	return max(rev, current+oneCommand), fsm.EncodeRestoreSwitch, err
}

// foreignRevision returns the revision at which a cluster continues a backup of another one.
//
// Invariant (revisions never fall): the result is the number of microseconds since a fixed date. No cluster makes more
// than one revision per microsecond. So the result is above all revisions of the backup's cluster, and of each cluster
// that was restored earlier, from any backup.
func foreignRevision(h kv.BackupHeader, now time.Time) kv.Revision {
	const (
		// longest keeps revisions below 2^53, which JSON numbers hold exactly, even if a clock is wrong.
		longest = 100 * 365 * 24 * time.Hour
		// unsaved exceeds the number of revisions by which a recent backup is behind its cluster.
		unsaved = 1_000_000_000
	)
	since := func(t time.Time) kv.Revision { return kv.Revision(min(max(now.Sub(t), 0), longest) / time.Microsecond) }
	clock := since(time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC))
	if h.Revision < clock && !now.Before(h.CreatedAt) {
		return clock
	}
	// The backup is ahead of the clock: a clock is wrong, or its cluster has skipped revisions in a recovery.
	return max(clock, min(h.Revision, kv.MaxRestoredCount)+since(h.CreatedAt)+unsaved)
}
