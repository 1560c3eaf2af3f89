package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

func TestThreeFormAndAFourthComesIn(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	r.with(func() {
		if len(r.boots) != 1 || len(r.servers) != 3 {
			t.Errorf("bootstrapped %v", r.boots)
		}
	})
	for _, n := range nodes {
		if n.ClusterID() == "" || n.ClusterID() != nodes[0].ClusterID() || !n.cfg.State.Started() {
			t.Errorf("%s belongs to %q", n.cfg.Name, n.ClusterID())
		}
	}
	n4 := startNode(t, r, "n4", joining(nodes[1]))
	eventually(t, "n4 is a voter and ready", func() bool { return isVoter(r, n4.id()) && n4.Ready()[0].OK })
	log := r.log()
	if i, j := slices.Index(log, "nonvoter "+n4.id()), slices.Index(log, "voter "+n4.id()); i < 0 || j < i {
		t.Errorf("changes: %v", log)
	}
	replica := startNode(t, r, "replica", func(c *Config) { c.Nonvoter = true; joining(n4)(c) })
	eventually(t, "the replica is added", func() bool { return replica.Ready()[0].OK })
	throughout(t, 400*time.Millisecond, "the replica is no voter", func() bool { return !isVoter(r, replica.id()) })

	l := leaderOf(t, nodes)
	eventually(t, "all five are alive for the leader", func() bool {
		ms := l.Members(t.Context())
		return len(ms) == 5 && !slices.ContainsFunc(ms, func(m kv.Member) bool { return m.State != kv.StateAlive || m.AppliedIndex != 990 || m.GossipAddr == "" })
	})
	for _, m := range l.Members(t.Context()) {
		if (m.Role == kv.RoleLeader) != (m.ID == l.cfg.Name) || m.LastContactMS < 0 || m.Version != "test" || m.Voter != (m.ID != "replica") {
			t.Errorf("member %+v", m)
		}
	}
	if got, ok := n4.Leader(); !ok || got != (roster.LeaderInfo{ServerID: l.id(), ID: l.cfg.Name, HTTPAddr: l.cfg.HTTPAddr}) {
		t.Errorf("n4 sees the leader %+v, %v", got, ok)
	}
}

func TestClocks(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	ahead := time.Hour
	nodes := make([]*testNode, 0, 3)
	for _, name := range []string{"n1", "n2", "n3"} {
		nodes = append(nodes, startNode(t, r, name, func(c *Config) {
			c.BootstrapExpect = 3
			joining(nodes...)(c)
			if name == "n3" {
				c.WallClock = func() time.Time { return time.Now().Add(ahead) }
			}
		}))
	}
	eventually(t, "formed", func() bool {
		return !slices.ContainsFunc(nodes, func(n *testNode) bool { return !n.Ready()[0].OK })
	})
	var clocks []time.Time
	var asked time.Time
	eventually(t, "all nodes respond within clockGrace", func() bool {
		asked = time.Now()
		clocks = nodes[0].Clocks(t.Context())
		return len(clocks) == 3
	})
	slices.SortFunc(clocks, time.Time.Compare)
	if clocks[1].Sub(asked) < -2*time.Second || time.Until(clocks[1]) > 2*time.Second || clocks[2].Sub(asked) < ahead-2*time.Second {
		t.Errorf("clocks %v", clocks)
	}
}
