package consensus

import (
	"runtime"

	"github.com/hashicorp/raft"
)

// StoreLogs implements raft.LogStore. It sends new entries to the followers while this leader writes them, so that all
// disks work at the same time (Ongaro's thesis, 10.2.1). raft alone sends an entry only after the leader has written it.
// raft calls StoreLogs on its main goroutine, so the term and the role don't change during the call.
//
// Invariant: the leader counts itself for an entry only after its own fsync. This follows from the order of
// raft's steps, which stays the same. StoreLogs returns after the fsync. Then raft counts this server for the
// commit. Then raft passes the same entries to the transport, which returns the follower's response to the early
// message. So no entry is committed or applied here before it is durable here.
//
// If this server crashes or fails during the write, followers may have entries that it lacks. The next leader
// commits or replaces them, as after any leader's failure during replication. This server never writes other
// entries with the same index and term: raft steps down when StoreLogs fails, and no server leads a term twice.
func (l raftLogs) StoreLogs(logs []*raft.Log) error {
	<-l.trans.ready
	l.trans.c.staleQuorum.Store(l.trans.c.raft.State() == raft.Candidate)
	l.trans.sendEarly(logs)
	return l.meteredLogs.StoreLogs(logs)
}

// sendEarly sends logs, which raft is about to write, to each voter that has acknowledged the entries before them or has
// them on their way. raft sends them to the other followers after the write. sendEarly does nothing on a server that does
// not lead.
// A change of the configuration is sent only after the write.
func (t *transport) sendEarly(logs []*raft.Log) {
	first := logs[0]
	if first.Type == raft.LogConfiguration || !t.leads(first.Term) {
		return
	}
	for _, s := range t.c.servers() {
		if s.Suffrage == raft.Voter && string(s.ID) != t.c.cfg.ServerID {
			t.sendAhead(s.ID, s.Address, first.Term, logs)
		}
	}
	runtime.Gosched() // lets the messages leave before this goroutine writes to the disk
}
