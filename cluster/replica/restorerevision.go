package replica

import (
	"context"
	"time"

	"github.com/settkv/sett/fsm"
	format "github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// restoreRevision returns the revision for the last command of a restore, and the step of that command. The proposer
// computes the revision, so that all nodes apply the command alike.
func (s *Session) restoreRevision(
	ctx context.Context, id uint64, h kv.BackupHeader,
) (rev kv.Revision, step byte, err error) {
	res, err := s.restoreStep(ctx, fsm.EncodeRestoreKeep(id), &request.Trace{}) // this node's own revision may be behind
	current := res.Txn.Revision
	if h.ClusterID == s.r.ClusterID() && h.Revision <= current {
		return h.Revision, format.RestoreSwitch, err
	}
	now, ok := s.r.fsm.TimeOfDay() // this node's own clock may be wrong
	if !ok {
		now = time.Now()
	}
	return foreignRevision(h, now), format.RestoreAbove, err
}

// foreignRevision returns the revision at which a cluster continues a backup of another one.
//
// Invariant (revisions never fall): the result is the number of microseconds since a fixed date. No cluster makes more
// than one revision per microsecond. So the result is above all revisions of the backup's cluster, and of each cluster
// that was restored earlier, from any backup.
func foreignRevision(h kv.BackupHeader, now time.Time) kv.Revision {
	// longest keeps revisions below 2^53, which JSON numbers hold exactly, even if a clock is wrong.
	const longest = 100 * 365 * 24 * time.Hour
	since := func(t time.Time) kv.Revision { return kv.Revision(min(max(now.Sub(t), 0), longest) / time.Microsecond) }
	clock := since(time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC))
	if h.Revision < clock && !now.Before(h.CreatedAt) {
		return clock
	}
	// The backup is ahead of the clock: a clock is wrong, or its cluster has skipped revisions in a recovery.
	return max(clock, min(h.Revision, kv.MaxRestoredCount)+since(h.CreatedAt)+kv.LostRevisions)
}
