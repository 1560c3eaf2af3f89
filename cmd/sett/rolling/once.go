package rolling

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/settkv/sett/kv"
)

// RestoreOnce calls restore unless the data is restored already. restore returns the revision at which it has replaced
// all data, or 0 if it has changed single keys.
func (r *Restore) RestoreOnce(ctx context.Context, restore func() (kv.Revision, error)) error {
	if r.Restored() {
		return nil
	}
	if err := r.record(ctx, kv.RollingUntouched); err != nil {
		return fmt.Errorf("nothing was restored: %w", err)
	}
	rev, err := restore()
	if err != nil {
		if e, ok := errors.AsType[*kv.Error](err); ctx.Err() == nil && (!ok || e.Outcome != kv.OutcomeUnknown) {
			_ = r.withdraw(ctx) // the next run asks the cluster again
		}
		return err
	}
	j := &r.journal
	j.Restored, j.Base = true, cmp.Or(rev, j.Base)
	// The file comes first, because the cluster can't tell by itself that a restore of single keys has ended.
	if err := errors.Join(j.write(r.Dir), r.share(ctx, &j.RollingRestore)); err != nil {
		return fmt.Errorf("%w. The data is restored; %s to replace the disks", err, r.howToContinue())
	}
	return nil
}

// withdraw puts back the records that the run has found, unless its failed restore may have replaced the data.
func (r *Restore) withdraw(ctx context.Context) error {
	now, err := r.readRestores(ctx)
	if err != nil || now.InFlight || now.Last.Revision != r.journal.Base {
		return err
	}
	if r.found.file.Format == 0 {
		err = r.removeFile()
	} else {
		err = r.found.file.write(r.Dir)
	}
	if err != nil {
		return err
	}
	return r.share(ctx, r.found.Rolling)
}

func (r *Restore) howToContinue() string {
	if !r.Restart {
		return "run the command again"
	}
	return "run the command with --continue and no backup"
}
