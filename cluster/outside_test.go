package cluster

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/cluster/peer"
)

func TestConfirmQuorum(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	r.noQuorum.Store(true)
	var nodes []*testNode
	for _, name := range []string{"n1", "n2"} {
		nodes = append(nodes, startNode(t, r, name, func(c *Config) {
			c.BootstrapExpect = 2
			joining(nodes...)(c)
		}))
	}
	eventually(t, "the cluster is formed", func() bool { return nodes[0].Ready()[0].OK && nodes[1].Ready()[0].OK })

	ask := func(clusterID string, join ...string) string {
		t.Helper()
		addr := fmt.Sprintf("n3:%d", r.net.starts.Add(1))
		port := r.net.open(t, "n3", peer.Config{ServerID: "n3", ClusterID: func() string { return clusterID }, Addr: addr, Logger: slog.New(slog.DiscardHandler)})
		cfg := Config{Node: gossip.Node{
			Port: port, Name: "n3", ClusterName: "test", GossipAddr: "127.0.0.1:0", Join: join, Timing: nodes[0].cfg.Timing,
		}}
		if _, err := AskStanding(t.Context(), cfg, clusterID); err != nil {
			return err.Error()
		}
		return ""
	}
	id, follower := nodes[0].ClusterID(), follower(t, nodes)
	eventually(t, "both are reached, without a quorum", func() bool {
		return strings.Contains(ask(id, follower.GossipAddr()), "reached (2)")
	})
	r.noQuorum.Store(false)
	// On a busy machine, the follower's gossip may lack the leader for a moment.
	eventually(t, "the quorum is confirmed", func() bool { return ask(id, follower.GossipAddr()) == "" })
	if got := ask("another", follower.GossipAddr()); !strings.Contains(got, "no node of cluster another was reached") {
		t.Errorf("another cluster: %q", got)
	}
	if got := ask(id); !strings.Contains(got, "set join") {
		t.Errorf("nobody to ask: %q", got)
	}
	for _, n := range nodes {
		if strings.Contains(n.log.String(), "node=n3") {
			t.Errorf("%s saw the node that asked:\n%s", n.cfg.Name, n.log)
		}
	}
}
