package remote

// An incremental backup has the other side's changes after a revision. To find its own changes, this cluster must know
// that the revision means the same data here. A key that exists then tells by its mod revision, and an absent one by
// its history.
//
// For example, a standby was forced at revision 40, and went on at 9000. The old site's backup puts a, b and c. Here a
// has the mod revision 12, so it is replaced. b has 9003, and is a conflict. c is absent, and is added if the history
// reaches back to 9000 and has no change of c.

import (
	"context"
	"errors"
	"fmt"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// base is the newest state that both sides are known to share.
type base struct {
	revision kv.Revision
	// until is the last revision at which this cluster still had that state. A forced switch skips revisions.
	until kv.Revision
	// restored is set if an unchanged key may have any revision up to until, as after a restore.
	restored bool
	// copied is set if this cluster is known to have had all changes up to revision. A restore does not prove that: it
	// may have been undone, or have brought only a prefix.
	copied bool
	// checked is the revision at which the comparison began.
	checked kv.Revision
}

// findBase returns the base of the chain that begins with h. A full backup has one only if the writes have moved
// between two sites: its old values must not revert the writes since.
func (r *run) findBase(ctx context.Context, h kv.BackupHeader) (*base, error) {
	standby, err := r.Client.Standby(ctx)
	if err != nil {
		return nil, err
	}
	paired := standby.SourceID == h.ClusterID && standby.Copied
	f := standby.Fork
	forked := paired && h.Base < f.Resumed
	if h.Base == 0 && !forked {
		return r.baseWithoutFork(ctx, h, standby)
	}
	restores, err := r.Client.Restores(ctx)
	if errors.Is(err, kv.ErrForbidden) {
		r.result.Note("the token lacks the permission snapshots, so more keys than necessary may count as conflicts")
	} else if err != nil && !errors.Is(err, kv.ErrInternal) {
		return nil, err
	}
	last := restores.Last
	fromOrigin := last.Origin.ClusterID == h.ClusterID && (!paired || forked && last.Revision > f.Resumed)
	if forked && !fromOrigin {
		r.objectToGap(f.Common, h.Base)
		if h.Base == 0 {
			r.describeFull(f.Common, h.Revision)
		}
		return &base{revision: f.Common, until: f.Resumed, copied: err == nil && last.Revision <= f.Resumed}, nil
	}
	if fromOrigin && (h.ClusterID != r.cluster.ID || h.Base < last.Revision) {
		r.objectToGap(last.Origin.Revision, h.Base)
		return &base{revision: last.Origin.Revision, until: last.Revision, restored: true}, nil
	}
	newest, err := r.Client.Changes(ctx, kv.ChangesQuery{Limit: 1})
	if err != nil {
		return nil, err
	}
	shared := h.Base <= newest.Revision
	if shared && h.ClusterID != r.cluster.ID && !paired {
		shared, err = r.restoredExactly(ctx, h.Base)
	}
	if err != nil || shared {
		return &base{revision: h.Base, until: h.Base}, err
	}
	r.result.Note(fmt.Sprintf("the backup has only the changes after revision %d of the cluster %s, and this cluster "+
		"is not known to share that revision, so no key is replaced or deleted; name the full backup before it to "+
		"let all their values win", h.Base, input.Printable(h.ClusterID)))
	return &base{revision: 1, until: 1}, nil // all clusters begin empty
}

// baseWithoutFork returns the base of a full backup if no common revision is known. The revisions of two sites don't
// tell which value is newer then. That also holds for this cluster's own data from before its copy of the other site.
func (r *run) baseWithoutFork(ctx context.Context, h kv.BackupHeader, standby kv.StandbyStatus) (*base, error) {
	parted := standby.SourceID != "" && standby.SourceID == h.ClusterID
	if standby.Copied && h.ClusterID == r.cluster.ID {
		restores, err := r.Client.Restores(ctx)
		if err != nil && !errors.Is(err, kv.ErrForbidden) && !errors.Is(err, kv.ErrInternal) {
			return nil, err
		}
		parted = err != nil || h.Revision < restores.Last.Revision
	}
	if !parted && mayBeOldSite(h, r.cluster.ID, standby.Fork) {
		r.result.Note("this cluster was forced to take the writes, and the backup may be the old site's after a recovery " +
			"or a restore, so no key is replaced; sett restore --prefix or --missing-only takes the backup's values")
		return &base{revision: 1, until: standby.Fork.Resumed}, nil
	}
	if !parted {
		return nil, nil
	}
	r.result.Note("the writes have moved between two sites, and no common revision with the backup is known, so no key " +
		"is replaced; sett restore --prefix or --missing-only takes the backup's values")
	return &base{revision: 1, until: 1}, nil
}

// mayBeOldSite reports whether h may stem from the site that the cluster self has replaced at the fork f. A recovery
// or a restore gives that site another id, and only its skipped revisions show that.
func mayBeOldSite(h kv.BackupHeader, self string, f kv.StandbyFork) bool {
	return f.Resumed != 0 && h.ClusterID != self && h.Revision > kv.LostRevisions
}

// baseOfSnapshot returns the base of a snapshot of etcd. That names no cluster, so after any switch it may be the
// old site's.
func (r *run) baseOfSnapshot(ctx context.Context) (*base, error) {
	standby, err := r.Client.Standby(ctx)
	if err != nil {
		return nil, err
	}
	if standby.SourceID == "" {
		return nil, nil
	}
	r.result.Note("the writes have moved between two sites, and the snapshot may be the old site's, so no key is " +
		"replaced; sett restore --prefix or --missing-only takes the snapshot's values")
	return &base{revision: 1, until: max(standby.Fork.Resumed, 1)}, nil
}

// objectToGap objects if the backup begins after the last common revision.
func (r *run) objectToGap(common, since kv.Revision) {
	if since > common {
		r.result.Object(fmt.Sprintf("the backup lacks the old site's revisions %d to %d, which follow the last "+
			"common one; name all backups since revision %d in one import", common+1, since, common))
	}
}

// describeFull says which part of an old site's full backup of the revision full is imported.
func (r *run) describeFull(common, full kv.Revision) {
	text := fmt.Sprintf("this cluster was forced to take the place of the backup's, so only the changes after revision "+
		"%d are merged; sett restore --prefix or --missing-only brings older keys back", common)
	if full > common {
		text += fmt.Sprintf(". The full backup does not show the deletes up to revision %d", full)
	}
	r.result.Note(text)
}

// restoredExactly reports whether the cluster's data began with a restore that kept the revision rev.
func (r *run) restoredExactly(ctx context.Context, rev kv.Revision) (bool, error) {
	page, err := r.Client.Changes(ctx, kv.ChangesQuery{Selection: kv.Selection{To: rev}, Limit: 2})
	list := page.Revisions
	return len(list) == 1 && list[0].Revision == rev && list[0].Cause == kv.CauseRestore, err
}
