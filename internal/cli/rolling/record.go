package rolling

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/kv"
)

var errTakenOver = errors.New("another run has taken this rolling restore over")

// record stores the progress in the cluster and in the file.
func (r *Restore) record(ctx context.Context, s kv.RollingStep) error {
	r.journal.Step = s
	if err := r.share(ctx, &r.journal.RollingRestore); err != nil {
		return err
	}
	return r.journal.write(r.Dir)
}

// share replaces the cluster's record by progress, which may be nil.
func (r *Restore) share(ctx context.Context, progress *kv.RollingRestore) error {
	if !r.journal.Shared {
		return nil
	}
	err := r.await(ctx, r.Cluster.Timeout, func(v view) error {
		err := v.at.RecordRolling(ctx, kv.RollingRecord{Version: r.version + 1, Rolling: progress})
		if errors.Is(err, kv.ErrConflict) {
			return errTakenOver
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("record the progress: %w", err)
	}
	r.version++
	return nil
}

// forget deletes both records. The file is the last, so that a rerun after a lost response does not restore again.
func (r *Restore) forget(ctx context.Context) error {
	if err := r.share(ctx, nil); err != nil {
		return err
	}
	return r.removeFile()
}

func (r *Restore) removeFile() error {
	if err := os.Remove(r.path()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// readRestores asks the cluster. Unless records is set, its feature level tells only the revision of the last restore.
func (r *Restore) readRestores(ctx context.Context) (s kv.Restores, records bool, err error) {
	err = r.await(ctx, r.Cluster.Timeout, func(v view) (err error) {
		records = v.FeatureLevel >= feature.RollingRecord
		if records {
			s, err = v.at.Restores(ctx)
		} else {
			s.Last.Revision, err = lastRestore(ctx, v.at)
		}
		return err
	})
	return s, records, err
}

// lastRestore returns the revision of a cluster's last restore, or 0. A node names it when it rejects a read of earlier
// history. This read is linearizable, and needs the same permission as a restore.
func lastRestore(ctx context.Context, cl *client.Client) (kv.Revision, error) {
	changes, err := cl.Backup(ctx, kv.BackupQuery{Since: 1})
	if errors.Is(err, kv.ErrCompacted) {
		return kv.AsError(err).RestoredAt, nil
	}
	if err != nil {
		return 0, err
	}
	return 0, changes.Close()
}
