package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// maxAheadOfNotice is how many unanswered bytes a notice may follow. Behind more, it could wait for a slow link.
const maxAheadOfNotice = 64 << 10

// notify sends the commit index through the pipe of k, in a message that gets no response. The notice follows the
// entries, so it need not wait for their acknowledgement. notify does nothing unless the pipe can carry it at once.
//
// Invariant (commit what matches): the notice names the last entry in the pipe, and commits no later one. The
// follower's raft ignores the notice unless it has that entry.
func (t *transport) notify(k *courier) {
	k.pipe.mu.Lock()
	w := k.pipe.wire
	k.pipe.mu.Unlock()
	if w == nil || !w.framed.Load() || w.unanswered.Load() > maxAheadOfNotice || !w.writing.TryAcquire(1) {
		return
	}
	defer w.writing.Release(1)
	known := t.c.raft.CommitIndex()
	// Check the role after reading, because the commit index could otherwise come from another leader.
	if !t.leads(w.term) {
		return
	}
	commit := min(known, w.last.index)
	if commit <= k.told.Load() {
		return
	}
	notice := &raft.AppendEntriesRequest{
		RPCHeader: t.header(), Term: w.term,
		PrevLogEntry: w.last.index, PrevLogTerm: w.last.term, LeaderCommitIndex: commit,
	}
	deadline := deadlineOf(time.Now(), t.c.cfg.RPCTimeout, maxAheadOfNotice)
	if w.try(func() error { return w.write(frameNotice, notice, deadline) }) == nil {
		raise(&k.told, commit)
	}
}

// isEcho reports whether batch is a single command that came right after the entry that was done at last. Its client
// probably writes in a loop, so its next entry carries the commit index, and a notice would only slow it down.
func isEcho(batch []*proposal, last *time.Time) bool {
	if last == nil || len(batch) > 1 {
		return false
	}
	gap := batch[0].queued.Sub(*last)
	return gap >= 0 && gap < commitDelay/2
}

// announcingFSM tells the followers of a commit before the leader applies it, so that all apply it at the same time.
type announcingFSM struct {
	raft.BatchingFSM
	c *Consensus
}

// ApplyBatch implements raft.BatchingFSM.
func (f announcingFSM) ApplyBatch(logs []*raft.Log) []any {
	if !f.c.echo.Load() && f.c.trans.isLeader() {
		f.c.Announce("", logs[len(logs)-1].Index)
	}
	return f.BatchingFSM.ApplyBatch(logs)
}
