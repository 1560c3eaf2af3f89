package schedule

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/archive"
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
	// AdvanceClock gives the next journal a later time, although nothing has changed.
	AdvanceClock(ctx context.Context)
	// Sizes returns the size of the current keys, and that of all changes so far, before compression.
	Sizes() (dataBytes, changedBytes uint64)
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
	// lastSave bounds the journal of a node that stops. It saves one if it has led within handOver.
	lastSave = 3 * time.Second
	handOver = time.Minute
)

// The reasons why the journalist can't continue a chain, besides those of package archive.
var (
	errNoHistory = errors.New("the cluster's history does not continue the saved changes")
	errNoJournal = errors.New("the target has no file of changes")
)

// journalist saves the changes while this node leads, and starts chains.
type journalist struct {
	*Schedule
	last    archive.File // the newest journal that this node knows; its Revision is 0 if there is none
	located bool         // unless it is set, the target must be asked for last
	setup   uint64       // the sum of last's setup; 0 if this node has not written last
	keys    string       // the fingerprint of the keys in the last step
	release func()       // of the history after last
	logged  time.Time    // when the current outage was last logged
	role    role         // in the journal that this node has written last

	unreadable streak
	renewal    renewal
	// The next chain starts after fullAfter, which is fullPause after the last attempt.
	fullAfter time.Time
	fullPause time.Duration
}

// Flush saves the changes up to this moment at once, and starts a chain if that needs one. It does nothing unless this
// node leads and saves changes.
func (s *Schedule) Flush(ctx context.Context) error {
	if s.cfg.ChangesInterval == 0 {
		return nil
	}
	failure, err := call(ctx, s.flushes)
	return cmp.Or(err, failure)
}

func (j *journalist) run(ctx context.Context) {
	defer func() { j.release() }()
	var led, next time.Time
	var flush chan<- error
	leading := false
	for ctx.Err() == nil {
		if _, leads := j.cfg.History.Leads(); leads != leading {
			leading = leads
			next = time.Time{}
			j.lead(leads)
		}
		var err error
		if leading && (flush != nil || !time.Now().Before(next)) {
			led = time.Now()
			next, err = j.step(ctx, flush != nil)
		}
		if flush != nil {
			flush <- err
			flush = nil
		}
		pause := leadPoll
		if leading {
			pause = min(pause, time.Until(next))
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		case <-j.saveSoon:
			next = time.Time{}
		case flush = <-j.flushes:
		}
	}
	if j.cfg.ChangesInterval > 0 && (leading || time.Since(led) < handOver+j.cfg.ChangesInterval) {
		j.finish(ctx)
	}
}

func (j *journalist) lead(leads bool) {
	j.chain.lead(leads)
	j.located = false
	j.unreadable = streak{}
	if leads && j.cfg.ChangesInterval > 0 { // the target may be unable to say what it needs
		j.hold(j.last.Revision)
	} else {
		j.release()
	}
}

// step extends the chain or starts one, and returns when the next step is due.
func (j *journalist) step(ctx context.Context, evenIdle bool) (next time.Time, err error) {
	began := time.Now()
	before, _ := j.chain.current()
	more, cause := false, before.renew
	if j.cfg.ChangesInterval > 0 {
		more, err = j.extend(ctx, evenIdle)
	}
	// A corrupt journal has been deleted, and the next step saves its changes again.
	broken := archive.Broken(err) && !errors.Is(err, archive.ErrCorrupt)
	unreadable := j.unreadable.exceeds(err, j.checkInterval())
	if broken || unreadable || errors.Is(err, errNoHistory) || errors.Is(err, errNoJournal) {
		cause = err
	}
	j.located = j.located && err == nil
	if cause != nil {
		err = j.renew(ctx, cause)
		more = err == nil
	} else if err == nil && before.sound {
		j.renewal = renewal{}
	}
	if ctx.Err() == nil {
		j.note(err)
	}
	after, _ := j.chain.current()
	keys := j.cfg.Keys().Fingerprint()
	changed := cause != nil || before.saveErr != nil || keys != j.keys
	if err == nil && (changed || !after.sound && after.checkErr == nil) {
		j.keys = keys
		wait.Signal(j.checkSoon)
	}
	if more {
		return began, err
	}
	return began.Add(max(cmp.Or(j.cfg.ChangesInterval, j.checkInterval()/journalsPerCheck), leadPoll)), err
}

