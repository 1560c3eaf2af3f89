package formation

import (
	"testing"

	"github.com/settkv/sett/cluster/gossip"
)

func TestRestoredNodeKnowsItsOwnAddresses(t *testing.T) {
	t.Parallel()
	for join, want := range map[string]int{"a:1": 1, "a:2": 1, "http://a:3/": 1, "a:4": 2, "http://b:3/": 2, "b": 2} {
		cfg := Config{Node: gossip.Node{GossipAddr: "a:1", RaftAddr: "a:2", HTTPAddr: "a:3", Join: []string{join}}}
		if got := cfg.expectedVoters(gossip.JoinList{}); got != want {
			t.Errorf("%s: %d members, want %d", join, got, want)
		}
	}
}

func TestRestoredNodeExpectsTheVotersOfItsJoin(t *testing.T) {
	t.Parallel()
	voter, replica := gossip.Sighting{}, gossip.Sighting{Meta: gossip.Meta{Nonvoter: true}}
	for what, c := range map[string]struct {
		join, absent []string
		nodes        []gossip.Sighting
		want         int
	}{
		"one name for five":    {[]string{"all"}, []string{"b", "c", "d"}, []gossip.Sighting{voter}, 5},
		"replicas behind it":   {[]string{"all"}, []string{"b"}, []gossip.Sighting{voter, replica, replica}, 3},
		"only its own replica": {[]string{"a", "b"}, nil, []gossip.Sighting{replica}, 1},
	} {
		cfg := Config{Node: gossip.Node{Join: c.join}}
		if got := cfg.expectedVoters(gossip.JoinList{Nodes: c.nodes, Absent: c.absent}); got != c.want {
			t.Errorf("%s: %d voters, want %d", what, got, c.want)
		}
	}
}
