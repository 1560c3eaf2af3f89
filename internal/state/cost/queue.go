package cost

import (
	"strings"

	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/kv"
)

// worstID is the id with the most directories, and with the longest key in the history.
var worstID = strings.Repeat("/", kv.MaxDirectoryLevels) + strings.Repeat("\x00", jobkey.MaxIDBytes)

// queueOp adds an operation that adds or takes a job. Only Apply knows the job, so the worst one counts.
func (e *estimator) queueOp(op *kv.Op) {
	put := *op
	put.Kind, put.Key = kv.OpPut, op.Key+jobkey.Jobs+strings.Repeat("0", jobkey.NewIDBytes)
	if op.Kind == kv.OpTake {
		put.Key, put.ContentType = op.Key+jobkey.Held+worstID, jobkey.ClaimType
		e.write(&kv.Op{Kind: kv.OpTouch, Key: op.Key + jobkey.Jobs + worstID}, worstShape)
		e.DiskBytes += int64(recordBytes + len(put.Key)) // of the stored result
	}
	e.write(&put, shape{})
	e.MemoryBytes += int64(len(put.Key))
}
