package rolling

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/settkv/sett/client"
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
	err := r.ask(ctx, func(at *client.Client) error {
		err := at.RecordRolling(ctx, kv.RollingRecord{Version: r.version + 1, Rolling: progress})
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

// readRestores asks the cluster.
func (r *Restore) readRestores(ctx context.Context) (s kv.Restores, err error) {
	err = r.ask(ctx, func(at *client.Client) (err error) {
		s, err = at.Restores(ctx)
		return err
	})
	return s, err
}
