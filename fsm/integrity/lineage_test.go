package integrity_test

import (
	"errors"
	"testing"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/testfsm"
)

// era is a leader's term in a log: raft's empty entry, the leader's first command at the cluster time clock, and writes.
type era struct {
	term, clock uint64
	writes      int
}

// machineAfter returns a machine at the newest feature level that has applied the eras.
func machineAfter(t *testing.T, eras ...era) *testfsm.Machine {
	m := testfsm.New(t)
	m.Apply(fsm.EncodeLevel(fsm.Level))
	for _, e := range eras {
		m.Index++
		m.Term = e.term
		logs := []fsm.Log{m.Entry(0, fsm.EncodeLead(codec.TimeOf(e.clock)))}
		for range e.writes {
			logs = append(logs, m.Entry(0, m.Command(put("k", "v"))))
		}
		m.ApplyBatch(logs)
	}
	return m
}

func TestSnapshotMustContinueTheAppliedEntries(t *testing.T) {
	t.Parallel()
	many := []era{{2, 20, 5}}
	for term := range uint64(integrity.MaxTerms + 1) {
		many = append(many, era{3 + term, 30, 0})
	}
	for name, c := range map[string]struct {
		own, sent []era
		lost      bool
	}{
		"same term":             {own: []era{{2, 20, 5}}, sent: []era{{2, 20, 9}}},
		"next term":             {own: []era{{2, 20, 5}}, sent: []era{{2, 20, 5}, {3, 30, 0}}},
		"no term yet":           {sent: []era{{2, 20, 5}, {3, 30, 5}}},
		"own term is forgotten": {own: many[:1], sent: many},
		"both lists are full":   {own: many[:integrity.MaxTerms], sent: many},
		"one write is missing":  {own: []era{{2, 20, 5}}, sent: []era{{2, 20, 4}, {3, 30, 9}}, lost: true},
		"two leaders later":     {own: []era{{2, 20, 5}}, sent: []era{{2, 20, 1}, {3, 30, 9}, {4, 40, 9}}, lost: true},
		"own term is missing":   {own: []era{{2, 20, 1}, {3, 30, 5}}, sent: []era{{2, 20, 20}, {4, 40, 1}}, lost: true},
		"second leader of term": {own: []era{{2, 20, 5}}, sent: []era{{2, 21, 9}, {3, 30, 1}}, lost: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, leader := machineAfter(t, c.own...), machineAfter(t, c.sent...)
			var failed error
			m.OnFatal = func(err error) { failed = err }
			before := m.Info().Revision
			err := m.Receive(leader.Snapshot(), leader.Send)
			if c.lost != errors.Is(failed, kv.ErrLostWrites) || c.lost != (err != nil) {
				t.Fatalf("the install returned %v, and the machine failed with %v", err, failed)
			}
			want := leader.Info().Revision
			if c.lost {
				want = before
			}
			if s, err := mvcc.DecodeState(m.Store.Engine().State()); err != nil || s.Rev != want {
				t.Errorf("the store is at revision %d, want %d: %v", s.Rev, want, err)
			}
		})
	}
}
