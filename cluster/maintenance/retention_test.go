package maintenance

import (
	"context"
	"testing"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testfsm"
)

// retaining is a store with free space, a retention and no undo window.
type retaining struct {
	Store
	machine   *testfsm.Machine
	retention time.Duration
}

func (retaining) QuorumFull() bool { return false }

func (r retaining) Settings() kv.ClusterSettings {
	return kv.ClusterSettings{HistoryRetention: r.retention}
}

func (r retaining) Propose(_ context.Context, cmd []byte) (fsm.Result, error) {
	return r.machine.Apply(cmd)[0], nil
}

func TestFencedSiteKeepsItsHistoryAndStandbyHasNoEndlessOne(t *testing.T) {
	m := testfsm.New(t)
	m.MustApply(1, fsm.EncodeLevel(feature.Level4), m.Command(testfsm.Put("a", "")))
	m.ObserveLeaderTime(uint64(2*time.Hour/time.Millisecond), time.Now())
	m.Lead()
	for _, step := range []struct {
		phase     kv.StandbyPhase
		retention time.Duration
		compacts  bool
	}{
		{kv.StandbyNone, kv.HistoryRetentionBound, false},
		{kv.StandbyFenced, time.Minute, false},
		{kv.StandbyFollowing, 3 * time.Hour, false},
		{kv.StandbyFollowing, kv.HistoryRetentionBound, true},
	} {
		old, rev, _ := m.Standby()
		change := command.Standby{Step: command.StandbyChange, Version: old.Version}
		m.MustApply(0, change.Encode(codec.EncodeJSON(role.Record{Phase: step.phase, Final: rev})))
		j := &Jobs{cfg: Config{FSM: m.FSM}, store: retaining{machine: m, retention: step.retention}}
		check.Must(t, j.compact(t.Context(), new(int)))
		if oldest := m.Info().Oldest; (oldest == rev) != step.compacts {
			t.Fatalf("%+v: two hours after revision %d, the history begins at %d", step, rev, oldest)
		}
	}
}
