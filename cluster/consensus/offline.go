package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/roster"
)

// ErrRemoved means that a server was removed from its cluster, so it can't recover the cluster.
var ErrRemoved = errors.New("this node was removed from its cluster, so its data may be old: use another node")

// Survivor is the Raft state of a stopped server whose cluster has lost its quorum for good.
type Survivor struct {
	ServerID string
	Logs     raft.LogStore
	// The newest snapshot. Configuration is in raft's encoding. All are zero if there is no snapshot.
	Index, Term   uint64
	Configuration []byte
}

// Last returns the term and the index of the newest entry in the log or the snapshot. Of two servers, the one with the
// higher term has the newer log. If the terms are equal, it is the one with the higher index.
func (s *Survivor) Last() (term, index uint64, err error) {
	first, err := s.Logs.FirstIndex()
	if err != nil {
		return 0, 0, err
	}
	last, err := s.Logs.LastIndex()
	if err != nil || last <= s.Index {
		return s.Term, s.Index, err
	}
	var l raft.Log
	if first <= s.Index {
		if err := s.Logs.GetLog(s.Index, &l); err != nil {
			return 0, 0, fmt.Errorf("read entry %d: %w", s.Index, err)
		}
		if l.Term != s.Term { // a crash has kept a log that the installed snapshot replaces
			return s.Term, s.Index, nil
		}
	}
	if err := s.Logs.GetLog(last, &l); err != nil {
		return 0, 0, fmt.Errorf("read entry %d: %w", last, err)
	}
	return l.Term, last, nil
}

// Single returns two entries that make this server, voter or not, the only one of its cluster once they are appended to
// the log, together: a configuration with this server alone, and an entry with the given payload. raft uses the newest
// configuration in the log, so at its next start this server elects itself and commits its whole log.
//
// The server must have a new cluster id before the entries are appended. No server with another log then accepts them, so
// they can have the term of the last entry.
func (s *Survivor) Single(payload []byte) ([]*raft.Log, error) {
	term, last, err := s.Last()
	if err != nil {
		return nil, err
	}
	servers, err := s.servers(last)
	if err != nil {
		return nil, err
	}
	for _, self := range servers {
		if string(self.ID) == s.ServerID {
			self.Suffrage = raft.Voter
			single := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}})
			return []*raft.Log{
				{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: single},
				{Index: last + 2, Term: term, Type: raft.LogCommand, Data: payload},
			}, nil
		}
	}
	return nil, ErrRemoved
}

// Alone reports whether the server is a voter, and the only server of its newest configuration.
func (s *Survivor) Alone() (bool, error) {
	_, last, err := s.Last()
	if err != nil {
		return false, err
	}
	servers, err := s.servers(last)
	return len(servers) == 1 && string(servers[0].ID) == s.ServerID && servers[0].Suffrage == raft.Voter, err
}

// Deliver gives the entry at index to a state machine as raft would, committed or not. It returns the entry's term, and
// whether it is a configuration.
func (s *Survivor) Deliver(index uint64, to raft.FSM) (term uint64, configuration bool, err error) {
	var l raft.Log
	if err := s.Logs.GetLog(index, &l); err != nil {
		return 0, false, fmt.Errorf("read entry %d: %w", index, err)
	}
	if l.Type == raft.LogCommand || l.Type == raft.LogConfiguration {
		to.Apply(&l)
	}
	return l.Term, l.Type == raft.LogConfiguration, nil
}

// Servers returns the configuration that holds at the entry last.
func (s *Survivor) Servers(last uint64) ([]roster.Server, error) {
	servers, err := s.servers(last)
	return describeServers(servers), err
}

// servers returns the newest configuration up to the entry last, committed or not.
func (s *Survivor) servers(last uint64) ([]raft.Server, error) {
	for i := last; i > s.Index; i-- {
		var l raft.Log
		if err := s.Logs.GetLog(i, &l); err != nil {
			return nil, fmt.Errorf("read entry %d: %w", i, err)
		}
		if l.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(l.Data).Servers, nil
		}
	}
	return raft.DecodeConfiguration(s.Configuration).Servers, nil
}

// Founder has the stores of a stopped server without Raft state, whose state machine was filled without the log.
type Founder struct {
	ServerID, Addr string
	Logs           raft.LogStore
	Stable         raft.StableStore
	Snapshots      raft.SnapshotStore
	FSM            raft.FSM
	// Index and Term are at least those of the last entry that the state machine has applied, if there is one.
	Index, Term uint64
}

// Found makes the server a cluster of one. It applies a first configuration and an entry with the given payload, and takes a
// snapshot. After an error the log must be discarded.
//
// The log does not get the first entry. So a server that joins can't catch up from the log, which lacks the data, and
// receives a snapshot.
func (f Founder) Found(payload []byte) error {
	term := f.Term + 1
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(f.ServerID), Address: raft.ServerAddress(f.Addr), Suffrage: raft.Voter}}}
	first := &raft.Log{Index: f.Index + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(alone)}
	second := &raft.Log{Index: f.Index + 2, Term: term, Type: raft.LogCommand, Data: payload}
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
