// Package queues implements work queues on top of a gate.Session (docs/design/data.md).
//
// A job is a key, and is free unless it has a claim or a delay. A claim is a second key with the worker's time to live
// or lease, and a delay is one that expires when the job is due. The state machine chooses the id of a new job, and the
// job for a new claim. All else is an ordinary transaction or watch.
//
// Each function takes the session of a call that has executed nothing yet, and a name that kv.CheckQueue accepts.
package queues

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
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

// Delay returns the transaction that frees a job after a delay, if its worker still has it.
func Delay(j kv.Job, delay time.Duration) kv.Txn {
	t := Release(j)
	if delay == 0 {
		return t
	}
	wait := kv.Op{Kind: kv.OpPut, Key: j.Queue + jobkey.Idle + j.ID, TTL: max(delay, kv.MinTTL)}
	// The delay of a deleted job would hold back a new one with its id.
	exists := kv.Cond{Key: j.Key(), Target: kv.CondExists, Op: kv.CmpEqual, Number: 1}
	t.Then = append(t.Then, kv.Op{Kind: kv.OpTxn, Txn: &kv.Txn{If: []kv.Cond{exists}, Then: []kv.Op{wait}}})
	return t
}

// get returns a key, or the zero item if it is absent.
func get(ctx context.Context, s gate.Session, key string) (kv.Item, error) {
	it, err := s.Get(ctx, key, kv.ReadOptions{})
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Item{}, nil
	}
	return it, err
}
