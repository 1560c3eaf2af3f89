package standby

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
)

// A source can be restored to an older state and pass the standby's revision while the two are not connected. Its
// revision then looks right. The functions in this file look for a history that contradicts the standby's data.

// countTimeout bounds the wait for a count that is only additional evidence.
const countTimeout = 2 * time.Second

var errMoved = errors.New("a former leader has changed the data meanwhile")

// resume passes the revisions after the store's to do. It begins one revision earlier, and compares that one.
func (j *job) resume(ctx context.Context, do func(role.Revision) error) error {
	own, begun := j.revision(), false
	if own > 1 {
		err := j.src.Follow(ctx, own-1, func(r role.Revision) error {
			begun = true
			if r.Number == own {
				return j.checkOverlap(ctx, r)
			}
			return do(r)
		})
		if begun || !errors.Is(err, role.ErrGap) {
			return err
		}
		if err := j.checkOverlap(ctx, role.Revision{Number: own}); err != nil { // it is compacted
			return err
		}
	}
	return j.src.Follow(ctx, own, do)
}

// checkOverlap stops the standby unless r could be its newest revision.
func (j *job) checkOverlap(ctx context.Context, r role.Revision) error {
	same, puts := true, false
	for i := range r.Changes {
		change := &r.Changes[i]
		own, err := j.store.Item(change.Item.Key)
		if err != nil {
			return err
		}
		puts = puts || !change.Deleted
		same = same && change.Deleted == (own == nil) && (own == nil || sameWrite(own, &change.Item))
	}
	if same && !puts && j.rec.Phase == kv.StandbyFollowing { // a missing key proves little
		counting, cancel := context.WithTimeout(ctx, countTimeout)
		defer cancel()
		if theirs, err := j.src.Count(counting, r.Number); err == nil {
			ours, err := j.header(ctx)
			if err != nil {
				return err
			}
			same = ours.Keys == theirs
		}
	}
	if same {
		return nil
	}
	return j.contradicted(r.Number)
}

// checkDescent stops the standby unless e can stem from its data, which is at revision rev.
func (j *job) checkDescent(e *kv.BackupEntry, rev kv.Revision) error {
	it := &e.Item
	if e.Deleted || it.Key == "" || it.CreateRevision > rev {
		return nil
	}
	own, err := j.store.Item(it.Key)
	switch {
	case err != nil:
		return err
	case own == nil:
	case it.ModRevision <= rev && sameWrite(own, it):
		return nil
	case it.ModRevision > rev && it.CreateRevision == own.CreateRevision && it.Version >= own.Version:
		return nil
	}
	return j.contradicted(rev)
}

// contradicted returns the verdict for a source whose data at rev differs from the store's.
func (j *job) contradicted(rev kv.Revision) error {
	if j.revision() != rev {
		return errMoved
	}
	return j.wentBack("its history contradicts the standby's data at revision %d", rev)
}

// sameWrite ignores the expiry times, because the correction of a wrong clock shifts them.
func sameWrite(a, b *kv.Item) bool {
	shifted := *b
	shifted.ExpiresAt = a.ExpiresAt
	return differentField(a, &shifted) == ""
}

// bridge makes a new copy after the error gap, unless the source went back in time.
func (j *job) bridge(ctx context.Context, gap error) error {
	own := j.revision()
	if at := kv.AsError(gap).RestoredAt; at > own {
		return j.wentBack("a restore has replaced its data at revision %d", at)
	}
	if src, ok := j.src.(role.LogSource); ok {
		restored, err := src.WasRestored(ctx, own)
		if err != nil {
			return err
		}
		if restored {
			return j.wentBack("its Raft log has begun anew since revision %d, as after the restore of a snapshot", own)
		}
	}
	c := comparison{job: j, rate: checkRate, pace: newPace(checkRate).wait}
	if err := c.resume(ctx); err != nil && !errors.Is(err, role.ErrGap) {
		return err
	}
	if c.result.Difference != "" && !c.shifted {
		return j.contradicted(own)
	}
	j.log.Warn("the standby can't continue from its revision, and copies the source again", "revision", own)
	return j.copy(ctx, cause(gap))
}
