package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

var queueDirectories = []string{"b/_jobs/", "b/_held/", "b/1/", "b/1/_jobs/", "b/1/_held/"}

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
	job := kv.Job{Queue: queue, ID: fmt.Sprintf("%016x", r.o.rev+2)} // the next enqueue would choose it
	if held := within(r.o.keys, kv.PrefixRange(queue+"/_held/"), false); len(held) > 0 && r.rng.IntN(5) > 0 {
		claim := r.o.keys[held[r.rng.IntN(len(held))]]
		job.ID, job.Fence = strings.TrimPrefix(claim.Key, queue+"/_held/"), claim.CreateRevision
	}
	add := enqueue(queue, string(bytes.Repeat([]byte{byte(r.rng.Uint32())}, r.rng.IntN(2*mvcc.InlineBytes))))
	op := kv.Op{Kind: kv.OpTake, Key: queue, Value: []byte("worker"), By: r.rng.Int64N(3)}
	switch r.rng.IntN(14) {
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

func (w *modelWork) enqueue(op *kv.Op) (kv.OpResult, *kv.Error) {
	r := kv.OpResult{Kind: op.Kind, ModRevision: w.o.rev + 1, Number: w.jobs}
	w.jobs++
	last := ""
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(w.next)), maps.Keys(w.touched)) {
		if id, ok := strings.CutPrefix(key, op.Key+"/_jobs/"); ok {
			last = max(last, id)
		}
	}
	if last >= r.JobID() {
		r.Item = &kv.Item{Key: jobkey.After(last, r.JobID())}
	}
	w.set(op.Key+"/_jobs/"+r.JobID(), kv.Item{Value: op.Value})
	return r, nil
}

func (w *modelWork) take(op *kv.Op) (kv.OpResult, *kv.Error) {
	if _, granted := w.o.leases[op.Lease]; op.Lease != 0 && !granted {
		return kv.OpResult{}, kv.NoLease(op.Lease)
	}
	for _, key := range within(w.next, kv.PrefixRange(op.Key+"/_jobs/"), false) {
		if job, claim := w.next[key], strings.Replace(key, "/_jobs/", "/_held/", 1); w.creates(claim) {
			const claimType = "application/vnd.sett.claim"
			r := kv.OpResult{Kind: op.Kind, Item: &kv.Item{Key: key}, Count: job.Version}
			if over := int64(job.Version) - op.By; op.By > 0 && over > 0 {
				op, r.More = &kv.Op{Value: []byte("(to be set aside)"), TTL: 5 * time.Second << min(over-1, 8)}, true
			}
			w.set(claim, kv.Item{Value: op.Value, ContentType: claimType, ExpiresAt: w.expiry(op), Lease: op.Lease})
			r.ModRevision = w.set(key, job)
			return r, nil
		}
	}
	return kv.OpResult{}, errModelNoJob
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
