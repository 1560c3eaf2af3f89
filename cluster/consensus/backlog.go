package consensus

import (
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
)

// raft queues up to 128 batches for the state machine, whatever their size. A follower that catches up would so hold
// 256 MiB, which a small node doesn't have. So it takes no entries while it has stored too much that it has not applied.
// It may use Config.MaxInflightBytes for that, because only a leader has proposals in flight.

const (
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
		c.ceiling.Add(uint64(entryBytes(l)))
	}
	return results
}

// awaitBacklog delays a message with entries while the log exceeds its ceiling. The message goes on before its sender
// gives up, so that a state machine that hangs stops no commits.
func (c *Consensus) awaitBacklog(message any) {
	if a, ok := message.(*raft.AppendEntriesRequest); !ok || len(a.Entries) == 0 {
		return
	}
	for began := time.Now(); c.logs.bytes.Load() > c.ceiling.Load(); {
		if time.Since(began) >= c.cfg.RPCTimeout/2 || !wait.For(c.ctx, backlogPause) {
			return
		}
	}
}
