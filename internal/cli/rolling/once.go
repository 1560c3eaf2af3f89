package rolling

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// RestoreOnce calls restore unless the data is restored already. A restore of all keys must call beforeSwitch, from any
// goroutine, and let the cluster switch only after it has returned nil.
func (r *Restore) RestoreOnce(ctx context.Context, restore func(beforeSwitch func(context.Context) error) error) error {
	if r.Restored() {
		return nil
	}
	var mu sync.Mutex // a failed upload does not wait for beforeSwitch
	err := restore(func(ctx context.Context) error {
		mu.Lock()
		defer mu.Unlock()
		return r.recordBase(ctx)
	})
	mu.Lock()
	defer mu.Unlock()
	if e, ok := errors.AsType[*kv.Error](err); ok && e.Outcome == kv.OutcomeNotApplied {
		_ = os.Remove(r.path()) // the next run discards it too
	}
	if err != nil {
		return err
	}
	r.journal.Restored = true
	if err := r.recordBase(ctx); err != nil {
		return fmt.Errorf("%w. The data is restored; run the command again to replace the disks", err)
	}
	return nil
}

// recordBase writes the journal with the revision of the cluster's last restore.
func (r *Restore) recordBase(ctx context.Context) error {
	err := r.await(ctx, r.Cluster.Timeout, func(v view) (err error) {
		r.journal.Base, err = lastRestore(ctx, v.at)
		return err
	})
	if err != nil {
		return err
	}
	return r.journal.write(r.Dir)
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

// undoAfter returns the revision of an undo after base, or 0. It sees only the history that the token may read.
func undoAfter(ctx context.Context, cl *client.Client, base kv.Revision) (kv.Revision, error) {
	q := kv.ChangesQuery{Limit: kv.MaxRangeLimit}
	for {
		page, err := cl.Changes(ctx, q)
		if errors.Is(err, kv.ErrForbidden) {
			return 0, nil
		}
		for _, r := range page.Revisions {
			if r.Cause == kv.CauseUndo && r.Revision > base {
				return r.Revision, nil
			}
		}
		if err != nil || page.Next <= base {
			return 0, err
		}
		q.To = page.Next
	}
}

// awaitRestores returns once a restore in flight has completed or failed. A cluster runs one restore at a time, so it
// sends a backup without its end record, which a node rejects when its turn has come.
func awaitRestores(ctx context.Context, cl *client.Client) error {
	const endBytes = 32 // a part of the end record
	var file bytes.Buffer
	if _, err := backup.Write(&file, noKeys{}); err != nil {
		return err
	}
	file.Truncate(file.Len() - endBytes)
	_, err := cl.Restore(ctx, &file)
	if errors.Is(err, kv.ErrInvalidArgument) {
		return nil
	}
	return err
}

// noKeys is the backup of an empty store.
type noKeys struct{ kv.Backup }

func (noKeys) Header() kv.BackupHeader { return kv.BackupHeader{Revision: 1} }
func (noKeys) Next() bool              { return false }
func (noKeys) Err() error              { return nil }
