package testcluster

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

// The founder loses its data and forms a cluster of its own before the other members reach it.
func TestFounderGivesUpItsEmptyCluster(t *testing.T) {
	t.Parallel()
	c := StartWith(t, 3, seedOf(t), func(n *Node) {
		FastElections(n)
		n.cfg.BootstrapExpect = 0
		if n.ID == "n1" {
			n.cfg.BootstrapExpect, n.cfg.Join = 1, nil
		}
	})
	founder := c.Nodes[0]
	c.Await(time.Minute, "three voters", func() error {
		for _, n := range c.Nodes {
			servers := n.Running().Consensus().Configuration()
			if len(servers) != 3 || slices.ContainsFunc(servers, func(s kv.Server) bool { return !s.Voter }) {
				return fmt.Errorf("%s has %v", n.ID, servers)
			}
		}
		return nil
	})
	put(t, c, founder, "before", "v")
	c.Net.Isolate("n1", "n2", "n3")
	must(t, founder.Stop(), os.RemoveAll(founder.cfg.DataDir), founder.Start())
	_, err := founder.Running().Replica().AwaitLeader(t.Context())
	must(t, err)
	c.Net.Heal()
	awaitClosed(t, founder.Running().Restart(), time.Minute, "the founder asks for no restart")
	must(t, founder.Stop(), founder.Start())
	wantMovedAside(t, founder, 1)
	c.AwaitReady(time.Minute)
	sameContent(t, c)
}
