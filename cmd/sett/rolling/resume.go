package rolling

// A command line that names a backup can mean "restore it" or "finish the run that has restored it". The first drops
// later writes, and the second is wrong if the cluster no longer has that data. So the cluster records each unfinished
// run, its last restore and its last undo. A rerun continues only if these show that the backup is still in place.
// Otherwise it refuses, and the user chooses --continue, which never restores, or --restart, which always does.
//
// For example, a run restores at revision 19 and stops after its first node. A day later the last restore is still that
// of revision 19, and the same command continues with the second node. After an undo at revision 25, it refuses.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

const (
	toRestart = "add --restart to restore the backup, which discards the writes since"
	choices   = "give --continue and no backup to keep the present data and replace the remaining disks, or " + toRestart
)

// findings are the records that a run finds at its start.
type findings struct {
	kv.Restores
	file journal // zero if there is none
}

// earlier returns the journal of the run before, or the zero journal. own is false if that ran on another machine.
func (f findings) earlier() (j journal, own bool) {
	switch {
	case f.Rolling == nil:
		return f.file, true
	case f.Rolling.Runner != f.file.Runner || f.file.Format == 0:
		j = journal{Format: journalFormat, RollingRestore: *f.Rolling, Source: Source{Name: f.Rolling.Backup}}
		j.Runner = rand.Text()
		return j, false
	case f.Rolling.Restored: // the cluster gets each later step first
		f.file.RollingRestore = *f.Rolling
	}
	return f.file, true
}

// doubt returns the reason why the cluster may no longer have the data that j has restored, or "".
func (f findings) doubt(j journal) string {
	switch {
	case j.Restored && f.Last.Revision != j.Base:
		return fmt.Sprintf("its data was replaced at revision %d", f.Last.Revision)
	case f.LastUndo > max(j.Undo, f.Last.Revision):
		return fmt.Sprintf("the undo at revision %d may have taken it back", f.LastUndo)
	}
	return ""
}

// find reads both records. If a run is unfinished, it waits for the outcome of a restore in flight.
func (r *Restore) find(ctx context.Context) (f findings, err error) {
	f.file, err = readJournal(r.path())
	r.addEndpoints(f.file.Endpoints...)
	for began, waited := time.Now(), false; err == nil; waited = true {
		f.Restores, err = r.readRestores(ctx)
		switch {
		case err != nil:
		case !f.InFlight || f.Rolling == nil:
			return f, nil
		case time.Since(began) > r.Limit || !wait.For(ctx, pollPause):
			err = errors.New("a restore is in flight; run the command again when it has ended")
		case !waited:
			r.say("waiting for the outcome of a restore in flight")
		}
	}
	return f, err
}

// resume adopts the journal of an earlier run, refuses, or leaves the journal alone for a new run.
func (r *Restore) resume(ctx context.Context) error {
	f := r.found
	j, own := f.earlier()
	ended := f.Rolling == nil
	neverSwitched := !j.Restored && f.Last.Revision == j.Base
	switch {
	case j.Format == 0, ended && !r.continues() && (r.Restart || r.Source.Name != j.Source.Name):
		return nil
	case r.Restart:
		r.say("this run takes the place of " + j.title())
		if j.Step != kv.RollingUntouched && len(j.Left) > 0 {
			r.say("warning: that run may have left " + j.Left[0].ID + " out of the cluster; --continue brings it back")
		}
		return nil
	case neverSwitched:
		r.say(j.title() + " has not completed its restore")
		return nil
	case ended && !r.continues():
		return fmt.Errorf("nothing was changed: %s has ended meanwhile; %s", j.title(), toRestart)
	case ended:
		j.Left, j.Step = nil, kv.RollingUntouched
	case !r.continues():
		if err := r.checkRerun(ctx, j, own); err != nil {
			return fmt.Errorf("nothing was changed: %s is unfinished, and %w; %s", j.title(), err, choices)
		}
	}
	r.adopt(j)
	return nil
}

// checkRerun returns an error unless the command line repeats that of j, and the cluster still has its data.
func (r *Restore) checkRerun(ctx context.Context, j journal, own bool) error {
	errOther := errors.New("this backup may be another than the cluster has last restored")
	switch doubt := r.found.doubt(j); {
	case !own: // no lock reaches that machine, whose command may be about to erase a disk
		return errors.New("it ran on another machine or with another --state-dir: make sure that it has stopped")
	case doubt != "":
		return errors.New(doubt)
	case r.Source.Name != j.Source.Name:
		return errOther
	case j.Restored && r.Source.Stamp == j.Source.Stamp:
		return nil
	}
	sum, err := r.SHA256(ctx)
	if err == nil && (sum == "" || sum != r.found.Last.SHA256) {
		return errOther
	}
	return err
}

// adopt continues j.
func (r *Restore) adopt(j journal) {
	doubt := r.found.doubt(j)
	if !j.Restored {
		j.Restored, j.Base = true, r.found.Last.Revision
		if r.continues() {
			j.Source.Stamp = rand.Text() // a rerun with the backup must compare the hashes
			doubt = fmt.Sprintf("it got no response, so the restore at revision %d may be another", j.Base)
		}
	}
	j.Cluster = r.journal.Cluster
	r.journal = j
	if doubt == "" {
		r.say("continuing " + j.title() + ": the data is restored already, and later writes stay")
	} else {
		r.say("continuing " + j.title() + " with the present data; " + doubt)
	}
}

func (j journal) title() string {
	return fmt.Sprintf("the rolling restore of %s from %s",
		input.Printable(j.Source.Name), input.FormatTime(j.Began.Local()))
}
