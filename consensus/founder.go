package consensus

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// Founder has the stores of a stopped server without Raft state, whose state machine was filled without the log.
type Founder struct {
	ServerID, Addr string
	Logs           raft.LogStore
	Stable         raft.StableStore
	Snapshots      raft.SnapshotStore
	FSM            raft.FSM
}

// Found makes the server a cluster of one. It applies a first configuration and an entry with the given payload, and takes a
// snapshot. After an error the stores must be discarded.
//
// The log does not get the first entry. So a server that joins can't catch up from the log, which lacks the data, and
// receives a snapshot.
func (f Founder) Found(payload []byte) error {
	const term = 1
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(f.ServerID), Address: raft.ServerAddress(f.Addr), Suffrage: raft.Voter}}}
	first := &raft.Log{Index: 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(alone)}
	second := &raft.Log{Index: 2, Term: term, Type: raft.LogCommand, Data: payload}
	if err := f.Stable.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return fmt.Errorf("store the first term: %w", err)
	}
	if err := f.Logs.StoreLog(second); err != nil {
		return fmt.Errorf("store the first entry: %w", err)
	}
	f.FSM.Apply(first)
	f.FSM.Apply(second)
	snap, err := f.FSM.Snapshot() // it fails if an entry could not be applied
	if err != nil {
		return fmt.Errorf("take the first snapshot: %w", err)
	}
	defer snap.Release()
	sink, err := f.Snapshots.Create(raft.SnapshotVersionMax, second.Index, term, alone, first.Index, nil)
	if err != nil {
		return fmt.Errorf("take the first snapshot: %w", err)
	}
	return snap.Persist(sink)
}
