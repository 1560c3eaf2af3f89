package queues

import (
	"context"
	"errors"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// Status counts the jobs of a queue, and describes up to limit holders and as many dead jobs.
func Status(ctx context.Context, s gate.Session, queue string, limit int) (kv.QueueStatus, error) {
	status, rev, err := s.CountJobs(ctx, queue)
	if err != nil {
		return status, err
	}
	at := kv.ReadOptions{Consistency: kv.Stale, Revision: rev}
	res, err := s.View(ctx, kv.Txn{Then: []kv.Op{
		{Kind: kv.OpRange, Range: kv.PrefixRange(queue + jobkey.Held), Limit: limit},
		{Kind: kv.OpRange, Range: kv.PrefixRange(queue + jobkey.Dead), Limit: limit, KeysOnly: true},
	}}, at)
	if err != nil {
		return status, err
	}
	status.Holders, err = describeClaims(ctx, s, res.Ops[0].Items, at)
	if err != nil {
		return status, err
	}
	status.DeadJobs, err = describeDead(ctx, s, res.Ops[1].Items, at)
	return status, err
}

// beside returns the transaction that reads, for each item, the key with its id in another directory.
func beside(items []kv.Item, directory string, keysOnly bool) (t kv.Txn) {
	for i := range items {
		queue, _, id := jobkey.Split(items[i].Key)
		key := kv.Range{Start: queue + directory + id, End: queue + directory + id + "\x00"}
		t.Then = append(t.Then, kv.Op{Kind: kv.OpRange, Range: key, Limit: 1, KeysOnly: keysOnly})
	}
	return t
}

// describeClaims returns the holders of those claims whose jobs exist.
func describeClaims(ctx context.Context, s gate.Session, claims []kv.Item, at kv.ReadOptions) ([]kv.JobHolder, error) {
	res, err := s.View(ctx, beside(claims, jobkey.Jobs, true), at)
	if err != nil {
		return nil, err
	}
	var holders []kv.JobHolder
	for i, c := range claims {
		for _, job := range res.Ops[i].Items {
			_, _, id := jobkey.Split(job.Key)
			holders = append(holders, kv.JobHolder{
				ID: id, Worker: string(c.Value), Fence: c.CreateRevision,
				Attempt: jobkey.Attempts(job.Version, job.PutVersion), Lease: c.Lease, ExpiresAt: c.ExpiresAt,
			})
		}
	}
	return holders, nil
}

// describeDead returns the dead jobs with their reasons, as far as the caller may read those.
func describeDead(ctx context.Context, s gate.Session, dead []kv.Item, at kv.ReadOptions) ([]kv.DeadJob, error) {
	res, err := s.View(ctx, beside(dead, jobkey.Fail, false), at)
	if err != nil && !errors.Is(err, kv.ErrForbidden) {
		return nil, err
	}
	var jobs []kv.DeadJob
	for i := range dead {
		_, _, id := jobkey.Split(dead[i].Key)
		job := kv.DeadJob{ID: id}
		if err == nil && len(res.Ops[i].Items) > 0 {
			job.Reason = string(res.Ops[i].Items[0].Value)
		}
		jobs = append(jobs, job)
	}
	return jobs, nil
}
