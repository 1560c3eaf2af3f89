package fsm

import (
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
)

func TestFirstEndOfEtcdsLogIsKeptAndGolden(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(feature.Level4))
	cmd := EncodeTakeover(7, 2, 30)
	if _, err := command.Check(cmd); err != nil {
		t.Error(err)
	}
	checkGolden(t, "takeover.golden", cmd)
	m.apply(cmd, EncodeTakeover(7, 3, 40))
	m.restart()
	if term, index := m.EtcdEnd(); term != 2 || index != 30 {
		t.Errorf("the end is entry %d of term %d", index, term)
	}
}