// note publishes and logs the result of a step.
func (j *journalist) note(err error) {
	j.chain.update(func(c *chain) { c.saveErr = err })
	switch {
	case err != nil:
		j.failures.Add(1)
		if time.Since(j.logged) > logEvery {
			j.logged = time.Now()
			j.cfg.Logger.Error("could not save the newest changes; retrying", "error", err)
		}
	case !j.logged.IsZero():
		j.logged = time.Time{}
		j.cfg.Logger.Info("the newest changes are saved again", "revision", j.last.Revision)
	}
}

// finish saves the last changes of a node that stops, because the whole cluster may be stopping.
func (j *journalist) finish(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastSave)
	defer cancel()
	more, err := j.extend(ctx, false)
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

// extend saves a journal that continues the last one, if anything has changed. With evenIdle, the passing of time is
// enough. more reports whether changes are left.
func (j *journalist) extend(ctx context.Context, evenIdle bool) (more bool, err error) {
	ctx, t, end := j.begin(ctx, journalStall)
	defer end()
	if !j.located {
		if err := j.resume(ctx, t); err != nil {
			return false, err
		}
	}
	began, now := time.Now(), j.cfg.Store.Now()
	b, more, err := j.next()
	if err != nil {
		return false, err
	}
	defer b.Close()
	tip := archive.Point{Revision: b.Header().Revision, Time: b.Manifest.Time}
	later := tip.Time.After(j.last.Time)
	byOther := j.setup == 0 && j.last.Setup && !later // another leader has saved this very moment
	if roleOf(b.Manifest.Source).needsFile(j.role, now.Sub(j.last.Time)) {
		evenIdle = true
		if !later { // for the next step
			j.cfg.History.AdvanceClock(ctx)
		}
	}
	if tip.Revision != j.last.Revision || b.Manifest.SetupSum != j.setup && !byOther || evenIdle && later {
		// Reading the last journal again finds a target that was emptied or replaced meanwhile, and a change of the keys.
		if _, err := j.verify(ctx, t, j.last); err != nil {
			return false, err
		}
		if err := j.save(ctx, t, b); err != nil {
			return false, err
		}
	}
	if !more && now.After(tip.Time) {
		tip.Time = now
	}
	j.hold(tip.Revision)
	j.advance(tip, began.Add(-max(now.Sub(tip.Time), 0)))
	return more, nil
}

// next opens the journal that continues the last one.
func (j *journalist) next() (b manifest.Backup, more bool, err error) {
	if j.last.Revision == 0 {
		return b, false, errNoJournal
	}
	b, more, err = j.cfg.History.Journal(j.last.Revision)
	if errors.Is(err, kv.ErrCompacted) {
		return b, false, errNoHistory
	}
	if err == nil && !b.Manifest.Continues(j.last.Revision, j.last.Time) {
		b.Close()
		return b, false, errNoHistory
	}
	return b, more, err
}

// resume finds the last journal at the target.
func (j *journalist) resume(ctx context.Context, t *transfer) error {
	fulls, err := t.Fulls(ctx)
	if len(fulls) == 0 {
		return cmp.Or(err, archive.ErrNoFull)
	}
	last, err := t.Last(ctx)
	if last.Revision == 0 {
		return cmp.Or(err, errNoJournal)
	}
	j.located = true
	if last.Name() != j.last.Name() {
		j.last, j.setup = last, 0
		j.chain.jump()
	}
	return nil
}

// save writes a journal, and reads it back.
func (j *journalist) save(ctx context.Context, t *transfer, b manifest.Backup) error {
	h := b.Header()
	if b.Manifest.SetupSum == j.setup {
		b.Manifest.Setup = nil
	}
	f := archive.File{Time: b.Manifest.Time, Base: h.Base, Revision: h.Revision, Setup: b.Manifest.Setup != nil}
	f, err := t.save(ctx, f, b)
	if err == nil {
		_, err = j.verify(ctx, t, f)
	}
	if err == nil {
		j.last, j.setup = f, b.Manifest.SetupSum
		j.role = roleOf(b.Manifest.Source)
		j.located = true
		j.hold(h.Revision)
	}
	return err
}
