package cost

import (
	"strings"
	"sync"

	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/kv"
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
	e.entry(0, jobkey.MaxCrowded*(jobkey.MaxQueueBytes+2))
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
	e.DiskBytes += recordBytes + jobkey.MaxIDBytes // of the stored result
	e.MemoryBytes += int64(len(put.Key) + 2*ResultBytes)
}
