package schedule

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/archive"
)

// journalsPerCheck is the number of intervals of changes between two checks.
const journalsPerCheck = 12

// minOutgrownBytes is the size of the changes below which they never make a full backup due.
const minOutgrownBytes = 64 << 20

// errOverdue means that the followers on duty have made no full backup. They may lack the target.
var errOverdue = errors.New("the newest full backup is older than two intervals")

var errAhead = errors.New("the target has later revisions than the cluster; a copy of the cluster may be using it")

func budgetOf(cfg Config) archive.Budget {
	if cfg.Metered {
		return archive.Budget{Hours: 2, Files: 100, Bytes: 1 << 20}
	}
	return archive.Budget{Hours: 48, Files: 2000, Bytes: 64 << 20}
}

// checkInterval returns the time between two checks of the target.
func (s *Schedule) checkInterval() time.Duration {
	return min(journalsPerCheck*max(cmp.Or(s.cfg.ChangesInterval, time.Minute), leadPoll), time.Minute)
}

// inspector checks that a restore would work while this node leads. It runs beside the journalist, so that a long check
// delays no journal.
type inspector struct {
	*Schedule
	unreadable streak
	// changedBytes is that of History.Sizes when this node first saw the full backup with the name full.
	full         string
	changedBytes uint64
}

// ordered is the result of BackupNow.
type ordered struct {
	saved kv.SavedBackup
	err   error
}

// BackupNow makes a full backup, verifies it, and checks the target. This node must lead. If ctx ends, a backup that
// has begun continues.
func (s *Schedule) BackupNow(ctx context.Context) (kv.SavedBackup, error) {
	res, err := call(ctx, s.orders)
	return res.saved, cmp.Or(err, res.err)
}

func (i *inspector) run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case result := <-i.orders:
			saved, err := i.backupNow(ctx)
			result <- ordered{saved, err}
		case <-i.checkSoon:
			_ = i.check(ctx) // the state has the error
		case <-time.After(i.checkInterval()):
			_ = i.check(ctx) // likewise
		}
		i.shortenChain(ctx)
	}
}

// shortenChain makes a full backup if the changes after the newest one have outgrown the data. So the time of a restore
// follows the data and not the writes, and no such backup is bigger than the changes before it.
func (i *inspector) shortenChain(ctx context.Context) {
	state, _ := i.chain.current()
	if !state.sound || i.cfg.ChangesInterval == 0 {
		return
	}
	data, changed := i.cfg.History.Sizes()
	if state.full != i.full {
		i.full, i.changedBytes = state.full, changed
	}
	if changed <= i.changedBytes+max(data, minOutgrownBytes) {
		return
	}
	i.changedBytes = changed // after a failure too, so that the attempts can't fill the target
	if _, err := i.backupNow(ctx); err != nil && ctx.Err() == nil {
		i.cfg.Logger.Warn("could not make a full backup after many changes; a restore takes longer", "error", err)
	}
}

func (i *inspector) backupNow(ctx context.Context) (kv.SavedBackup, error) {
	full, rev, err := i.makeFull(ctx, archive.File{})
	if err != nil {
		i.failures.Add(1)
		return kv.SavedBackup{}, err
	}
	i.chain.update(func(c *chain) { c.fresh = true })
	return kv.SavedBackup{File: full.Name(), Revision: rev}, i.check(ctx)
}

// check plans a restore of the present, and publishes the result. It asks for a new chain if this one is broken.
func (i *inspector) check(ctx context.Context) error {
	before, epoch := i.chain.current()
	if !before.leading {
		return nil
	}
	plan, err := i.plan(ctx, before)
	renew := i.unreadable.exceeds(err, i.checkInterval()) || archive.Broken(err) || errors.Is(err, errAhead)
	i.chain.update(func(c *chain) {
		if c.epoch != epoch || ctx.Err() != nil {
			err = ctx.Err()
			return
		}
		c.checks++
		c.heard = time.Now()
		c.sound, c.checkErr = err == nil, err
		if err == nil {
			i.passed(c, plan)
		} else if renew {
			c.renew = err
		}
		if c.renew != nil {
			wait.Signal(i.saveSoon)
		}
	})
	return err
}

func (i *inspector) passed(c *chain, plan *archive.Plan) {
	now := i.cfg.Store.Now()
	c.fresh, c.renew = false, nil
	c.full = plan.Full.Name()
	if now.Sub(plan.Full.Time) > 2*i.cfg.Interval {
		c.renew = errOverdue
	}
	if c.tip.Revision >= plan.End.Revision {
		c.restorable, c.restorableAt = c.tip, c.tipAt
		i.saved.Store(c.tipAt.Unix())
		return
	}
	c.restorable = plan.End
	if plan.Full.Time.After(plan.End.Time) { // the cluster was idle
		c.restorable.Time = plan.Full.Time
	}
	c.restorableAt = time.Now().Add(-max(now.Sub(c.restorable.Time), 0))
}

func (i *inspector) plan(ctx context.Context, before tenure) (*archive.Plan, error) {
	ctx, t, end := i.beginLong(ctx)
	defer end()
	if !before.sound {
		i.checker.Relist()
	}
	plan, err := i.checker.Check(ctx, t.Access)
	for i.setAside(ctx, t, err, before.fresh) {
		i.checker.Relist()
		plan, err = i.checker.Check(ctx, t.Access)
	}
	if err != nil {
		return nil, err
	}
	if plan.End.Revision < before.tip.Revision {
		return nil, &archive.GapError{After: plan.ShownEnd()}
	}
	if newest, _ := i.cfg.History.Leads(); plan.End.Revision > newest {
		return nil, errAhead
	}
	return plan, nil
}

// setAside renames the file that has failed a check, if it is in the way, and reports whether it has. The name of a
// corrupt journal hides a gap. Other files are in the way if they break even a fresh chain. A file that may be intact
// stays, unless its name is in the future.
func (i *inspector) setAside(ctx context.Context, t *transfer, cause error, fresh bool) bool {
	e, ok := errors.AsType[*archive.FileError](cause)
	if !ok || !archive.Broken(cause) {
		return false
	}
	f, corrupt := t.File(e.Name), errors.Is(cause, archive.ErrCorrupt)
	inTheWay := corrupt && f.Base != 0 || fresh && (corrupt || f.Time.After(i.cfg.Store.Now()))
	if !inTheWay {
		return false
	}
	if err := t.rename(ctx, e.Name, e.Name+".rejected"); err != nil {
		i.cfg.Logger.Warn("could not rename a file that prevents a restore; move it away", "file", e.Name, "error", err)
		return false
	}
	i.cfg.Logger.Warn("added .rejected to the name of a file that prevents a restore", "file", e.Name, "cause", e.Err)
	return true
}

// streak tells a file that stays unreadable from a short outage.
type streak struct{ since time.Time }

// exceeds notes the result of an attempt, and reports whether all attempts have failed at a file for d.
func (s *streak) exceeds(err error, d time.Duration) bool {
	if !errors.As(err, new(*archive.FileError)) {
		s.since = time.Time{}
		return false
	}
	s.since = cmp.Or(s.since, time.Now())
	return time.Since(s.since) >= d
}
