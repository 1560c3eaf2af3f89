package gate

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/kv"
)

// latencyBoundsUS are the upper bounds of the buckets of an activity, in microseconds.
var latencyBoundsUS = [...]int64{
	100, 200, 300, 500, 700, 1e3, 1500, 2e3, 3e3, 5e3, 7e3, 1e4, 15e3, 2e4, 3e4, 5e4, 7e4, 1e5, 2e5, 5e5, 1e6, 2e6, 5e6, 1e7,
}

// activity counts the calls of all front ends by their duration.
type activity struct {
	since         time.Time
	reads, writes [len(latencyBoundsUS) + 1]atomic.Uint64
	failed        atomic.Uint64
}

// count counts a call that has ended. It leaves out calls whose duration says nothing about the store: those without a valid
// token, those about the cluster, streams, and the envelopes of batches.
func (a *activity) count(c *Call, took time.Duration) {
	if c.slot.Account == nil || c.replica == nil || c.Reserved || c.Route == NoRoute ||
		c.carries || c.record.waits || c.in.paced || c.out.paced {
		return
	}
	buckets := &a.reads
	if c.Write {
		buckets = &a.writes
	}
	i, _ := slices.BinarySearch(latencyBoundsUS[:], took.Microseconds())
	buckets[i].Add(1)
	if f := c.record.failure; f != nil {
		switch f.Code {
		case kv.CodeOverloaded, kv.CodeNoLeader, kv.CodeNotReady, kv.CodeOutcomeUnknown, kv.CodeTimeout, kv.CodeDiskFull, kv.CodeInternal, kv.CodeCorruption:
			a.failed.Add(1)
		default: // the request's own fault
		}
	}
}

// Activity returns the counts of the calls since New.
func (g *Gate) Activity() *kv.Activity {
	a := &g.activity
	out := &kv.Activity{ElapsedMS: time.Since(a.since).Milliseconds(), BoundsUS: slices.Clone(latencyBoundsUS[:]), Failed: a.failed.Load()}
	for i := range a.reads {
		out.Reads, out.Writes = append(out.Reads, a.reads[i].Load()), append(out.Writes, a.writes[i].Load())
	}
	return out
}
