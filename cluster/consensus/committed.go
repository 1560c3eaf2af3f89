package consensus

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/kv"
)

type entryID struct{ term, index uint64 }

// before reports whether a log that ends with e is older than one that ends with other.
func (e entryID) before(other entryID) bool {
	return cmp.Or(cmp.Compare(e.term, other.term), cmp.Compare(e.index, other.index)) < 0
}

// excludes reports whether no log can hold both e and other. Terms never fall along a log.
func (e entryID) excludes(other entryID) bool {
	return e.index <= other.index && e.term > other.term || e.index >= other.index && e.term < other.term
}

// committed returns the newest entry that this server knows to be committed, or zero.
func (c *Consensus) committed() entryID {
	return c.entryAt(max(c.raft.CommitIndex(), c.cfg.AppliedIndex))
}

// lastEntry returns the last entry of this server's log, or zero.
func (c *Consensus) lastEntry() entryID { return c.entryAt(c.raft.LastIndex()) }

// entryAt returns the entry at index, or the last one of the snapshot if that is later or the log lacks the entry.
func (c *Consensus) entryAt(index uint64) entryID {
	snapshot, _ := c.snapshotEnd() // zero after an error
	var l raft.Log
	if index <= snapshot.index || c.logs.GetLog(index, &l) != nil {
		return snapshot
	}
	return entryID{l.Term, index}
}

// checkLeader stops this server if a message shows that the leader's log lacks an entry that is committed here. It then
// returns an error for this message and for all later ones. Raft rules that case out as long as no disk goes back in
// time, as that of a reverted virtual machine does.
//
// Invariant (committed entries stay): a server never drops or contradicts an entry that it knows to be committed. raft would
// truncate its log, skip the leader's entries up to its applied index, and go on with other data than the leader's.
// The state machine checks the content of a snapshot.
func (c *Consensus) checkLeader(message any) error {
	if c.lostWrites.Load() {
		return kv.ErrLostWrites
	}
	var term uint64
	var from entryID // the first entry of the leader's log that the message names
	var entries []*raft.Log
	switch m := message.(type) {
	case *raft.AppendEntriesRequest:
		if len(m.Entries) == 0 && m.LeaderCommitIndex > 0 {
			return nil // a heartbeat, which replaces nothing and must not wait for the disk
		}
		term, from, entries = m.Term, entryID{m.PrevLogTerm, m.PrevLogEntry}, m.Entries
	case *raft.InstallSnapshotRequest:
		term, from = m.Term, entryID{m.LastLogTerm, m.LastLogIndex}
	}
	if from.index == 0 || c.extendsLog(from) {
		return nil
	}
	// Read the committed entry before the current term. That term is then at least the one in which the entry was
	// committed, so every leader of that term or a later one must have the entry.
	own := c.committed()
	if term < c.raft.CurrentTerm() || own.index == 0 || !c.contradicts(own, from, entries) {
		return nil
	}
	c.lostWrites.Store(true)
	c.fatal(fmt.Errorf("%w: the leader of term %d lacks entries that were committed up to index %d in term %d, "+
		"so the disk of another node has gone back in time", kv.ErrLostWrites, term, own.index, own.term))
	return kv.ErrLostWrites
}

// extendsLog reports whether from is the last entry of this server's log. That is the usual case, and replaces nothing.
func (c *Consensus) extendsLog(from entryID) bool {
	var l raft.Log
	return from.index == c.raft.LastIndex() && c.logs.GetLog(from.index, &l) == nil && l.Term == from.term
}

// contradicts reports whether a log with the entry from, followed by entries, lacks the committed entry own.
func (c *Consensus) contradicts(own, from entryID, entries []*raft.Log) bool {
	if own.excludes(from) {
		return true
	}
	for _, theirs := range entries {
		if own.excludes(entryID{theirs.Term, theirs.Index}) {
			return true
		}
		// Servers that have forgotten their votes can elect a second leader of a term. Only the content then differs.
		var l raft.Log
		if theirs.Index <= own.index && c.logs.GetLog(theirs.Index, &l) == nil && l.Term == theirs.Term && !bytes.Equal(l.Data, theirs.Data) {
			return true
		}
	}
	return false
}
