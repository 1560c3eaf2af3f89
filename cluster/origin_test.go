package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/kv"
)

// etcdMove starts the members of one cluster of etcd. The member with the id N is called nN.
type etcdMove struct {
	t        *testing.T
	raft     *fakeRaft
	snapshot uint64
	done     atomic.Bool
	nodes    []*testNode // each new node joins these
}

func etcdList(numbers ...uint64) (list []kv.ListedMember) {
	for _, n := range numbers {
		name := fmt.Sprint("n", n)
		list = append(list, kv.ListedMember{Number: n, Name: name, PeerURLs: []string{"http://" + name + ":2380"}})
	}
	return list
}

func (m *etcdMove) start(member, applied uint64, voters ...uint64) *testNode {
	n := startNode(m.t, m.raft, fmt.Sprint("n", member), func(c *Config) {
		c.RaftAddr, c.FixedAddr = c.Name+":2380", true
		c.Listed, c.BootstrapExpect = etcdList(voters...), len(voters)
		c.Etcd = EtcdData{Cluster: 0xc1, Member: member, Applied: applied, Voters: voters}
		c.EtcdMember, c.EtcdSnapshot = member, m.snapshot
		c.FeatureLevel = func() uint64 { return feature.Roster }
		c.TakingOver = func() bool { return !m.done.Load() || c.State.ClusterID() == "" }
		joining(m.nodes...)(c)
	})
	m.nodes = append(m.nodes, n)
	return n
}

// awaitRoster waits until n is a member of a cluster whose members have these numbers.
func awaitRoster(t *testing.T, n *testNode, numbers ...uint64) {
	t.Helper()
	eventually(t, fmt.Sprint(n.cfg.Name, " has the members ", numbers), func() bool {
		return n.Ready()[0].OK && n.cfg.State.Started() &&
			slices.EqualFunc(n.Roster(), numbers, func(e kv.RosterEntry, number uint64) bool { return e.Number == number })
	})
}

// awaitRefusal waits until a leader has refused n for a reason.
func awaitRefusal(t *testing.T, n *testNode, reason string) {
	t.Helper()
	eventually(t, n.cfg.Name+" is refused or added", func() bool {
		return n.ClusterID() != "" || detailHas(n, false, "does not accept") && detailHas(n, false, reason)
	})
	if id := n.ClusterID(); id != "" {
		t.Fatalf("%s has joined cluster %s", n.cfg.Name, id)
	}
}

func TestMemberThatEtcdRemovedStaysOut(t *testing.T) {
	t.Parallel()
	m := &etcdMove{t: t, raft: newFakeRaft()}
	removed := m.start(1, 10, 1, 2, 3)
	m.start(2, 20, 2, 3)
	last := m.start(3, 20, 2, 3)
	awaitRefusal(t, removed, "member 1, which was removed")
	awaitRoster(t, last, 2, 3)
}

func TestMemberThatMissedARemovalJoins(t *testing.T) {
	long.Test(t)
	t.Parallel()
	m := &etcdMove{t: t, raft: newFakeRaft()}
	removed, behind := m.start(1, 10, 1, 2, 3, 4, 5), m.start(2, 10, 1, 2, 3, 4, 5)
	for _, member := range []uint64{3, 4, 5} {
		m.start(member, 20, 2, 3, 4, 5)
	}
	awaitRefusal(t, removed, "member 1, which was removed")
	awaitRoster(t, behind, 2, 3, 4, 5)
}

func TestFinalListRemovesMembersOfAnOutdatedOne(t *testing.T) {
	long.Test(t)
	t.Parallel()
	m := &etcdMove{t: t, raft: newFakeRaft()}
	founders := []*testNode{m.start(1, 10, 1, 2, 3), m.start(2, 10, 1, 2, 3)}
	for _, n := range founders {
		awaitRoster(t, n, 1, 2, 3)
	}
	newest := m.start(4, 20, 2, 4)
	awaitMember(t, newest)
	eventually(t, "the list is enrolled", func() bool {
		return leaderOf(t, m.nodes).Enroll(t.Context(), etcdList(2, 4)) == nil
	})
	if got := newest.Roster(); len(got) != 2 || got[0].Number != 2 || got[1].Number != 4 {
		t.Fatalf("the members are %+v, want 2 and 4", got)
	}
	eventually(t, "n1 knows of its removal", founders[0].Removed)
	awaitRefusal(t, m.start(3, 10, 1, 2, 3), "member 3, which was removed")
}

