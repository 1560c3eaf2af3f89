package etcdfile

import (
	"fmt"
	"hash/crc32"

	"google.golang.org/protobuf/encoding/protowire"
)

// The types of the records in etcd's log.
const (
	recordMetadata = 1 + iota
	recordEntry
	recordState
	recordChecksum
	recordSnapshot
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// message is an encoded protobuf message. The definitions of Raft's messages are part of etcd's server.
type message []byte

// numbers returns a message whose fields from 1 on have the values.
func numbers(values ...uint64) (m message) {
	for i, v := range values {
		m = m.number(protowire.Number(i+1), v)
	}
	return m
}

func (m message) number(field protowire.Number, v uint64) message {
	return protowire.AppendVarint(protowire.AppendTag(m, field, protowire.VarintType), v)
}

func (m message) bytes(field protowire.Number, v []byte) message {
	return protowire.AppendBytes(protowire.AppendTag(m, field, protowire.BytesType), v)
}

// confState returns a raftpb.ConfState.
func (m *Member) confState() (state message) {
	const voters, learners = 1, 2
	for _, o := range m.Members {
		if o.Learner {
			state = state.number(learners, o.Number)
		} else {
			state = state.number(voters, o.Number)
		}
	}
	return state
}

// RaftSnapshot returns the file that lies beside the database: a checksum and a raftpb.Snapshot.
func (m *Member) RaftSnapshot() (name string, content []byte) {
	metadata := message{}.bytes(1, m.confState()).number(2, m.Index).number(3, m.Term)
	snapshot := message{}.bytes(1, m.store()).bytes(2, metadata)
	content = numbers(uint64(crc32.Checksum(snapshot, castagnoli))).bytes(2, snapshot)
	return fmt.Sprintf("%016x-%016x.snap", m.Term, m.Index), content
}

// Log returns the only file of the member's log.
func (m *Member) Log() (name string, content []byte) {
	const normalEntry, noVote = 0, 0
	// This request is a checkpoint of no lease. For an entry without a request, the leader would visit all leases.
	const headerField, checkpointField = 100, 11
	idle := message{}.bytes(checkpointField, nil).bytes(headerField, numbers(1))

	var w logWriter
	w.add(recordChecksum, nil)
	w.add(recordMetadata, numbers(m.ID, m.Cluster))
	w.add(recordSnapshot, numbers(0, 0))
	w.add(recordSnapshot, numbers(m.Index, m.Term).bytes(3, m.confState()))
	for i, term := range m.Tail {
		w.add(recordEntry, numbers(normalEntry, term, m.Index+1+uint64(i)).bytes(4, idle))
	}
	w.add(recordState, numbers(m.CurrentTerm, noVote, m.Index))
	return fmt.Sprintf("%016x-%016x.wal", 0, 0), w.file
}

type logWriter struct {
	file     []byte
	checksum uint32 // of the data of all records so far
}

// add appends a record's length, the record, and zeros up to a multiple of 8 bytes.
func (w *logWriter) add(kind uint64, data message) {
	w.checksum = crc32.Update(w.checksum, castagnoli, data)
	record := numbers(kind, uint64(w.checksum)).bytes(3, data)
	length, padding := uint64(len(record)), -len(record)&7
	if padding > 0 {
		length |= uint64(0x80|padding) << 56
	}
	w.file = append(le.AppendUint64(w.file, length), record...)
	w.file = append(w.file, make([]byte, padding)...)
}
