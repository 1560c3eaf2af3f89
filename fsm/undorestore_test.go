package fsm

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func newRestorable(t *testing.T) *machine {
	m := newMachine(t)
	m.apply(EncodeLevel(Level), EncodeLead(codec.TimeOf(1000)))
	return m
}

func itemOf(key, value string) kv.Item { return kv.Item{Key: key, Value: []byte(value), Version: 1} }

func onlyRevision(rev kv.Revision) kv.Undo {
	return kv.Undo{Selection: kv.Selection{From: rev, To: rev}, Partial: true}
}

// takeBack trims the store, and executes an undo in one transaction. It returns the keys that were skipped.
func (m *machine) takeBack(q kv.Undo) (skipped []string, err error) {
	if _, err := m.Trim(m.t.Context()); err != nil {
		return nil, err
	}
	plan, err := m.PlanUndo(q, PermitAlways, anyKey)
	if err != nil {
		return nil, err
	}
	var ops []kv.Op
	err = plan.Each(m.t.Context(), func(s *mvcc.UndoStep) error {
		if s.Action == kv.UndoSkip {
			skipped = append(skipped, s.Key+" "+string(s.Reason))
			return nil
		}
		op, err := s.Op(q.Overwrite)
		ops = append(ops, op)
		return err
	})
	if err == nil && ops != nil {
		m.mustTxn(ops...)
	}
	return skipped, err
}

func (m *machine) currentValues() map[string]string {
	s, err := m.Scan(kv.Scan{}, 0)
	check.Must(m.t, err)
	values := map[string]string{}
	for s.Next() {
		values[s.Entry().Item.Key] = string(s.Entry().Item.Value)
	}
	check.Must(m.t, s.Err())
	return values
}

func TestUndoOfARestoreKeepsEarlierAndLaterWrites(t *testing.T) {
	t.Parallel()
	for _, compacted := range []bool{false, true} {
		m := newRestorable(t)
		m.mustTxn(put("changed", "mine"), put("deleted", "mine"), put("rewritten", "mine"), put("same", "mine"))
		rev := m.restore(1, itemOf("added", "x"), itemOf("changed", "x"), itemOf("rewritten", "x"),
			itemOf("same", "mine")).Revision
		last := m.mustTxn(put("new", "later"), put("rewritten", "later")).Revision
		if compacted {
			m.apply(EncodeCompact(last))
			whole := onlyRevision(rev)
			whole.Partial = false
			if _, err := m.takeBack(whole); !errors.Is(err, kv.ErrPreconditionFailed) {
				t.Errorf("a whole undo without the later history: %v", err)
			}
		}
		m.restart()
		m.snapshot()
		follower := newMachine(t)
		check.Must(t, follower.receive(m))
		follower.index = m.index
		want := map[string]string{"changed": "mine", "deleted": "mine", "same": "mine", "new": "later", "rewritten": "later"}
		for _, node := range []*machine{m, m, follower} {
			skipped, err := node.takeBack(onlyRevision(rev))
			got := node.currentValues()
			if err != nil || !maps.Equal(got, want) || !slices.Equal(skipped, []string{"rewritten changed"}) {
				t.Errorf("compacted %v: %v, skipped %q: %v", compacted, got, skipped, err)
			}
		}
	}
}

func TestUndoOfARestoreKeepsLaterWritesOfTheRestoredContent(t *testing.T) {
	t.Parallel()
	m := newRestorable(t)
	m.mustTxn(put("a", "mine"))
	rev := m.restore(1, itemOf("z", "x")).Revision
	m.mustTxn(put("a", "later"), put("z", "later"))
	m.mustTxn(kv.Op{Kind: kv.OpDelete, Key: "a"}, put("z", "x"))
	skipped, err := m.takeBack(onlyRevision(rev))
	if want := []string{"z changed", "a changed"}; err != nil || !slices.Equal(skipped, want) {
		t.Errorf("skipped %q, want %q, with the removal first: %v", skipped, want, err)
	}
}

func TestUndoOfARestoreShrinksValuesFirst(t *testing.T) {
	t.Parallel()
	m := newRestorable(t)
	m.mustTxn(put("a", "long"), put("z", ""))
	rev := m.restore(1, itemOf("a", ""), itemOf("z", "long")).Revision
	plan, err := m.PlanUndo(onlyRevision(rev), PermitAlways, anyKey)
	check.Must(t, err)
	order := ""
	check.Must(t, plan.Each(t.Context(), func(s *mvcc.UndoStep) error {
		order += s.Key
		return nil
	}))
	if order != "za" {
		t.Errorf("the keys have the order %q", order)
	}
}

