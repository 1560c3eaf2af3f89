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

// earlyAppend is an AppendEntries message that was sent before raft requested it.
type earlyAppend struct {
	args *raft.AppendEntriesRequest
	done chan struct{} // closed when resp and err are set
	resp raft.AppendEntriesResponse
	err  error
}

// sendEarly sends logs, which raft is about to write, to each voter that has acknowledged all entries before
// them. raft sends them to the other followers after the write. sendEarly does nothing on a server that does
// not lead.
func (t *transport) sendEarly(logs []*raft.Log) {
	first := logs[0]
	if t.c.cfg.writeFirst || first.Type == raft.LogConfiguration || !t.leads(first.Term) {
		return
	}
	for _, s := range t.c.servers() {
		a, ok := t.c.acks.get(string(s.ID), first.Term) // ok is false for this server itself
		if !ok || a.match != first.Index-1 || s.Suffrage != raft.Voter {
			continue
		}
		e := &earlyAppend{done: make(chan struct{}), args: &raft.AppendEntriesRequest{
			RPCHeader: t.header(), Term: first.Term, PrevLogEntry: a.match, PrevLogTerm: a.matchTerm,
			Entries: logs, LeaderCommitIndex: t.c.raft.CommitIndex(),
		}}
		trimEntries(e.args)
		started := t.c.goRun(func() {
			defer close(e.done)
			e.err = t.append(s.ID, s.Address, e.args, &e.resp)
		})
		if started {
			t.courier(s.ID).early.Store(e)
		}
	}
	runtime.Gosched() // lets the messages leave before this goroutine writes to the disk
}

// takeEarly removes and returns the early message whose entries are the first ones of args, or nil if there is none.
// Both messages come from this leader's log in one term, so entries with the same index are equal.
func (k *courier) takeEarly(args *raft.AppendEntriesRequest) *earlyAppend {
	e := k.early.Load()
	if e == nil || e.args.Term != args.Term || e.args.PrevLogEntry != args.PrevLogEntry || len(e.args.Entries) > len(args.Entries) {
		return nil
	}
	if !k.early.CompareAndSwap(e, nil) { // a newer message has replaced it
		return nil
	}
	return e
}
