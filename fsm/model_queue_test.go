package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

var queueDirectories = []string{"b/_jobs/", "b/_held/", "b/1/", "b/1/_jobs/", "b/1/_held/", "b/_idle/", "b/1/_idle/"}

// queueEntry adds an entry of commands on queues. Other entries expire, delete and restore their keys.
func (r *modelRun) queueEntry() {
	var cmds [][]byte
	var want []Result
	for range 1 + r.rng.IntN(10) {
		tx := r.queueTxn([]string{"b", "b", "b", "b/1"}[r.rng.IntN(4)])
		if r.rng.IntN(4) == 0 {
			tx.Once = kv.Idempotency{Key: fmt.Sprint(tx.Then[0].Kind, r.rng.IntN(8))}
			r.before = append(r.before, tx)
		}
		cmds, want = append(cmds, mustEncode(r.t, tx)), append(want, r.o.txn(tx))
	}
	r.log(command.EncodeBatch(r.o.clock, testOrigin, cmds), want)
}

func (r *modelRun) queueTxn(queue string) kv.Txn {
	job := kv.Job{Queue: queue, ID: modelJobID(r.o.clock, r.o.rev+2, 0)} // the next enqueue would choose it
	if held := within(r.o.keys, kv.PrefixRange(queue+"/_held/"), false); len(held) > 0 && r.rng.IntN(5) > 0 {
		claim := r.o.keys[held[r.rng.IntN(len(held))]]
		job.ID, job.Fence = strings.TrimPrefix(claim.Key, queue+"/_held/"), claim.CreateRevision
	}
	add := enqueue(queue, string(bytes.Repeat([]byte{byte(r.rng.Uint32())}, r.rng.IntN(2*mvcc.InlineBytes))))
	op := kv.Op{Kind: kv.OpTake, Key: queue, Value: []byte("worker"), MaxAttempts: r.rng.Uint64N(3)}
	delay := time.Duration(1+r.rng.IntN(10)) * time.Second
	if r.rng.IntN(3) == 0 {
		add.Delay = delay
	}
	switch r.rng.IntN(16) {
	case 14:
		idle := kv.Op{Kind: kv.OpPut, Key: queue + "/_idle/" + job.ID, TTL: delay}
		return kv.Txn{If: []kv.Cond{job.Claim().Held()}, Then: []kv.Op{del(job.Claim().Key), idle}}
	case 15:
		op = kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange(queue + "/_idle/"), Limit: 1}
	case 0, 1, 2:
		return kv.Txn{Then: slices.Repeat([]kv.Op{add}, 1+r.rng.IntN(3))}
	case 3:
		return job.Finish([]kv.Op{add, put(job.Key(), "again"), {Kind: kv.OpIncr, Key: "c"}}[r.rng.IntN(3)])
	case 4:
		op = del(job.Claim().Key)
	case 5:
		op = del(job.Key())
	case 6:
		op = put(job.Key()+"\x00"[:r.rng.IntN(2)], "named")
	case 7, 8:
		op.Lease = randomLease(r.rng)
	default:
		op.TTL = time.Duration(1+r.rng.IntN(10)) * time.Second
	}
	return kv.Txn{Then: []kv.Op{op}}
}

func modelJobID(clock uint64, rev kv.Revision, n int64) string {
	id := fmt.Sprintf("%016x", clock*0x100000+uint64(rev))
	if n > 0 {
		id += fmt.Sprintf("-%05x", n)
	}
	return id
}

func (w *modelWork) enqueue(op *kv.Op) (kv.OpResult, *kv.Error) {
	r := kv.OpResult{Kind: op.Kind, ModRevision: w.o.rev + 1, Number: w.jobs}
	w.jobs++
	last := ""
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(w.next)), maps.Keys(w.touched)) {
		if id, ok := strings.CutPrefix(key, op.Key+"/_jobs/"); ok {
			last = max(last, id)
		}
	}
	r.Item = &kv.Item{Key: jobkey.After(last, modelJobID(w.o.clock, r.ModRevision, r.Number))}
	if op.Delay != 0 {
		w.set(op.Key+"/_idle/"+r.JobID(), kv.Item{Value: []byte{}, ExpiresAt: w.expiry(&kv.Op{TTL: op.Delay})})
	}
	w.set(op.Key+"/_jobs/"+r.JobID(), kv.Item{Value: op.Value})
	return r, nil
}

func (w *modelWork) take(op *kv.Op) (kv.OpResult, *kv.Error) {
	if _, granted := w.o.leases[op.Lease]; op.Lease != 0 && !granted {
		return kv.OpResult{}, kv.NoLease(op.Lease)
	}
	for _, key := range within(w.next, kv.PrefixRange(op.Key+"/_jobs/"), false) {
		job, claim := w.next[key], strings.Replace(key, "/_jobs/", "/_held/", 1)
		if !w.creates(claim) || !w.creates(strings.Replace(key, "/_jobs/", "/_idle/", 1)) {
			continue
		}
		taken := kv.Taken{Key: key, Attempt: job.Version + 1 - max(job.PutVersion, 1)}
		if over := int(taken.Attempt) - int(op.MaxAttempts); op.MaxAttempts > 0 && over > 0 {
			op, taken.Spent = &kv.Op{Value: []byte("(to be set aside)"), TTL: 5 * time.Second << min(over-1, 8)}, true
		}
		const claimType = "application/vnd.sett.claim"
		w.set(claim, kv.Item{Value: op.Value, ContentType: claimType, ExpiresAt: w.expiry(op), Lease: op.Lease})
		job.ModRevision, job.Version = w.o.rev+1, job.Version+1
		w.next[key], w.touched[key] = job, true
		return kv.OpResult{
			Kind: kv.OpTake, ModRevision: job.ModRevision, Taken: &taken,
			Item: &kv.Item{Key: key}, Count: taken.Attempt, More: taken.Spent,
		}, nil
	}
	return kv.OpResult{}, errModelNoJob
}

// gaveNoJob reports whether a take has found no job, or one without attempts. Such a result is not stored.
func gaveNoJob(r Result) bool {
	if r.Err != nil {
		return r.Err.Reason == kv.ReasonNoJob
	}
	return len(r.Txn.Ops) == 1 && r.Txn.Ops[0].Taken != nil && r.Txn.Ops[0].Taken.Spent
}

var errModelNoJob = &kv.Error{Code: kv.CodeNotFound, Reason: kv.ReasonNoJob}

// keysSince returns the keys that have existed at a revision from rev on, in order.
func (o *model) keysSince(rev kv.Revision) []string {
	all := map[string]kv.Item{}
	for ; rev <= o.rev; rev++ {
		maps.Copy(all, o.past[rev])
	}
	return within(all, kv.Range{}, false)
}