func TestUndoReachesEveryMomentBeforeRestores(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(long.Seed(t), 1))
	key := func() string { return strings.Repeat("\x00", rng.IntN(2)) + fmt.Sprint(rng.IntN(6)) }
	value := func() string { return strings.Repeat(fmt.Sprint(rng.IntN(3)), rng.IntN(4)*mvcc.InlineBytes/2) }
	m := newRestorable(t)
	m.mustTxn(put("first", ""))
	var past []map[string]string // by step
	timeOf := func(step int) time.Time { return codec.TimeOf(uint64(2000 + 10*step)) }
	for step := range 150 {
		past = append(past, m.currentValues())
		m.apply(EncodeLead(timeOf(step)))
		switch rng.IntN(6) {
		case 0:
			m.restore(uint64(step), itemOf(key(), value()), itemOf(key(), value()), itemOf(key(), value()))
		case 1:
			to := rng.IntN(len(past))
			skipped, err := m.takeBack(kv.Undo{Selection: kv.Selection{Since: timeOf(to)}})
			if err != nil || skipped != nil || !maps.Equal(m.currentValues(), past[to]) {
				t.Fatalf("step %d does not lead back to step %d; skipped %q: %v", step, to, skipped, err)
			}
		case 2:
			m.mustTxn(kv.Op{Kind: kv.OpDelete, Key: key()})
		default:
			m.mustTxn(put(key(), value()))
		}
	}
	want := m.state.Rev
	for q := (kv.ChangesQuery{Selection: kv.Selection{To: want}}); q.To != 0; {
		q.Limit = 1 + rng.IntN(8)
		page, err := m.Changes(q, anyKey, nil)
		check.Must(t, err)
		for _, r := range page.Revisions {
			if r.Revision != want || len(page.Revisions) > q.Limit {
				t.Fatalf("%+v lists %+v, want revision %d", q, page, want)
			}
			want--
		}
		q.To = page.Next
	}
	if want != mvcc.FirstRevision {
		t.Errorf("the list of changes ends before revision %d", want)
	}
}

func TestUndoOfARestoreReturnsLeasedKeysButNoClaims(t *testing.T) {
	t.Parallel()
	m := newRestorable(t)
	m.apply(grantOf(7, time.Hour))
	m.mustTxn(kv.Op{Kind: kv.OpPut, Key: "event", Lease: 7}, kv.Op{Kind: kv.OpPut, Key: "lock/7", Lease: 7})
	skipped, err := m.takeBack(onlyRevision(m.restore(1).Revision))
	check.Must(t, err)
	it, _, err := m.Get("event", 0)
	if err != nil || !it.ExpiresAt.Equal(codec.TimeOf(1000).Add(time.Hour)) || fmt.Sprint(skipped) != "[lock/7 claim]" {
		t.Errorf("%+v, skipped %q: %v", it, skipped, err)
	}
}

func TestForgottenDataSetLeavesTheStore(t *testing.T) {
	t.Parallel()
	m := newRestorable(t)
	m.mustTxn(put("secret", "1"))
	m.mustTxn(put("secret", "2"))
	rev := m.restore(1).Revision
	if m.ReplacedBefore(1000) != 0 || m.ReplacedBefore(1001) != rev {
		t.Errorf("the restore has the wrong time: %+v", m.metadata.replaced)
	}
	for _, forgotten := range []kv.Revision{rev - 1, rev} {
		m.apply(EncodeForgetReplaced(forgotten))
		if forgotten == rev && !m.trimming {
			t.Error("the engine takes the data set for garbage before a trim has removed it")
		}
		if _, err := m.takeBack(onlyRevision(forgotten)); !errors.Is(err, kv.ErrCompacted) {
			t.Errorf("the undo of revision %d: %v", forgotten, err)
		}
		kept := forgotten < rev
		if strings.Contains(m.dump(), "secret") != kept || (m.Info().ReplacedBytes > 0) != kept {
			t.Errorf("after revision %d the store has\n%s", forgotten, m.dump())
		}
	}
}

func TestUndoRejectsAReplacedDataSetThatLostAKey(t *testing.T) {
	t.Parallel()
	m := newRestorable(t)
	m.mustTxn(put("a", "1"), put("b", "1"))
	rev := m.restore(1, itemOf("a", "1")).Revision
	w, err := m.store.Engine().Begin()
	check.Must(t, err)
	w.Delete(m.metadata.replaced[0].Set.CurrentKey("a"))
	check.Must(t, w.Commit(m.state.Encode()))
	m.cfg.OnFatal = nil
	if _, err := m.takeBack(onlyRevision(rev)); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("the undo ends with %v", err)
	}
}

func TestReplacedDataNeedsTheFourthLevel(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(feature.Level3))
	m.mustTxn(put("a", "1"))
	m.restore(1)
	if m.metadata.replaced != nil {
		t.Errorf("the third level keeps %+v", m.metadata.replaced)
	}
}
