package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/procs"
)

func TestNewClusterFormsAtAnAddressInTheJoinOfAnother(t *testing.T) {
	t.Parallel()
	for _, expect := range []int{2, 0} {
		r, addrs := newFakeRaft(), procs.Addrs(t, 2)
		old := form(t, r, 1, func(c *Config) { c.Join = addrs[:1] })[0]
		old.AnnounceTokens()
		second := r.another()
		start := func(name, addr string) *testNode {
			return startNode(t, second, name, func(c *Config) {
				c.GossipAddr, c.Join = addr, addrs
				c.BootstrapExpect = expect
			})
		}
		a := start("a", addrs[0])
		awaitRefusedInvitation(t, old, a)
		b := start("b", addrs[1])
		eventually(t, "the new nodes have a cluster", func() bool {
			_, err := a.Init(t.Context(), 0)
			return err == nil && b.ClusterID() != ""
		})
		if a.ClusterID() == old.ClusterID() || a.ClusterID() != b.ClusterID() || a.TokensAnnounced() {
			t.Errorf("the clusters are %s and %s, beside %s", a.ClusterID(), b.ClusterID(), old.ClusterID())
		}
	}
}

func awaitRefusedInvitation(t *testing.T, leader, n *testNode) {
	t.Helper()
	eventually(t, "the node refuses, and says why", func() bool {
		if n.ClusterID() != "" {
			t.Fatal("the node has entered a cluster that it did not name")
		}
		return strings.Contains(leader.log.String(), "does not lead to this cluster") && detailHas(n, false, "sett join")
	})
}

func TestFounderWithoutJoinEntersNoOtherCluster(t *testing.T) {
	t.Parallel()
	r, addrs := newFakeRaft(), procs.Addrs(t, 1)
	old := form(t, r, 1, func(c *Config) { c.Join = addrs })[0]
	awaitRefusedInvitation(t, old, startNode(t, r, "a", func(c *Config) { c.GossipAddr, c.BootstrapExpect = addrs[0], 3 }))
}

func TestInitFormsNothingAtTheAddressOfAMember(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	member := form(t, r, 1)[0]
	lost := startNode(t, r, "n2", joining(member))
	eventually(t, "n2 is a member", func() bool { return lost.Ready()[0].OK })
	lost.crash(t)
	emptied := startNode(t, r.another(), "n2", func(c *Config) {
		c.RaftAddr, c.ReserveWait = lost.cfg.RaftAddr, time.Millisecond
	})
	eventually(t, "its address is reserved", func() bool { // only then would it accept this invitation
		return emptied.form.MayEnter(t.Context(), formation.Invitation{ClusterID: member.ClusterID(), NewName: true})
	})
	member.stop(t)
	if _, err := emptied.Init(t.Context(), 1); !errors.Is(err, kv.ErrNotReady) || emptied.state.Named() {
		t.Errorf("init has left %s: %v", emptied.state.Describe(), err)
	}
}

func TestSoleFounderEntersTheClusterInItsJoin(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	member := form(t, r, 1)[0]
	other := startNode(t, r, "n3", joining(member))
	eventually(t, "the member has announced its cluster", func() bool {
		p, _ := other.gossip.Peer(member.id())
		return p.ClusterID != ""
	})
	n := startNode(t, r, "n2", func(c *Config) { c.BootstrapExpect, c.Join = 1, []string{member.GossipAddr()} })
	eventually(t, "the node has a cluster", func() bool { return n.ClusterID() != "" })
	if n.ClusterID() != member.ClusterID() {
		t.Error("the node has formed a second cluster")
	}
}
