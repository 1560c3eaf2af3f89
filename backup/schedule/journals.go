package schedule

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/storage/archive"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// History is the part of a node that continuous backup needs. Only this module can implement it.
type History interface {
	// Leads returns the newest revision, and whether this node leads a cluster whose revisions have exact times.
	Leads() (newest kv.Revision, ok bool)
	// Hold keeps the history after rev from being removed, as far as it is there, for d at most.
	Hold(rev kv.Revision, d time.Duration) (release func())
	// Journal returns the changes after since, or the first of them if more is set. The error matches kv.ErrCompacted if this
	// node doesn't have them. The caller closes b.
	Journal(since kv.Revision) (b manifest.Backup, more bool, err error)
}

const (
	// leadPoll is how soon a new leader takes over, and the shortest interval.
	leadPoll = 250 * time.Millisecond
	// journalStall is stallTimeout for a journal, which the next ones wait for.
	journalStall = time.Minute
	// outageHold is how long the leader keeps changes that it can't save, beyond the cluster's own history.
	outageHold = time.Hour
	// logEvery bounds the log lines of an outage.
	logEvery = time.Minute
	// listEvery is how often the leader checks that the target still has a full backup and the last journal.
	listEvery = time.Minute
	// lastSave bounds the journal of a node that stops. It saves one if it has led within handOver.
	lastSave = 3 * time.Second
	handOver = time.Minute
)

// errNoChain means that no file at the target can be continued.
var errNoChain = errors.New("the saved changes can't be continued before the next full backup")

// journalist saves the changes while this node leads.
type journalist struct {
	*Schedule
	last    stored    // the newest journal that this node knows; its Revision is 0 if there is none
	listed  time.Time // when the target was asked for it; zero if it must be asked again
	setup   uint64    // the sum of last's setup; 0 if this node has not written last
	start   time.Time // of the full backup with which this node last began a chain; no older one leads to last
	release func()    // of the history after last

	// If chains keep breaking, full backups must not fill the target. The next one waits until fullAfter.
	fullAfter time.Time
	fullPause time.Duration
	inGap     bool // the gap after last is reported
}

func (j *journalist) run(ctx context.Context) {
	defer func() { j.release() }()
	var logged, led time.Time
	leading := false
	for next := time.Now(); sleep.For(ctx, time.Until(next)) && ctx.Err() == nil; {
		began := time.Now()
		if _, leads := j.cfg.History.Leads(); !leads {
			j.release()
			j.failing.Store(false)
			j.listed, leading, next = time.Time{}, false, began.Add(leadPoll)
			continue
		}
		if !leading { // the target may be unable to say what it needs
			j.hold(j.last.Revision)
		}
		leading, led = true, began
		more, err := j.extend(ctx)
		if errors.Is(err, errNoChain) && began.After(j.fullAfter) {
			more, err = true, j.startChain(ctx)
		}
		j.failing.Store(err != nil)
		switch next = began.Add(max(j.cfg.ChangesInterval, leadPoll)); {
		case ctx.Err() != nil:
		case err != nil:
			j.listed = time.Time{}
			j.failures.Add(1)
			if time.Since(logged) > logEvery {
				logged = time.Now()
				j.cfg.Logger.Error("could not save the newest changes; retrying", "error", err)
			}
		case more:
			next = began
		default:
			j.saved.Store(began.Unix())
			if !logged.IsZero() {
				logged = time.Time{}
				j.cfg.Logger.Info("the newest changes are saved again", "revision", j.last.Revision)
			}
		}
	}
	if leading || time.Since(led) < handOver+j.cfg.ChangesInterval {
		j.finish(ctx)
	}
}

// finish saves the last changes of a node that stops, because the whole cluster may be stopping.
func (j *journalist) finish(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastSave)
	defer cancel()
	more, err := j.extend(ctx)
	if newest, _ := j.cfg.History.Leads(); (more || err != nil) && newest >= j.last.Revision {
		j.cfg.Logger.Warn("the node stops before the backup target has the newest changes; the next leader saves them", "error", err)
	}
}

