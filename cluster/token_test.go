package cluster

import (
	"errors"
	"testing"

	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/kv"
)

const otherToken = "it has another " + formation.EtcdTokenFlag + " than this node"

func withToken(token string) func(*Config) { return func(c *Config) { c.Token = token } }

// startWithToken starts a node that has the addresses of nodes in its join list.
func startWithToken(t *testing.T, name, token string, expect int, nodes ...*testNode) *testNode {
	t.Helper()
	return startNode(t, nodes[0].fake.r, name, func(c *Config) {
		c.Token, c.BootstrapExpect = token, expect
		joining(nodes...)(c)
	})
}

func awaitMember(t *testing.T, n *testNode) {
	t.Helper()
	eventually(t, n.cfg.Name+" is a member", func() bool { return n.Ready()[0].OK })
}

func TestFounderStaysOutOfClusterWithAnotherToken(t *testing.T) {
	t.Parallel()
	production := form(t, newFakeRaft(), 2, withToken("production"))
	staging := startWithToken(t, "s1", "staging", 3, production...)
	eventually(t, "the founder is refused or added", func() bool {
		return detailHas(staging, false, otherToken) || staging.ClusterID() != ""
	})
	// A leader of an earlier version knows no tokens.
	err := staging.form.Adopt(formation.Invitation{ClusterID: production[0].ClusterID()})
	if !errors.Is(err, kv.ErrConflict) || staging.ClusterID() != "" {
		t.Fatalf("the founder belongs to cluster %q: %v", staging.ClusterID(), err)
	}
	awaitMember(t, startWithToken(t, "n3", "production", 3, production...))
}

func TestFoundersWithDifferentTokensFormNoCluster(t *testing.T) {
	t.Parallel()
	a := startNode(t, newFakeRaft(), "a", func(c *Config) { c.Token, c.BootstrapExpect = "one", 2 })
	b := startWithToken(t, "b", "two", 2, a)
	eventually(t, "the token is named", func() bool { return detailHas(b, false, otherToken) })
	awaitMember(t, startWithToken(t, "c", "one", 2, a))
	if id := b.ClusterID(); id != "" {
		t.Errorf("b belongs to cluster %s", id)
	}
}

func TestMemberIgnoresChangedToken(t *testing.T) {
	t.Parallel()
	nodes := form(t, newFakeRaft(), 2, withToken("old"))
	nodes[1].stop(t)
	again := restart(t, nodes[1], nodes[1].dir, joining(nodes[0]), withToken("new"), func(c *Config) { c.BootstrapExpect = 2 })
	eventually(t, "the members see each other", func() bool { return sees(nodes[0], again) && sees(again, nodes[0]) })
}

func TestAddressesDecideWhereTheTokenCannot(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		formedWith string
		expect     int
	}{"cluster without a token": {"", 3}, "node that only joins": {"production", 0}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := form(t, newFakeRaft(), 2, withToken(tt.formedWith))
			stray := startNode(t, nodes[0].fake.r, "stray", func(c *Config) {
				c.Token, c.BootstrapExpect, c.Join = "staging", tt.expect, []string{nodes[0].GossipAddr(), "127.0.0.1:0"}
			})
			eventually(t, "the stray node is refused", func() bool { return detailHas(stray, false, "does not list the cluster's members") })
			awaitMember(t, startWithToken(t, "listed", "other", tt.expect, nodes...))
			awaitMember(t, startWithToken(t, "tokenless", "", 0, nodes[0]))
			if id := stray.ClusterID(); id != "" {
				t.Errorf("the stray node belongs to cluster %s", id)
			}
		})
	}
}

func TestListOfNewNode(t *testing.T) {
	w := testWorld("a", "b", "c")
	for _, tt := range []struct {
		addr string
		join []string
		want bool
	}{
		{"a:7000", []string{"b:7000", "gone:7000"}, true},
		{"d:7000", []string{"b:7000"}, false},
		{"d:7000", []string{"a:7000", "b:7000", "c:7000", "e:7000"}, true},
		{"d:7000", []string{"b:7000", "c:7000", "e:7000"}, false},
		{"d:7000", nil, false},
	} {
		if got := w.isListedBy(tt.addr, tt.join); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestFounderWithTheSameTokenMustListTheCluster(t *testing.T) {
	t.Parallel()
	nodes := form(t, newFakeRaft(), 2, withToken("copied"))
	stray := startNode(t, nodes[0].fake.r, "stray", func(c *Config) {
		c.Token, c.BootstrapExpect, c.Join = "copied", 3, []string{nodes[0].GossipAddr(), "127.0.0.1:0"}
	})
	eventually(t, "the stray node is refused or added", func() bool {
		return detailHas(stray, false, "does not list the cluster's members") || stray.ClusterID() != ""
	})
	awaitMember(t, startWithToken(t, "listed", "copied", 3, nodes...))
	awaitMember(t, startWithToken(t, "joins", "copied", 0, nodes[0]))
	if id := stray.ClusterID(); id != "" {
		t.Errorf("the stray node belongs to cluster %s", id)
	}
}

func TestFounderWithoutDataReturnsOnNewAddressByItsName(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3, withToken("production"))
	lost := follower(t, nodes)
	lost.stop(t)
	r.cut(lost.id())
	awaitMember(t, startWithToken(t, lost.cfg.Name, "production", 3, leaderOf(t, nodes)))
}
