package testcluster

import (
	"testing"

	"github.com/settkv/sett/internal/testing/long"
)

// A script may stop the first node as soon as all three are ready.
func TestGrownClusterIsReadyOnlyWithItsVotes(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cl := StartWith(t, 3, 1, func(n *Node) {
		n.cfg.BootstrapExpect = 0
		if n.ID == "n1" {
			n.cfg.BootstrapExpect = 1
		}
	})
	if cl.Nodes[1].Running().Replica().Nonvoter() && cl.Nodes[2].Running().Replica().Nonvoter() {
		t.Error("all nodes are ready, and only the first one votes")
	}
}
