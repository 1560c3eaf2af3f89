package schedule

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/archive"
)

// renewal is the journalist's progress in starting a chain.
type renewal struct {
	reported bool
	// full was saved by an attempt that failed later. The next attempt uses it again. It has all changes up to since.
	full     archive.File
	verified bool
	since    kv.Revision
}

// renew starts a chain, unless it is too early for that. It then returns cause.
func (j *journalist) renew(ctx context.Context, cause error) error {
	j.report(cause)
	state, _ := j.chain.current()
	// If chains keep breaking, full backups must not fill the target. A restore of all keys is not the target's fault.
	if state.sound && errors.Is(cause, errNoHistory) || time.Since(j.fullAfter) > j.fullPause+2*j.checkInterval() {
		j.fullAfter, j.fullPause = time.Time{}, 0
	}
	if time.Now().Before(j.fullAfter) {
		return cause
	}
	j.chain.jump()
	unfinished, began := j.renewal.full, time.Now()
	err := j.startChain(ctx)
	j.fullPause = min(max(2*j.fullPause, j.checkInterval()/journalsPerCheck), j.retryPause())
	if err != nil && !archive.Broken(err) && j.renewal.full == unfinished {
		// The target has gained no file, so only the time of the attempts needs a bound.
		j.fullPause = min(j.fullPause, max(j.checkInterval(), 10*time.Since(began)))
	}
	j.fullAfter = time.Now().Add(j.fullPause)
	if err != nil {
		return err
	}
	j.renewal = renewal{}
	j.chain.jump()
	j.chain.update(func(c *chain) { c.fresh, c.renew = true, nil })
	return nil
}

// report logs once why a chain ends.
func (j *journalist) report(cause error) {
	state, _ := j.chain.current()
	first := errors.Is(cause, archive.ErrNoFull) && j.last.Revision == 0 && state.full == ""
	if j.renewal.reported || first || errors.Is(cause, errNoJournal) && j.last.Revision == 0 {
		return
	}
	j.renewal.reported = true
	if errors.Is(cause, archive.ErrOtherKeys) || errors.Is(cause, archive.ErrNoReceipt) || errors.Is(cause, errOverdue) {
		j.cfg.Logger.Warn("the chain of backups ends; making a full backup", "cause", cause, "encrypted", j.cfg.Keys() != nil)
	} else {
		j.gaps.Add(1)
		j.cfg.Logger.Warn("the saved changes have a gap; making a full backup",
			"event", "backup-gap", "after_revision", j.last.Revision, "after", j.last.Time, "cause", cause)
	}
	if errors.Is(cause, errNoHistory) || errors.Is(cause, errOverdue) { // the saved revisions stay restorable
		return
	}
	j.chain.update(func(c *chain) {
		c.sound, c.checkErr = false, cause
		c.notice, c.noticed = "the backup target needed a new chain: "+cause.Error(), time.Now()
	})
}

// startChain saves a full backup, and then the first journal that continues it. If it is interrupted, the next
// leader finds the same gap.
func (j *journalist) startChain(ctx context.Context) (err error) {
	r := &j.renewal
	if r.full.Cluster == "" {
		r.since, _ = j.cfg.History.Leads()
	}
	defer j.cfg.History.Hold(r.since, kv.MaxPinTTL)()
	if !r.verified {
		r.full, _, err = j.makeFull(ctx, r.full)
		r.verified = err == nil
	}
	if err != nil || j.cfg.ChangesInterval == 0 {
		return err
	}
	b, _, err := j.next() // the moments before the full backup are worth saving too
	if err != nil {
		b, _, err = j.cfg.History.Journal(r.since)
	}
	if err != nil {
		*r = renewal{reported: r.reported}
		return err
	}
	defer b.Close()
	ctx, t, end := j.begin(ctx, journalStall)
	defer end()
	j.setup = 0
	return j.save(ctx, t, b)
}
