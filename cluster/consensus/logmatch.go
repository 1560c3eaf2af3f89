package consensus

import (
	"errors"
	"strconv"

	"github.com/hashicorp/raft"
)

// This file makes a follower match the leader's entries where raft v1.8.0 is wrong about the end of its own log.

// GetLog implements raft.LogStore. On a follower it also returns placeholders for two kinds of entries that are not in the log.
//
// For the last entry of the newest snapshot it returns the index and the term. raft v1.8.0 asks for this entry if
// the leader's entries follow directly on the snapshot and the follower's log has conflicting entries there.
// Without the placeholder the follower would reject every message, and the leader would send snapshots forever.
//
// An entry after the end of the log reads as one of term 0, which no real entry has. raft v1.8.0 can assume that
// the log is longer than it is: after it has installed a snapshot over a longer log that conflicts with it, and
// after a full disk has rejected the entries that replace conflicting ones. It then compares the leader's entries
// with the deleted ones, and must find that they differ.
//
// A leader gets no placeholders. It reads entries to send them, and a follower would store the placeholder as
// the entry.
func (l raftLogs) GetLog(index uint64, out *raft.Log) error {
	err := l.meteredLogs.GetLog(index, out)
	if !errors.Is(err, raft.ErrLogNotFound) || index <= 1 || l.trans.isLeader() { // no entry precedes entry 1
		return err
	}
	last, lastErr := l.LastIndex()
	snapshot, listErr := l.trans.c.snapshotEnd()
	if lastErr != nil || listErr != nil {
		return err
	}
	switch {
	case index == snapshot.index:
		*out = raft.Log{Index: index, Term: snapshot.term}
	case index > max(last, snapshot.index):
		*out = raft.Log{Index: index, Type: noEntry}
	default:
		return err
	}
	return nil
}

// noEntry is the type of an entry that does not exist. raft panics if it has to apply one.
const noEntry = raft.LogType(255)

// matchSnapshot makes raft accept a message that follows directly on the snapshot that this server has installed.
//
// An installation deletes the log, but raft v1.8.0 remembers its last entry. If that entry has the snapshot's index, raft
// expects the term of the deleted entry in the next message. It would reject every message, and the leader would send
// snapshots forever. So a message that matches the snapshot gets the term that raft expects.
//
// matchSnapshot returns the channel for raft's response. raft rejects the changed message if it has appended entries
// meanwhile. The leader then gets an error, so that it retries the message and does not go back to the snapshot.
func (c *Consensus) matchSnapshot(a *raft.AppendEntriesRequest, toLeader chan<- raft.RPCResponse) chan<- raft.RPCResponse {
	if last, err := c.logs.LastIndex(); err != nil || last >= a.PrevLogEntry {
		return toLeader
	}
	stats := c.raft.Stats() // the only way to the remembered term
	stat := func(name string) uint64 {
		n, _ := strconv.ParseUint(stats[name], 10, 64)
		return n
	}
	matches := a.PrevLogEntry == stat("last_snapshot_index") && a.PrevLogTerm == stat("last_snapshot_term")
	if !matches || a.PrevLogEntry != stat("last_log_index") || a.PrevLogTerm == stat("last_log_term") {
		return toLeader
	}
	a.PrevLogTerm = stat("last_log_term")
	fromRaft := make(chan raft.RPCResponse, 1)
	go func() {
		select {
		case response := <-fromRaft:
			if resp, ok := response.Response.(*raft.AppendEntriesResponse); ok && !resp.Success && resp.Term == a.Term {
				response.Error = errResend
			}
			toLeader <- response
		case <-c.ctx.Done():
		}
	}()
	return fromRaft
}

var errResend = errors.New("the first message after a snapshot was not accepted; send it again")
