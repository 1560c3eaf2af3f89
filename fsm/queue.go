package fsm

import (
	"cmp"
	"time"

	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// A job without attempts gets a claim of spentWorker, so that takes pass it even if it can't be set aside. The claim
// lasts for spentTTL, and each further one twice as long, up to spentDoublings times.
const (
	spentWorker    = "(to be set aside)"
	spentTTL       = 5 * time.Second
	spentDoublings = 8
)

// enqueue puts the value of op under an id that sorts after all jobs of the queue, and that no dead job has.
// The revision alone does not ensure that, because users and imports put jobs with any ids.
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
		if !dead {
			t.added = s
			return res, t.putValue(op, s)
		}
	}
}

// placeLast gives the id in res a prefix, if it needs one to sort after all jobs of a queue. It returns the id.
func (t *txn) placeLast(queue string, res *kv.OpResult) (string, error) {
	id := res.JobID()
	last, err := t.lastID(queue, id)
	if err != nil || last < id {
		return id, err
	}
	id = jobkey.After(last, id)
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

// take creates the claim of the first job that has none. It also raises the job's version, which counts the attempts.
// The result lacks the value, so that a take costs the same for a job of any size.
func (t *txn) take(op *kv.Op) (res kv.OpResult, err error) {
	if op.Lease != 0 { // a worker must not begin to wait with a lease that has ended
		if _, err := t.v.ownLease(op.Lease); err != nil {
			return res, err
		}
	}
	job, err := t.taken.firstFree(t.v, op.Key)
	if err != nil {
		return res, err
	}
	if job == nil {
		return res, kv.NotApplied(kv.CodeNotFound, "the queue has no free job").Because(kv.ReasonNoJob)
	}
	_, _, id := jobkey.Split(job.key)
	claim, err := t.at(op.Key + jobkey.Held + id)
	if err != nil {
		return res, err
	}
	res = kv.OpResult{Kind: op.Kind, ModRevision: t.rev, Item: &kv.Item{Key: job.key}, Count: job.next.Version}
	put := *op
	if limit := uint64(op.By); limit != 0 && res.Count > limit {
		put = kv.Op{Value: []byte(spentWorker), TTL: spentTTL << min(res.Count-limit-1, spentDoublings)}
		res.More = true
	}
	put.ContentType = jobkey.ClaimType
	if err := t.putValue(&put, claim); err != nil {
		return res, err
	}
	return res, t.change(job, new(*job.next))
}
