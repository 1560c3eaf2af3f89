package consensus

import (
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
)

// raft queues batches for the state machine, whatever their size. A follower that catches up would so hold 256 MiB,
// which a small node doesn't have. So it slows its leader's messages down while it has stored more than it has applied
// by Config.MaxInflightBytes, and at least by maxFlightBytes. The entries of the log from before a start don't count.

const (
	// queuedBatches is the length of raft's queue.
	queuedBatches = 128
	// noCeiling is Consensus.ceiling while the state machine has nothing to do.
	noCeiling = math.MaxUint64
	// backlogPause is the time between two checks whether the state machine has caught up enough.
	backlogPause = 5 * time.Millisecond
)

// backlogFSM keeps Consensus.ceiling.
type backlogFSM struct {
	raft.BatchingFSM
	c *Consensus
}

// ApplyBatch implements raft.BatchingFSM.
func (f backlogFSM) ApplyBatch(logs []*raft.Log) []any {
	c := f.c
	c.ceiling.CompareAndSwap(noCeiling, c.logs.bytes.Load()+uint64(max(c.cfg.MaxInflightBytes, maxFlightBytes)))
	results := f.BatchingFSM.ApplyBatch(logs)
	<-c.trans.ready
	if logs[len(logs)-1].Index >= c.raft.AppliedIndex() { // the last entry that raft has queued
		c.ceiling.Store(noCeiling)
		return results
	}
	for _, l := range logs {
		if l.Index > c.cfg.AppliedIndex { // raft repeats the others after a start
			c.ceiling.Add(uint64(entryBytes(l)))
		}
	}
	return results
}

// awaitBacklog delays a message while the log exceeds its ceiling. The message goes on before its sender gives up, so
// that a long transaction slows commits down and does not stop them.
func (c *Consensus) awaitBacklog(message any) {
	var size int64
	if a, ok := message.(*raft.AppendEntriesRequest); ok {
		for _, l := range a.Entries {
			size += entryBytes(l)
		}
	}
	if size <= maxFlightBytes/queuedBatches { // a queue full of these is small, and a new leader's no-op must not wait
		return
	}
	for began := time.Now(); c.logs.bytes.Load() > c.ceiling.Load(); {
		if time.Since(began) >= c.cfg.RPCTimeout/2 || !wait.For(c.ctx, backlogPause) {
			return
		}
	}
}
