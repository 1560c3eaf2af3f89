package cluster

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

func TestQuorumWithoutLeaderHastensTheElection(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	var hastened atomic.Bool
	follow := func(c *Config) {
		c.Status = func() Status { return Status{Role: kv.RoleFollower} }
		c.Hasten = func() { hastened.Store(true) }
	}
	nodes := form(t, r, 3, follow)
	nodes[1].stop(t)
	nodes[2].stop(t)
	r.with(func() { r.leader = "" })
	if nodes[0].leaderlessQuorum(t.Context()) {
		t.Error("one of three voters counts as a quorum")
	}
	hastened.Store(false)
	restart(t, nodes[1], nodes[1].dir, follow, joining(nodes[0]))
	eventually(t, "the election is hastened", func() bool {
		wait.Signal(nodes[0].found) // on a busy machine, a status may come too late
		return hastened.Load()
	})
}

// A replica may lag behind any node. Only for the voter does that mean that its disk has gone back in time.
func TestOnlyTheVoterMustHaveAllWrites(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	ahead := func(c *Config) { c.Status = func() Status { return Status{AppliedIndex: 1000} } }
	voter := form(t, r, 1, ahead)[0]
	replica := startNode(t, r, "replica", func(c *Config) {
		joining(voter)(c)
		ahead(c)
		c.Nonvoter = true
	})
	eventually(t, "the replica is a member, and the voter sees later writes", func() bool {
		return replica.inConfiguration(replica.id()) && voter.CheckOnlyVoter(t.Context()) != nil
	})
	if err := replica.CheckOnlyVoter(t.Context()); err != nil {
		t.Errorf("the replica says: %v", err)
	}
}

// The remedy is to recover the named node, so any other would lose writes.
func TestOnlyVoterNamesTheNodeWithMostWrites(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	voter := form(t, r, 1)[0]
	for _, index := range []uint64{1000, 3000, 2000} {
		replica := startNode(t, r, fmt.Sprint("at-", index), func(c *Config) {
			joining(voter)(c)
			c.Nonvoter = true
			c.Status = func() Status { return Status{AppliedIndex: index} }
		})
		eventually(t, "the replica is a member", func() bool { return replica.inConfiguration(replica.id()) })
	}
	eventually(t, "the voter names the replica that is furthest ahead", func() bool {
		return strings.Contains(fmt.Sprint(voter.CheckOnlyVoter(t.Context())), "at-3000 has later writes")
	})
}
