package fsm

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func TestPreviousValuesFromTheDiskEndABatch(t *testing.T) {
	t.Parallel()
	const keys = 40
	m := newMachine(t)
	valueOf := func(key string) string { return strings.Repeat(key, 40_000) } // one piece or two
	for i := range keys {
		m.mustTxn(put(fmt.Sprint(i), valueOf(fmt.Sprint(i))))
	}
	from := m.Info().Revision + 1
	for i := range keys {
		m.mustTxn(del(fmt.Sprint(i)))
	}
	w, err := m.Watch(kv.Watch{From: from, Previous: true})
	check.Must(t, err)
	defer w.Close()
	for seen := 0; seen < keys; {
		events := next(t, w).Events
		if len(events) > keys/4 {
			t.Errorf("a batch has %d big values", len(events))
		}
		for _, e := range events {
			if string(e.Previous.Value) != valueOf(e.Item.Key) {
				t.Errorf("the previous value of %s is %.20q", e.Item.Key, e.Previous.Value)
			}
		}
		seen += len(events)
	}
}

func TestLostPreviousValueEndsTheWatch(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	written := m.mustTxn(put("k", strings.Repeat("v", 10_000))).Revision
	m.mustTxn(del("k"))
	damage, err := m.store.Engine().Begin()
	check.Must(t, err)
	damage.Delete(m.state.Set.PieceKey(mvcc.PieceName{Rev: written, N: 1}))
	check.Must(t, damage.Commit(m.state.Encode()))
	m.cfg.OnFatal = nil
	w, err := m.Watch(kv.Watch{From: written + 1, Previous: true})
	check.Must(t, err)
	defer w.Close()
	if b, err := w.Next(t.Context()); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("the watch returns %d events and the error %v", len(b.Events), err)
	}
}
