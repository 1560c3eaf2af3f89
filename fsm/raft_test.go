package fsm

import (
	"io"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/snapshot"
)

// The parts of raft's snapshot interfaces that the tests need.

func testConfiguration() []byte {
	return raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "s", Address: "127.0.0.1:1"}}})
}

// labelSink returns a sink for the snapshot that l describes.
func labelSink(s *snapshot.Store, l snapshot.Label) (raft.SnapshotSink, error) {
	return s.Raft().Create(raft.SnapshotVersionMax, l.Index, l.Term, raft.DecodeConfiguration(l.Configuration), l.ConfigurationIndex, nil)
}

func commitLabel(s *snapshot.Store, l snapshot.Label, eng *engine.Engine) error {
	sink, err := labelSink(s, l)
	if err != nil {
		return err
	}
	if err := sink.(*snapshot.Sink).Commit(l, eng); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

func openSnapshot(s *snapshot.Store) (*raft.SnapshotMeta, io.ReadCloser, error) {
	list, err := s.Raft().List()
	if err != nil {
		return nil, nil, err
	}
	return s.Raft().Open(list[0].ID)
}

func createSink(s *snapshot.Store, m *raft.SnapshotMeta) (raft.SnapshotSink, error) {
	return s.Raft().Create(m.Version, m.Index, m.Term, m.Configuration, m.ConfigurationIndex, nil)
}

func restoreSink(m *machine, id string) error {
	_, rc, err := m.store.Raft().Open(id)
	if err != nil {
		return err
	}
	defer rc.Close()
	return RaftFSM{m.FSM}.Restore(rc)
}

// storedLog is a log whose entries can be read, as those of package raftstore.
type storedLog struct {
	raftLog
	store *raft.InmemStore
}

func (l storedLog) Logs() raft.LogStore { return l.store }

func (l storedLog) Term(index uint64) (uint64, error) {
	var e raft.Log
	err := l.store.GetLog(index, &e)
	return e.Term, err
}

// storeLog returns a log with the entries. An index without an entry gets one that Raft does not deliver.
func storeLog(entries []Log) (storedLog, error) {
	last := entries[len(entries)-1].Index
	logs := make([]*raft.Log, last)
	for i := range logs {
		logs[i] = &raft.Log{Index: uint64(i + 1), Term: 1, Type: raft.LogNoop}
	}
	for _, e := range entries {
		l := logs[e.Index-1]
		l.Type = raft.LogCommand
		l.Term, l.Data = e.Term, e.Data
		if e.Configuration {
			l.Type = raft.LogConfiguration
		}
	}
	l := storedLog{raftLog{1, last, 1}, raft.NewInmemStore()}
	return l, l.store.StoreLogs(logs)
}