func TestRestoredMembersIgnoreTheOldCluster(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, snapshot := range map[string]uint64{"never restored": 0, "another snapshot": 5, "the same snapshot": 7} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := &etcdMove{t: t, raft: newFakeRaft(), snapshot: snapshot}
			for member := range uint64(3) {
				old.start(member+1, 3, 1, 2, 3)
			}
			for _, n := range old.nodes {
				awaitRoster(t, n, 1, 2, 3)
			}
			old.done.Store(true)
			survivor := old.nodes[2]
			old.raft.with(func() { old.raft.leader = survivor.id() })
			m := &etcdMove{t: t, raft: old.raft.another(), snapshot: 7, nodes: []*testNode{survivor}}
			restore := func(n *testNode) *testNode {
				n.stop(t)
				old.raft.cut(n.id())
				return m.start(n.cfg.EtcdMember, 3, 1, 2, 3)
			}
			first := restore(old.nodes[0])
			awaitRefusal(t, first, "restore the same snapshot")
			awaitRoster(t, restore(old.nodes[1]), 1, 2, 3)
			awaitRoster(t, first, 1, 2, 3)
			m.done.Store(true)
			late := restore(survivor)
			awaitRoster(t, late, 1, 2, 3)
			if id := first.ClusterID(); id == survivor.ClusterID() || id != late.ClusterID() || !first.FormedWithUndo() {
				t.Errorf("the clusters are %s and %s, after %s", id, late.ClusterID(), survivor.ClusterID())
			}
		})
	}
}

func TestMemberRestoredAloneIgnoresReservations(t *testing.T) {
	t.Parallel()
	n := (&etcdMove{t: t, raft: newFakeRaft(), snapshot: 7}).start(1, 1, 1)
	for range 2 { // before and after the formation
		in := reservation{ClusterID: newClusterID(""), ClusterName: "test", ServerID: "old", Name: "n1"}
		if _, err := n.onReserve(t.Context(), in); err != nil || detailHas(n, false, "has the address of") {
			t.Fatalf("after a reservation: %v, %v", n.Ready(), err)
		}
		awaitMember(t, n)
	}
}

func TestOriginsThatStayApart(t *testing.T) {
	restored := origin{cluster: 1, member: 1, snapshot: 7}
	for name, tt := range map[string]struct {
		other origin
		apart bool
	}{
		"the same restore": {origin{cluster: 1, member: 2, snapshot: 7}, false},
		"unknown files":    {origin{}, false},
		"another token":    {origin{cluster: 2, member: 2, snapshot: 7}, true},
		"another snapshot": {origin{cluster: 1, member: 2, snapshot: 8}, true},
		"not restored":     {origin{cluster: 1, member: 2, applied: 99}, true},
	} {
		for _, got := range []bool{
			restored.excludes(meta{Origin: tt.other.encode()}),
			tt.other.excludes(meta{Origin: restored.encode()}),
			tt.other.excludes(meta{ClusterID: restoreMark + restored.restore()}),
		} {
			if got != tt.apart {
				t.Errorf("%s: apart is %t", name, got)
			}
		}
	}
}

func TestOriginTravelsIfItFits(t *testing.T) {
	files := origin{cluster: 1 << 63, member: 2, snapshot: 3, applied: 4, voters: []uint64{2, 1 << 62}}
	for name, want := range map[string]origin{"n": files, strings.Repeat("n", 500): {}} {
		b, err := meta{Name: name, Origin: files.encode()}.encode()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := decodeMeta(b); err != nil || !reflect.DeepEqual(got.origin(), want) {
			t.Errorf("got %+v, %v, want %+v", got.origin(), err, want)
		}
	}
}
