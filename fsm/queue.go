package fsm

import (
	"cmp"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// enqueue puts the value of op under an id that sorts after all jobs of the queue, and that no dead job has.
// The time and the revision do not ensure that, because users and imports put jobs with any ids.
func (t *txn) enqueue(op *kv.Op) (kv.OpResult, error) {
	for {
		res := kv.OpResult{Kind: op.Kind, ModRevision: t.rev, Number: t.jobs}
		t.jobs++
		id, err := t.placeLast(op.Key, &res)
		if err != nil {
			return res, err
		}
		dead, err := t.v.has(op.Key + jobkey.Dead + id)
		if err != nil {
			return res, err
		}
		s, err := t.at(op.Key + jobkey.Jobs + id)
		if err != nil {
			return res, err
		}
		if dead {
			continue
		}
		if err := t.delay(op, id); err != nil {
			return res, err
		}
		t.added = s
		return res, t.putValue(op, s)
	}
}

// delay writes the key that keeps workers from a new job until it is due.
func (t *txn) delay(op *kv.Op, id string) error {
	if op.Delay == 0 {
		return nil
	}
	s, err := t.at(op.Key + jobkey.Idle + id)
	if err != nil {
		return err
	}
	return t.putValue(&kv.Op{TTL: op.Delay}, s)
}

// placeLast returns the id of a new job, with a prefix if it needs one to sort after all jobs of a queue. It notes the
// id in res, unless that follows from the revision.
func (t *txn) placeLast(queue string, res *kv.OpResult) (string, error) {
	id := res.JobID()
	if t.level >= feature.TimedJobIDs {
		id = jobkey.ID(jobkey.Serial(t.clock, uint64(t.rev)), res.Number)
	}
	last, err := t.lastID(queue, id)
	if err != nil {
		return "", err
	}
	id = jobkey.After(last, id)
	if id == res.JobID() {
		return id, nil
	}
	if len(id) > jobkey.MaxIDBytes || uint64(len(queue+jobkey.Jobs+id)) > cmp.Or(t.maxKeyBytes, kv.MaxKeyBytesBound) {
		return "", kv.NotApplied(kv.CodeTooLarge,
			"an id that sorts after the last job of the queue would be too long; finish or rename that job")
	}
	res.Item = &kv.Item{Key: id}
	return id, t.countReturned(id, &mvcc.Record{}, 0)
}

// lastID returns the highest id in a queue. If that is below from, it may return "". The jobs that this transaction
// has deleted count too.
func (t *txn) lastID(queue, from string) (string, error) {
	if t.added != nil && t.added == t.slots[len(t.slots)-1] { // no further key was changed since
		if addedTo, _, id := jobkey.Split(t.added.key); addedTo == queue {
			return id, nil
		}
	}
	if err := t.visit(command.RangeCost); err != nil {
		return "", err
	}
	jobs := kv.PrefixRange(queue + jobkey.Jobs)
	scan, err := t.v.scan(kv.Range{Start: jobs.Start + from, End: jobs.End}, true)
	if err != nil {
		return "", err
	}
	defer scan.close()
	key, _, _, err := scan.next()
	_, _, id := jobkey.Split(key)
	return id, err
}

// putVersion returns the PutVersion of the next record of s. It lets the attempts of a job count from 1 again.
func (t *txn) putVersion(s *slot) uint64 {
	if s.cur == nil || t.level < feature.PutVersions || !jobkey.IsJob(s.key) {
		return 0
	}
	return s.cur.Version + 1
}
