package fsm

import (
	"bytes"
	"testing"

	"github.com/settkv/sett/internal/base/feature"
)

func TestFirstEndOfEtcdsLogIsKeptAndGolden(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	if cmd := m.EncodeTakeover(7, 2, 30); !bytes.Equal(cmd, EncodeEtcdID(7)) {
		t.Errorf("below the fourth level, the command is %q", cmd)
	}
	m.apply(EncodeLevel(feature.Level4))
	cmd := m.EncodeTakeover(7, 2, 30)
	if _, err := Check(cmd); err != nil || CommandLevel(cmd) != feature.Level4 {
		t.Errorf("the command has the level %d: %v", CommandLevel(cmd), err)
	}
	checkGolden(t, "takeover.golden", cmd)
	m.apply(cmd, m.EncodeTakeover(7, 3, 40))
	m.restart()
	if term, index := m.EtcdEnd(); term != 2 || index != 30 {
		t.Errorf("the end is entry %d of term %d", index, term)
	}
}
