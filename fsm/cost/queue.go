package cost

import (
	"strings"
	"sync"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// takeCost returns the cost of a take. Only Apply knows the job, so the worst one counts: its key has the longest
// directories, and the longest form in the history.
var takeCost = sync.OnceValue(func() Cost {
	key := strings.Repeat("\x00", kv.MaxDirectoryBytes-kv.MaxDirectoryLevels) +
		strings.Repeat("/", kv.MaxDirectoryLevels) + strings.Repeat("\x00", kv.MaxKeyBytesBound-kv.MaxDirectoryBytes)
	var e estimator
	e.write(&kv.Op{Kind: kv.OpTouch, Key: key}, worstShape)
	e.last = "" // the claim has other directories
	worker := make([]byte, jobkey.MaxWorkerBytes)
	e.write(&kv.Op{Kind: kv.OpPut, Key: key, Value: worker, ContentType: jobkey.ClaimType, Lease: 1}, shape{})
	e.crowded()
	e.deepQueue(strings.Repeat("/", jobkey.MaxQueueBytes))
	e.DiskBytes += int64(recordBytes + len(key)) // of the stored result
	e.MemoryBytes += int64(3 * len(key))
	return e.Cost
})

// queueOp adds an operation that adds or takes a job.
func (e *estimator) queueOp(op *kv.Op) {
	if op.Kind == kv.OpTake { // it is alone in its transaction
		e.Cost = takeCost()
		return
	}
	put := *op
	put.Kind, put.Key = kv.OpPut, op.Key+jobkey.Jobs+strings.Repeat("0", jobkey.MaxIDBytes)
	e.write(&put, shape{})
	if op.Delay != 0 {
		e.write(&kv.Op{Kind: kv.OpPut, Key: op.Key + jobkey.Idle + put.Key[len(put.Key)-jobkey.MaxIDBytes:], TTL: 1}, shape{})
	}
	e.DiskBytes += recordBytes + jobkey.MaxIDBytes // of the stored result
	e.MemoryBytes += int64(len(put.Key) + 2*ResultBytes)
}

// queueKey adds the metadata that the write of a key can change if it belongs to a queue.
func (e *estimator) queueKey(key string) {
	switch queue, directory, _ := jobkey.Split(key); directory {
	case jobkey.Idle:
		e.crowded()
	case jobkey.Jobs, jobkey.Dead:
		e.deepQueue(queue)
	}
}

// crowded adds the list of crowded queues, which a commit writes once.
func (e *estimator) crowded() {
	if !e.listed {
		e.listed = true
		e.entry(0, jobkey.MaxCrowded*(jobkey.MaxQueueBytes+2))
	}
}

// deepQueue adds the entry of a queue in the list of deep ones, and the removal of another.
func (e *estimator) deepQueue(queue string) {
	if !mvcc.CountsQueue(queue) {
		e.entry(len(queue), numberBytes)
		e.entry(jobkey.MaxQueueBytes, 0)
	}
}
