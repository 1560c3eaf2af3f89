package fsm

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/snapshot"
)

// RaftFSM adapts an FSM to hashicorp/raft. No other file of this package imports raft.
type RaftFSM struct{ FSM *FSM }

var (
	_ raft.BatchingFSM = RaftFSM{}
	_ snapshot.Source  = (*FSM)(nil)
)

// ApplyBatch implements raft.BatchingFSM. The response to an entry is a []any with
// one Result for each command in it.
func (a RaftFSM) ApplyBatch(logs []*raft.Log) []any {
	in := make([]Log, len(logs))
	for i, l := range logs {
		in[i] = logOf(l)
	}
	out := make([]any, len(logs))
	for i, results := range a.FSM.ApplyBatch(in) {
		boxed := make([]any, len(results))
		for j, r := range results {
			boxed[j] = r
		}
		out[i] = boxed
	}
	return out
}

func logOf(l *raft.Log) Log {
	return Log{Index: l.Index, Term: l.Term, Data: l.Data, Configuration: l.Type == raft.LogConfiguration}
}

// EntryLog is a RaftLog whose entries can be read. With such a log, Open replays the entries that the data contains, so
// that the server can send a snapshot before its next commit.
type EntryLog interface {
	RaftLog
	Logs() raft.LogStore
}

// readEntries returns up to limit of the entries from first to last. It leaves out the types that Raft does not deliver.
func readEntries(log EntryLog, first, last uint64, limit int) ([]Log, error) {
	var out []Log
	for i := first; i <= last && len(out) < limit; i++ {
		var l raft.Log
		if err := log.Logs().GetLog(i, &l); err != nil {
			return nil, fmt.Errorf("read entry %d: %w", i, err)
		}
		if l.Type == raft.LogCommand || l.Type == raft.LogConfiguration {
			out = append(out, logOf(&l))
		}
	}
	return out, nil
}

// Apply implements raft.FSM.
func (a RaftFSM) Apply(l *raft.Log) any { return a.ApplyBatch([]*raft.Log{l})[0] }

// Snapshot implements raft.FSM. It describes the state and copies no data.
func (a RaftFSM) Snapshot() (raft.FSMSnapshot, error) {
	l, eng, err := a.FSM.Label()
	if err != nil {
		return nil, err
	}
	return labelSnapshot{label: l, engine: eng, phase: a.FSM.cfg.Phase}, nil
}

// Restore implements raft.FSM. It switches to the database of an installed snapshot.
func (a RaftFSM) Restore(rc io.ReadCloser) error { return a.FSM.Install(rc) }

type labelSnapshot struct {
	label  snapshot.Label
	engine *engine.Engine // the database that the label describes
	phase  func(string, bool)
}

// Persist implements raft.FSMSnapshot.
func (s labelSnapshot) Persist(sink raft.SnapshotSink) error {
	s.phase("snapshot", true)
	defer s.phase("snapshot", false)
	own, ok := sink.(*snapshot.Sink)
	if !ok {
		return fmt.Errorf("persist: sink is a %T", sink)
	}
	if err := own.Commit(s.label, s.engine); err != nil {
		_ = own.Cancel()
		return fmt.Errorf("persist: %w", err)
	}
	return own.Close()
}

// Release implements raft.FSMSnapshot.
func (s labelSnapshot) Release() {}
