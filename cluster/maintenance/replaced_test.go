package maintenance

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testfsm"
)

// newLeader is a store that has the settings stale until its first Confirm.
type newLeader struct {
	retaining
	stale, settings kv.ClusterSettings
}

func (l *newLeader) Settings() kv.ClusterSettings { return l.stale }

func (l *newLeader) Confirm(context.Context) error {
	l.stale = l.settings
	return nil
}

func TestOnlyTheNewestReplacedDataIsExempt(t *testing.T) {
	const size = 10_000
	const day, endless = 24 * time.Hour, kv.HistoryRetentionBound
	type settings = kv.ClusterSettings
	window, tight := settings{UndoWindow: day}, settings{UndoWindow: day, UndoWindowBytes: 2.5 * size}
	disk := func(s cluster.Status) cluster.ServerStatus { return cluster.ServerStatus{Answered: true, Status: s} }
	for name, c := range map[string]struct {
		settings settings
		replica  cluster.ServerStatus
		puts     int  // after the last restore
		stale    bool // the leader has not applied the settings yet
		want     uint64
	}{
		"all fit":             {settings: window, want: 4},
		"budget":              {settings: tight, want: 3},
		"budget with history": {settings: tight, puts: 2, want: 2},
		"tiny budget":         {settings: settings{UndoWindow: day, UndoWindowBytes: 1}, want: 1},
		"only a retention":    {settings: settings{HistoryRetention: day, HistoryRetentionBytes: 1.5 * size}, want: 2},
		"filling disk":        {settings: window, replica: disk(cluster.Status{Room: windowMargin + 1.5*size}), want: 2},
		"full disk":           {settings: window, replica: disk(cluster.Status{Room: 1 << 40, DiskFull: true}), want: 1},
		"longer retention":    {settings: settings{UndoWindow: time.Hour, HistoryRetention: day}, want: 4},
		"endless retention":   {settings: settings{UndoWindow: time.Hour, HistoryRetention: endless}, want: 0},
		"stale leader":        {settings: window, stale: true, want: 4},
	} {
		t.Run(name, func(t *testing.T) {
			m, put := testfsm.New(t), testfsm.Put("k", strings.Repeat("v", size))
			m.MustApply(1, fsm.EncodeLevel(fsm.Level))
			for id := uint64(1); id <= 4; id++ {
				m.Write(put)
				last := command.Restore{Step: command.RestoreSwitch, ID: id, SHA256: [32]byte{byte(id)}}
				m.MustApply(1, fsm.EncodeRestoreBegin(id, 0), last.Encode())
			}
			for range c.puts {
				m.Write(put)
			}
			m.ObserveLeaderTime(uint64(2*time.Hour/time.Millisecond), time.Now())
			m.Lead()
			store := &newLeader{retaining: retaining{machine: m}, settings: c.settings}
			if !c.stale {
				store.stale = c.settings
			}
			j := &Jobs{cfg: Config{FSM: m.FSM}, store: store}

			check.Must(t, j.forgetReplaced(t.Context(), []cluster.ServerStatus{c.replica}, new(forgetAttempt)))

			if got := m.Info().ReplacedBytes / size; got != c.want {
				t.Errorf("two hours after four restores, %d data sets are kept, want %d", got, c.want)
			}
		})
	}
}
