package testcluster

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

// memberChange asks the node n for a change of the member m.
type memberChange func(ctx context.Context, n, m *Node) error

func removeMember(ctx context.Context, n, m *Node) error {
	return changeMembers(ctx, own(n), replica.MemberChange{Remove: m.ID})
}

func demoteMember(ctx context.Context, n, m *Node) error {
	return changeMembers(ctx, own(n), replica.MemberChange{Demote: m.ID})
}

func addMember(ctx context.Context, n, m *Node) error {
	spec := kv.MemberSpec{ID: m.ID, RaftAddr: m.cfg.RaftAdvertise, HTTPAddr: m.cfg.HTTPAdvertise}
	return changeMembers(ctx, own(n), replica.MemberChange{Add: &spec})
}

func changeMembers(ctx context.Context, s *replica.Session, c replica.MemberChange) error {
	_, err := s.ChangeMembers(ctx, c, &request.Trace{})
	return err
}

// finish repeats the change until it succeeds or ctx ends.
func (change memberChange) finish(ctx context.Context, n, m *Node) error {
	return blackbox.Await(ctx, "the change", func(ctx context.Context) error { return change(ctx, n, m) })
}

// abandon asks for the change, and gives up once the new configuration is in the leader's log. The stalled node
// responds to heartbeats for some seconds, but does not store that entry until release is called.
func (change memberChange) abandon(t *testing.T, leader, m, stalled *Node) (release func()) {
	t.Helper()
	l, id := leader.Running(), m.Running().ServerID()
	record, servers := l.Replica().MemberRecord(id), l.Consensus().Configuration()
	stall, release := context.WithCancel(t.Context())
	proposal, proposed := context.WithCancel(t.Context())
	defer proposed()
	// m waits too, because raft counts it for the old quorum for a moment after it has sent the entry.
	for n, until := range map[*Node]context.Context{stalled: stall, m: proposal} {
		n.beforeAppend.Store(new(func() { // the leader applies the record before it proposes the configuration
			if now := l.Replica().MemberRecord(id); now.Removed != record.Removed || now.Nonvoter != record.Nonvoter {
				<-until.Done()
			}
		}))
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	wg.Go(func() {
		if change.finish(ctx, leader, m) == nil {
			t.Error("the change has succeeded without a quorum")
		}
	})
	m.cluster.until(time.Minute, "the proposal", func() bool { return !slices.Equal(servers, l.Consensus().Configuration()) })
	return release
}

// The next leader may discard a change that is not committed. Whoever took a removal for done would switch off a voter.
func TestUncommittedMemberChangeIsNotReported(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, test := range map[string]struct {
		change  memberChange
		outside bool // the member is removed first
		members int  // after the change
	}{
		"removal":  {change: removeMember, members: 2},
		"demotion": {change: demoteMember, members: 3},
		"addition": {change: addMember, outside: true, members: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startSteady(t, 3, seedOf(t))
			leader := c.Leader()
			m, stalled := c.except(leader)[0], c.except(leader)[1]
			if test.outside {
				must(t, memberChange(removeMember).finish(within(t, time.Minute), leader, m))
				c.until(time.Minute, "the node to learn of its removal", m.Running().Removed)
			}
			release := test.change.abandon(t, leader, m, stalled)

			ctx := within(t, 2500*time.Millisecond)
			var wg sync.WaitGroup
			for _, n := range []*Node{leader, m} {
				wg.Go(func() {
					// raft makes only one attempt to send a removed node its removal, so n may never get the change.
					hasChange := false
					for !hasChange && wait.For(ctx, time.Millisecond) {
						hasChange = slices.Equal(n.Running().Consensus().Configuration(), leader.Running().Consensus().Configuration())
					}
					if list, err := own(n).Roster(ctx, kv.Linearizable); err == nil && hasChange {
						t.Errorf("%s lists the change before the commit: %+v", n.ID, list)
					}
				})
			}
			if test.change(ctx, leader, m) == nil {
				t.Error("a retry has succeeded before the commit")
			}
			wg.Wait()
			if !test.outside && m.Running().Removed() {
				t.Error("the node has left before the commit")
			}

			release()
			ctx = within(t, time.Minute)
			must(t, test.change.finish(ctx, leader, m))
			if list, err := own(stalled).Roster(ctx, kv.Linearizable); err != nil || len(list) != test.members {
				t.Errorf("after the commit the members are %+v, %v; want %d", list, err, test.members)
			}
		})
	}
}

// etcd's clients repeat a MemberAdd that has timed out, and each call gets another number.
func TestRepeatedMemberAddMakesOneMember(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	add := func(number uint64, url string, limit time.Duration) ([]roster.Entry, error) {
		change := roster.Change{Action: roster.Add, Member: roster.ListedMember{Number: number, PeerURLs: []string{url}}}
		res, err := own(leader).ChangeMembers(within(t, limit), replica.MemberChange{Roster: &change}, &request.Trace{})
		return res.Roster, err
	}
	insist := func(number uint64, url string) (list []roster.Entry) {
		c.Await(time.Minute, "the addition of "+url, func() (err error) {
			list, err = add(number, url, 10*time.Second)
			return err
		})
		return list
	}
	insist(1, "http://first:70")
	stall, release := context.WithCancel(t.Context())
	for _, n := range c.except(leader) {
		n.beforeAppend.Store(new(func() { <-stall.Done() }))
	}
	for i, limit := range []time.Duration{300 * time.Millisecond, 2 * time.Second} {
		if _, err := add(uint64(2+i), "http://repeated:70", limit); err == nil {
			t.Error("a member was added without a quorum")
		}
	}
	release()
	if list := insist(4, "http://last:70"); len(list) > len(c.Nodes)+3 {
		t.Errorf("two members have one peer URL: %+v", list)
	}
}

// A leader that is cut off can't know whether its successor has demoted a voter.
func TestIsolatedLeaderConfirmsNoMember(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	followers := c.except(leader)
	promotion := Request{Method: http.MethodPost, Path: "/v1/cluster/members/" + followers[0].ID + "/promote"}
	c.must(leader, promotion)
	c.Net.Isolate(leader.ID, followers[0].ID, followers[1].ID)
	defer c.Net.Heal()
	promotion.Path += "?timeout=1s"
	c.must(leader, promotion, http.StatusGatewayTimeout, http.StatusServiceUnavailable)
}
