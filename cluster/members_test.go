package cluster

import (
	"slices"
	"testing"
)

func TestRoomForGrowth(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	nodes := form(t, r, 3)
	l := leaderOf(t, nodes)
	room := func() bool {
		var all []ServerStatus
		eventually(t, "all nodes respond in time", func() bool {
			all = l.Statuses(t.Context())
			return !slices.ContainsFunc(all, func(s ServerStatus) bool { return !s.Answered })
		})
		return RoomForGrowth(all)
	}
	if !room() {
		t.Fatal("no free space while all three have some")
	}
	nodes[0].full.Store(true)
	if !room() {
		t.Error("no free space while two of three have some")
	}
	nodes[1].full.Store(true)
	if room() {
		t.Error("free space while two of three have none")
	}
	nodes[0].full.Store(false)
	nodes[1].full.Store(false)
	var others []string
	for _, n := range nodes {
		if n != l {
			others = append(others, n.cfg.Name)
		}
	}
	r.net.Isolate(l.cfg.Name, others...)
	if s := l.Statuses(t.Context()); !RoomForGrowth(s) || slices.ContainsFunc(s, func(s ServerStatus) bool { return s.Answered != (s.Name == l.cfg.Name) }) {
		t.Errorf("two that don't respond, and are in touch over Raft, count as full: %+v", s)
	}
	r.net.Heal()
}
