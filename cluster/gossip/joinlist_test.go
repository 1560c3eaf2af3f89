package gossip

import (
	"errors"
	"slices"
	"testing"

	"github.com/settkv/sett/internal/network"
)

// One name leads to two members of other clusters, and to a host that is down.
func TestJoinListTellsOtherClustersFromSilentHosts(t *testing.T) {
	g := New(Config{Node: Node{Join: []string{"sett"}}, Stored: func() []string { return nil }})
	g.addr = "192.0.2.9:7946"
	foreign, down := otherClusterError{errors.New("it belongs to cluster x")}, errors.New("connection refused")
	g.joins.resolved("sett", []network.Address{{Host: "192.0.2.1"}, {Host: "192.0.2.2"}, {Host: "192.0.2.3"}}, nil)
	g.joins.note("sett", joinResult{ip: "192.0.2.1", err: foreign})
	g.joins.note("sett", joinResult{ip: "192.0.2.2", err: down})
	g.joins.note("sett", joinResult{ip: "192.0.2.3", err: foreign})
	l := g.JoinList()
	if len(l.Absent) != 3 || !slices.Equal(l.Silent, []string{"sett at 192.0.2.2"}) {
		t.Fatalf("absent are %q, and silent %q", l.Absent, l.Silent)
	}
}
