// Package queues implements work queues on top of a gate.Session (ADR 0068).
//
// A job is a key, and is free unless it has a claim: a second key with the worker's time to live or lease. The state
// machine chooses the id of a new job, and the job for a new claim. All else is an ordinary transaction or watch.
//
// Each function takes the session of a call that has executed nothing yet, and a name that kv.CheckQueue accepts.
package queues

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/kv"
)

// Release returns the transaction that frees a job, if its worker still has it.
func Release(j kv.Job) kv.Txn {
	return kv.Txn{If: []kv.Cond{j.Claim().Held()}, Then: []kv.Op{{Kind: kv.OpDelete, Key: j.Claim().Key}}}
}

// Extend returns the transaction that lets the claim of a job end after ttl, if its worker still has it.
func Extend(j kv.Job, ttl time.Duration) kv.Txn { return renew(j, ttl, 0) }

// renew returns the transaction that gives a claim a ttl or a lease, if its worker could finish the job.
func renew(j kv.Job, ttl time.Duration, lease kv.LeaseID) kv.Txn {
	t := j.Finish()
	t.Then = []kv.Op{{Kind: kv.OpPut, Key: j.Claim().Key, KeepValue: true, TTL: ttl, Lease: lease}}
	return t
}

// writtenAt returns the condition that rev has written key last. With 0 the key must be absent.
func writtenAt(key string, rev kv.Revision) kv.Cond {
	return kv.Cond{Key: key, Target: kv.CondModRevision, Op: kv.CmpEqual, Number: uint64(rev)}
}

// copyTo returns the operation that puts the value of it under key.
func copyTo(key string, it *kv.Item) kv.Op {
	return kv.Op{Kind: kv.OpPut, Key: key, Value: it.Value, ContentType: it.ContentType}
}

// get returns a key, or the zero item if it is absent.
func get(ctx context.Context, s gate.Session, key string) (kv.Item, error) {
	it, err := s.Get(ctx, key, kv.ReadOptions{})
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Item{}, nil
	}
	return it, err
}

// setAside moves a job to the dead ones. If somebody changes the job meanwhile, it only removes the claim.
func setAside(ctx context.Context, s gate.Session, j kv.Job) error {
	it, err := get(ctx, s, j.Key())
	if err != nil {
		return err
	}
	dead := j.Queue + jobkey.Dead
	other, err := get(ctx, s, dead+j.ID)
	if err != nil {
		return err
	}
	id := j.ID
	if other.ModRevision != 0 && !bytes.Equal(other.Value, it.Value) { // a user's own id can repeat
		id += fmt.Sprintf("-%d", j.Fence)
		if len(id) > jobkey.MaxIDBytes { // the key may be at its limit
			id = jobkey.ID(uint64(j.Fence), 0) + "-dead"
		}
	}
	t := j.Finish(copyTo(dead+id, &it))
	t.If = append(t.If, writtenAt(j.Key(), j.Fence))
	_, err = s.Txn(ctx, t)
	return err
}

// Retry returns a dead job to its place in the queue. Its attempts count from 1 again.
func Retry(ctx context.Context, s gate.Session, j kv.Job, once kv.Idempotency) error {
	dead := j.Queue + jobkey.Dead + j.ID
	it, err := get(ctx, s, dead)
	if err != nil {
		return err
	}
	// A repeated request finds no dead job, and needs the transaction for its stored result. No key has revision 1.
	res, err := s.Txn(ctx, kv.Txn{
		If:   []kv.Cond{writtenAt(dead, max(it.ModRevision, 1)), writtenAt(j.Key(), 0)},
		Then: []kv.Op{{Kind: kv.OpDelete, Key: dead}, copyTo(j.Key(), &it)},
		Once: once,
	})
	switch {
	case err != nil || res.Succeeded:
		return err
	case res.FailedRevision == 0:
		return kv.NotApplied(kv.CodeNotFound, "the queue %+.64q has no dead job %+.64q", j.Queue, j.ID)
	}
	return kv.NotApplied(kv.CodeConflict, "the queue has another job with the id %+.64q; retry when it is finished", j.ID)
}

// Status counts the jobs of a queue, and describes up to limit holders.
func Status(ctx context.Context, s gate.Session, queue string, limit int) (kv.QueueStatus, error) {
	count := func(directory string, only bool) kv.Op {
		query := &kv.Query{Count: true, CountOnly: only}
		return kv.Op{Kind: kv.OpRange, Range: kv.PrefixRange(queue + directory), Limit: limit, Query: query}
	}
	t := kv.Txn{Then: []kv.Op{count(jobkey.Jobs, true), count(jobkey.Held, false), count(jobkey.Dead, true)}}
	res, err := s.View(ctx, t, kv.ReadOptions{})
	if err != nil {
		return kv.QueueStatus{}, err
	}
	all, held := &res.Ops[0], &res.Ops[1]
	holders, err := describe(ctx, s, held.Items, res.Revision)
	// The claim of a deleted job stays until its worker gives it up.
	taken := min(held.Count-uint64(len(held.Items)-len(holders)), all.Count)
	return kv.QueueStatus{Waiting: all.Count - taken, Taken: taken, Dead: res.Ops[2].Count, Holders: holders}, err
}

// describe returns the holders of those claims whose jobs exist at rev.
func describe(ctx context.Context, s gate.Session, claims []kv.Item, rev kv.Revision) ([]kv.JobHolder, error) {
	var t kv.Txn
	for i := range claims {
		queue, _, id := jobkey.Split(claims[i].Key)
		job := kv.Range{Start: queue + jobkey.Jobs + id, End: queue + jobkey.Jobs + id + "\x00"}
		t.Then = append(t.Then, kv.Op{Kind: kv.OpRange, Range: job, Limit: 1, KeysOnly: true})
	}
	res, err := s.View(ctx, t, kv.ReadOptions{Consistency: kv.Stale, Revision: rev})
	if err != nil {
		return nil, err
	}
	var holders []kv.JobHolder
	for i, c := range claims {
		for _, job := range res.Ops[i].Items {
			_, _, id := jobkey.Split(job.Key)
			holders = append(holders, kv.JobHolder{
				ID: id, Worker: string(c.Value), Fence: c.CreateRevision, Attempt: job.Version - 1,
				Lease: c.Lease, ExpiresAt: c.ExpiresAt,
			})
		}
	}
	return holders, nil
}
