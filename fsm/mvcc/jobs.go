package mvcc

import (
	"cmp"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// Attempts returns how often the job r was taken since it was last put.
func (r *Record) Attempts() uint64 { return jobkey.Attempts(r.Version, r.PutVersion) }

// IsTake reports whether a take has made r of the record before, which may be nil. Such a change only counts an
// attempt.
func (r *Record) IsTake(key string, before *Record) bool {
	return r.MayBeTake(key) && sameContent(r, before)
}

// MayBeTake is the part of IsTake that needs no earlier record. Below feature level 5, a put looks the same.
func (r *Record) MayBeTake(key string) bool { return r.Attempts() > 0 && jobkey.IsJob(key) }

// JobState says whether a take may claim a job.
type JobState uint8

// The states. A job that has both a claim and a delay is taken.
const (
	JobFree JobState = iota
	JobTaken
	JobDelayed
)

// EachJob calls visit with the jobs of a queue, in their order, until it returns an error. It reads each claim and
// each delay at most once, and seeks past free jobs: of several in a row it may visit only the first. rec is valid
// during the call.
func (im *Image) EachJob(queue string, visit func(id string, rec *Record, s JobState) error) error {
	jobs := im.ids(queue + jobkey.Jobs)
	claims, delays := im.ids(queue+jobkey.Held), im.ids(queue+jobkey.Idle)
	defer jobs.scan.Close()
	defer claims.scan.Close()
	defer delays.scan.Close()
	delays.ended = im.State.Level < feature.Delays
	for from := ""; jobs.reach(from); {
		taken := claims.reach(jobs.id) && claims.id == jobs.id
		delayed := delays.reach(jobs.id) && delays.id == jobs.id
		if err := cmp.Or(claims.err, delays.err); err != nil {
			return err
		}
		state := JobFree
		switch from = jobs.id + "\x00"; {
		case taken:
			state = JobTaken
		case delayed:
			state = JobDelayed
		case claims.ended && delays.ended:
			return visit(jobs.id, jobs.rec, JobFree)
		case claims.ended || !delays.ended && delays.id < claims.id:
			from = delays.id
		default:
			from = claims.id
		}
		if err := visit(jobs.id, jobs.rec, state); err != nil {
			return err
		}
	}
	return jobs.err
}

// DelayEnded returns the revision at which the last delay of a job has ended, or 0 if the history has none.
func (im *Image) DelayEnded(queue, id string) (kv.Revision, error) {
	last, err := im.lastEnded(queue+jobkey.Idle+id, im.Rev)
	if last == nil {
		return 0, err
	}
	return last.End, nil
}

// idCursor stands on a key in one directory of a queue.
type idCursor struct {
	scan         *RecordScan
	directory    string
	id           string
	rec          *Record
	begun, ended bool
	err          error
}

func (im *Image) ids(directory string) *idCursor {
	c := &idCursor{scan: im.Scan(kv.PrefixRange(directory), false), directory: directory}
	c.scan.Reused = new(Record)
	return c
}

// reach moves to the first id from the given one on, and reports whether there is one. A step is cheaper than a seek,
// and mostly enough.
func (c *idCursor) reach(id string) bool {
	if !c.ended && (!c.begun || c.id < id) {
		c.step()
	}
	if !c.ended && c.id < id {
		c.scan.Seek(c.directory + id)
		c.step()
	}
	return !c.ended
}

func (c *idCursor) step() {
	key, rec, err := c.scan.Next()
	c.rec, c.err = rec, err
	c.begun, c.ended = true, rec == nil || err != nil
	if !c.ended {
		c.id = key[len(c.directory):]
	}
}
