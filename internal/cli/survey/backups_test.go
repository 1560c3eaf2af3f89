package survey

import "testing"

func TestOnlyAnUpgradeExcusesALeaderWithoutChecks(t *testing.T) {
	var n Node
	n.ID, n.Leader = "n1", "n1"
	for level, want := range map[uint64]bool{3: true, 4: false} {
		n.FeatureLevel = level
		if n.LeadsWithoutChecks() != want {
			t.Errorf("level %d: want %v", level, want)
		}
	}
}
