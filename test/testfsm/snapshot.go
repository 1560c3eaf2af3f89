package testfsm

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/snapshot"
	"github.com/settkv/sett/test/check"
)

func servers() raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{ID: "s", Address: "127.0.0.1:1"}}}
}

// Configuration returns the encoded Raft configuration of every machine.
func Configuration() []byte { return raft.EncodeConfiguration(servers()) }

func (m *Machine) sink(l snapshot.Label) raft.SnapshotSink {
	m.T.Helper()
	sink, err := m.Store.Raft().Create(raft.SnapshotVersionMax, l.Index, l.Term, servers(), l.ConfigurationIndex, nil)
	check.Must(m.T, err)
	return sink
}

// Snapshot takes a local snapshot, as Raft does.
func (m *Machine) Snapshot() snapshot.Label {
	m.T.Helper()
	l, eng, err := m.Label()
	check.Must(m.T, err)
	sink, ok := m.sink(l).(*snapshot.Sink)
	if !ok {
		m.T.Fatal("the store has created a sink of an unknown type")
	}
	check.Must(m.T, sink.Commit(l, eng), sink.Close())
	return l
}

// Send writes the newest snapshot to w, as Raft does for a follower.
func (m *Machine) Send(w io.Writer) error {
	list, err := m.Store.Raft().List()
	if err != nil {
		return err
	}
	return m.readSnapshot(list[0].ID, func(r io.ReadCloser) error {
		_, err := io.Copy(w, r)
		return err
	})
}

// Receive installs the snapshot with the label l, whose stream send writes.
func (m *Machine) Receive(l snapshot.Label, send func(io.Writer) error) error {
	sink := m.sink(l)
	if err := send(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	return m.readSnapshot(sink.ID(), fsm.RaftFSM{FSM: m.FSM}.Restore)
}

func (m *Machine) readSnapshot(id string, read func(io.ReadCloser) error) error {
	_, r, err := m.Store.Raft().Open(id)
	if err != nil {
		return err
	}
	defer r.Close()
	return read(r)
}
