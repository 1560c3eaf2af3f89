package status

import (
	"testing"

	"github.com/settkv/sett/kv"
)

func TestOnlyTheLeaderKnowsHowFarBackupsReach(t *testing.T) {
	node := func(id, leader string, restorable kv.Revision) Node {
		b := kv.BackupState{Scheduled: true, RestorableRevision: restorable}
		return Node{Status: kv.Status{ID: id, Leader: leader, Backup: b}}
	}
	if got := Backups([]Node{node("n1", "n1", 6), node("n2", "n1", 1)}); got.RestorableRevision != 6 {
		t.Errorf("with a leader: %+v", got)
	}
	if got := Backups([]Node{node("n2", "", 1)}); got != (kv.BackupState{}) {
		t.Errorf("without one: %+v", got)
	}
}
