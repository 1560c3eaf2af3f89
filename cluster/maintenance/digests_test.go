package maintenance

import (
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/kv"
)

// TestDigestsAreDecidedByTheMajority: this node is a. It gives up only if a majority of all voters agrees on other data.
func TestDigestsAreDecidedByTheMajority(t *testing.T) {
	for _, c := range []struct {
		name, digests      string // of a, b, c …: at revision 7; "-": no response, or another revision; capitals: no vote; "*": a copy
		others             string
		majority, outvoted bool
	}{
		{name: "equal", digests: "x x x"},
		{name: "this node differs", digests: "y x x", others: "b c", majority: true, outvoted: true},
		{name: "another node differs", digests: "x x y", others: "c", majority: true},
		{name: "two nodes can't decide", digests: "y x", others: "b"},
		{name: "nor two of three", digests: "y x -", others: "b"},
		{name: "all differ", digests: "x y z", others: "b c"},
		{name: "nonvoters have no say", digests: "y x X X", others: "b c d"},
		{name: "but are judged", digests: "Y x x -", others: "b c", majority: true, outvoted: true},
		{name: "a copy has no say", digests: "y x x*", others: "b c"},
		{name: "but is judged", digests: "y* x x", others: "b c", majority: true, outvoted: true},
		{name: "copies beside a majority", digests: "y x x x x*", others: "b c d e", majority: true, outvoted: true},
		{name: "nobody to compare with", digests: "x - -"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := compare("a", serversWith(c.digests))
			if !slices.Equal(got.others, strings.Fields(c.others)) || got.majority != c.majority || got.outvoted != c.outvoted {
				t.Errorf("got %+v", got)
			}
		})
	}
}

// A node that has skipped or repeated a write shares no revision with the others while the cluster is idle.
func TestNodesAtOneIndexMustHaveOneRevision(t *testing.T) {
	type position struct {
		index    uint64
		revision kv.Revision
	}
	for name, c := range map[string]struct {
		positions []position // of a, b and c
		others    string
		outvoted  bool
	}{
		"equal":                {positions: []position{{9, 5}, {9, 5}, {9, 5}}},
		"this node is behind":  {positions: []position{{8, 4}, {9, 5}, {9, 5}}},
		"older versions":       {positions: []position{{9, 5}, {}, {}}},
		"this node differs":    {positions: []position{{9, 4}, {9, 5}, {9, 5}}, others: "b c", outvoted: true},
		"another node differs": {positions: []position{{9, 5}, {9, 5}, {9, 6}}, others: "c"},
		"no majority":          {positions: []position{{9, 4}, {9, 5}, {8, 5}}, others: "b"},
	} {
		servers := serversWith("- - -")
		for i, p := range c.positions {
			servers[i].RevisionIndex, servers[i].Revision = p.index, p.revision
		}
		if got := compare("a", servers); !slices.Equal(got.others, strings.Fields(c.others)) || got.outvoted != c.outvoted {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// serversWith returns the servers a, b, c … with the digests of TestDigestsAreDecidedByTheMajority.
func serversWith(digests string) (servers []cluster.ServerStatus) {
	for i, digest := range strings.Fields(digests) {
		id := string(rune('a' + i))
		s := cluster.ServerStatus{ServerID: id, Name: id, Voter: digest == strings.ToLower(digest)}
		digest, s.Copy = strings.CutSuffix(digest, "*")
		if s.Digests = map[kv.Revision]string{kv.Revision(100 + i): "newest"}; digest != "-" {
			s.Digests[7] = strings.ToLower(digest)
		}
		servers = append(servers, s)
	}
	return servers
}

func TestCopyIsConfirmedOnlyIfItCannotOutvoteAnIntactNode(t *testing.T) {
	for digests, want := range map[string]bool{
		"x* x x":      true,
		"x* x* x*":    true,
		"x* x x x -":  true,
		"X* x":        true,
		"x* x y":      false,
		"x* x -":      false,
		"x* x Y":      false,
		"x* x* x x y": false,
		"y* x x":      false,
	} {
		if got := confirmed("a", serversWith(digests)); got != want {
			t.Errorf("%s: confirmed is %v", digests, got)
		}
	}
}
