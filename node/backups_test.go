package node

import (
	"testing"

	"github.com/settkv/sett/internal/testing/testfsm"
)

// The schedule of backups opens before the replica, and may ask at once.
func TestNodeWithoutAReplicaIsNotOnDuty(t *testing.T) {
	t.Parallel()
	store := backupStore{n: &Node{fsm: testfsm.New(t).FSM}}
	if store.OnDuty(t.Context(), 1) {
		t.Error("the node is on duty")
	}
}
