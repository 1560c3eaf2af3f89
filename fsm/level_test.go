package fsm

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestCommandLevel(t *testing.T) {
	commandLevels[cmdPin] = 2
	defer delete(commandLevels, cmdPin)
	pin := EncodePin(1, time.Minute)
	for _, c := range []struct {
		cmd  []byte
		want uint64
	}{{EncodeUnpin("a"), firstLevel}, {pin, 2}, {EncodeOnce(kv.Once{Key: "k"}, 0, pin), 2}} {
		if got := CommandLevel(c.cmd); got != c.want {
			t.Errorf("command of kind %d: level %d, want %d", c.cmd[0], got, c.want)
		}
	}
}

// TestHigherLevelStopsBeforeTheData receives an unknown feature level from the log and from a snapshot. In both cases
// the level must be recorded, the machine must fail, and its data must be unchanged.
func TestHigherLevelStopsBeforeTheData(t *testing.T) {
	for name, receive := range map[string]func(t *testing.T, m *machine){
		"log": func(_ *testing.T, m *machine) { m.apply(EncodeLevel(Level + 1)) },
		"snapshot": func(t *testing.T, m *machine) {
			newer := newMachine(t)
			newer.mustTxn(put("newer", "1"))
			newer.state.level = Level + 1
			newer.snapshot()
			if err := m.receive(newer); !errors.Is(err, kv.ErrUnknownVersion) {
				t.Errorf("install: %v", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.mustTxn(put("older", "1"))
			before := m.store.Engine().State()
			var told uint64
			var failed error
			m.onLevel = func(level uint64) error { told = level; return nil }
			m.onFatal = func(err error) { failed = err }
			receive(t, m)
			if told != Level+1 {
				t.Errorf("level %d was recorded, want %d", told, Level+1)
			}
			if !errors.Is(failed, kv.ErrUnknownVersion) || !strings.Contains(failed.Error(), "is at feature level 2 and this version of sett knows levels up to 1;") {
				t.Errorf("the machine failed with %v", failed)
			}
			if after := m.store.Engine().State(); string(after) != string(before) {
				t.Errorf("the data went from %x to %x", before, after)
			}
		})
	}
}

func TestOlderStateIsNoDamage(t *testing.T) {
	if _, err := decodeState([]byte{stateVersion - 1}); !errors.Is(err, kv.ErrUnknownVersion) || !strings.Contains(err.Error(), "older") {
		t.Errorf("%v", err)
	}
}
