package fsm

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func TestRollingRecordIsConditionalAndSurvivesARestoreAndARestart(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustApply(EncodeLevel(Level))
	record := func(runner string) kv.RollingRecord {
		return kv.RollingRecord{Version: 1, Rolling: &kv.RollingRestore{Runner: runner}}
	}
	for _, runner := range []string{"first", "first", "second"} {
		cmd, err := command.EncodeRolling(record(runner))
		check.Must(t, err)
		if err := m.apply(cmd)[0].Err; (err == nil) != (runner == "first") || command.Level(cmd) != feature.Level5 {
			t.Errorf("%s, at level %d: %v", runner, command.Level(cmd), err)
		}
	}
	sum := [32]byte{7}
	m.mustApply(EncodeRestoreBegin(1, 0))
	m.mustApply(encodeSwitch(1, 0, 0, sum))
	m.restart()
	want := kv.Restores{Last: kv.LastRestore{Revision: 2, SHA256: fmt.Sprintf("%x", sum)}, RollingRecord: record("first")}
	if got := m.Restores(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestLastUndoIsStoredFromTheFifthLevelOn(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint64]kv.Revision{feature.Level4: 0, feature.Level5: 2} {
		m := newMachine(t)
		m.mustApply(EncodeLevel(level))
		m.mustApply(EncodeBy(request.Author{Cause: kv.CauseUndo}, mustTxnCommand(t, put("k", "undone"))))
		m.mustTxn(put("k", "later"))
		m.restart()
		if got := m.Restores().LastUndo; got != want {
			t.Errorf("at level %d, the last undo is %d, want %d", level, got, want)
		}
	}
}