// hold keeps the history after rev in place of the history that was held.
func (j *journalist) hold(rev kv.Revision) {
	release := j.cfg.History.Hold(rev, outageHold)
	j.release()
	j.release = release
}

// extend saves a journal that continues the last one, if anything has changed. more reports whether changes are left.
func (j *journalist) extend(ctx context.Context) (more bool, err error) {
	ctx, t, end := j.begin(ctx, journalStall)
	defer end()
	if time.Since(j.listed) > listEvery {
		if err := j.resume(ctx, t); err != nil {
			return false, err
		}
	}
	b, more, err := j.cfg.History.Journal(j.last.Revision)
	if errors.Is(err, kv.ErrCompacted) {
		return false, errNoChain
	} else if err != nil {
		return false, err
	}
	defer b.Close()
	if !b.Manifest.Continues(j.last.Revision, j.last.Time) {
		return false, errNoChain
	}
	byOther := j.setup == 0 && j.last.Setup && !b.Manifest.Time.After(j.last.Time) // another leader has saved this very moment
	if b.Header().Revision == j.last.Revision && (b.Manifest.SetupSum == j.setup || byOther) {
		j.hold(j.last.Revision)
		return false, nil
	}
	// Reading the last journal back only now also finds a target that was emptied or replaced meanwhile.
	if j.last.verifiable() {
		if _, err := t.verify(ctx, j.last); err != nil {
			return false, err
		}
	}
	if err := j.save(ctx, t, b); err != nil {
		return false, err
	}
	j.fullAfter, j.fullPause = time.Time{}, 0
	return more, nil
}

// resume finds the last journal at the target.
func (j *journalist) resume(ctx context.Context, t *transfer) error {
	var last archive.File
	fulls, err := t.Fulls(ctx)
	if n := len(fulls); n > 0 && !fulls[n-1].Time.Before(j.start) {
		last, err = t.Last(ctx)
	}
	if last.Revision == 0 {
		return cmp.Or(err, errNoChain)
	}
	if j.listed = time.Now(); last.Name() != j.last.Name() {
		j.last, j.setup = stored{File: last}, 0
	}
	return nil
}

func (j *journalist) save(ctx context.Context, t *transfer, b manifest.Backup) error {
	h := b.Header()
	if b.Manifest.SetupSum == j.setup {
		b.Manifest.Setup = nil
	}
	f := archive.File{Time: b.Manifest.Time, Base: h.Base, Revision: h.Revision, Setup: b.Manifest.Setup != nil}
	saved, err := t.save(ctx, f, b)
	if err == nil {
		j.last, j.setup, j.inGap = saved, b.Manifest.SetupSum, false
		j.hold(h.Revision)
	}
	return err
}

// startChain saves a full backup, and then the first journal that continues it. If it is interrupted, the next leader finds the
// same gap.
func (j *journalist) startChain(ctx context.Context) error {
	defer func() {
		j.fullPause = min(max(2*j.fullPause, j.cfg.ChangesInterval), j.retryPause())
		j.fullAfter = time.Now().Add(j.fullPause)
	}()
	if j.last.Revision != 0 && !j.inGap {
		j.inGap = true
		j.gaps.Add(1)
		j.cfg.Logger.Warn("the saved changes have a gap, because the history or the files at the target are gone; making a full backup",
			"event", "backup-gap", "after_revision", j.last.Revision, "after", j.last.Time)
	}
	since, _ := j.cfg.History.Leads()
	defer j.cfg.History.Hold(since, kv.MaxPinTTL)()
	// A follower may save a backup under the same name. From the next second on, that one has the revision since too.
	sleep.For(ctx, time.Second)
	j.oneFull.Lock()
	defer j.oneFull.Unlock()
	ctx, t, end := j.begin(ctx, stallTimeout)
	defer end()
	full, err := j.saveFull(ctx, t)
	if err == nil {
		err = j.verifyFull(ctx, t, full)
	}
	if err != nil {
		return err
	}
	b, _, err := j.cfg.History.Journal(since)
	if err != nil {
		return err
	}
	defer b.Close()
	j.setup, j.start = 0, full.Time.Truncate(time.Second)
	return j.save(ctx, t, b)
}
