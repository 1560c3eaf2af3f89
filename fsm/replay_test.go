package fsm

import (
	"errors"
	"fmt"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/kv"
)

// TestSnapshotIsSentBeforeRaftDeliversAgain restarts a machine whose data is ahead of its label, in the middle of an entry and
// of a chunked command. Its snapshot must hold everything that the receiver needs to continue.
func TestSnapshotIsSentBeforeRaftDeliversAgain(t *testing.T) {
	t.Parallel()
	incr := func(key string) []byte {
		cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{{Kind: kv.OpIncr, Key: key, By: 1}}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		return cmd
	}
	m := newMachine(t)
	deliver := func(l Log) Log {
		m.index++
		l.Index, l.Term = m.index, 1
		m.log = append(m.log, l)
		m.ApplyBatch([]Log{l})
		return l
	}
	m.snapshot()
	for i := range 2 * replayEntries {
		m.apply(incr(fmt.Sprint(i % 3)))
	}
	m.index++ // an entry that Raft does not deliver
	configuration := deliver(Log{Configuration: true, Data: testConfiguration()})
	chunked := incr("chunked")
	deliver(Log{Data: command.EncodeChunk(command.Entry{Origin: testOrigin, ChunkID: 1, Chunk: chunked[:3]})})
	torn := m.entry(0, incr("first"), incr("second"))
	torn.Data = command.EncodeBatch(0, testOrigin, [][]byte{incr("first")})
	m.batchBytes = 1 // each command is a commit
	m.ApplyBatch([]Log{torn})
	if err := m.store.Close(); err != nil {
		t.Fatal(err)
	}
	m.open()
	if m.state.Sub != 1 {
		t.Fatalf("the machine restarts at %+v, want the middle of an entry", m.state.Position)
	}
	log, err := storeLog(m.log)
	if err != nil {
		t.Fatal(err)
	}
	m.cfg.Log = log

	follower := newMachine(t)
	if err := follower.receive(m); err != nil {
		t.Fatal(err)
	}
	if l, _ := follower.store.Label(); l.Index != torn.Index || l.ConfigurationIndex != configuration.Index {
		t.Errorf("the snapshot is of entry %d and configuration %d, want %d and %d", l.Index, l.ConfigurationIndex, torn.Index, configuration.Index)
	}
	for _, l := range m.log[1:] {
		if _, _, err := m.Label(); !errors.Is(err, errCatchingUp) {
			t.Fatalf("a label before Raft has delivered entry %d: %v", l.Index, err)
		}
		m.ApplyBatch([]Log{l})
	}
	m.snapshot()
	follower.ApplyBatch([]Log{deliver(Log{Data: command.EncodeChunk(command.Entry{Origin: testOrigin, ChunkID: 1, ChunkSeq: 1, ChunkLast: true, Chunk: chunked[3:]})})})
	for _, key := range []string{"first", "second", "chunked"} {
		if it, _, err := follower.Get(key, 0); err != nil || string(it.Value) != "1" {
			t.Errorf("%s is %q, want 1: %v", key, it.Value, err)
		}
	}
	if got, want := follower.Digest(), m.Digest(); got != want {
		t.Errorf("the receiver's digest is %+v, the sender's %+v", got, want)
	}
}

// TestSnapshotThatEndsWithAnUndeliveredEntryIsSent: Raft can take a snapshot right after the empty first entry of a term.
func TestSnapshotThatEndsWithAnUndeliveredEntryIsSent(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("k", "v"))
	l, eng, err := m.Label()
	if err != nil {
		t.Fatal(err)
	}
	l.Index, l.Term = l.Index+1, 2
	if err := commitLabel(m.store, l, eng); err != nil {
		t.Fatal(err)
	}
	follower := newMachine(t)
	if err := follower.receive(m); err != nil {
		t.Fatal(err)
	}
	if index, term := follower.Applied(); index != l.Index || term != 2 || follower.Digest() != m.Digest() {
		t.Errorf("the receiver is at entry %d of term %d with digest %+v, want %d, 2 and %+v", index, term, follower.Digest(), l.Index, m.Digest())
	}
}
