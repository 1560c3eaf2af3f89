package replica

import (
	"errors"
	"strings"
	"testing"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
)

func needOf(bytes int64) need { return need{Cost: fsm.Cost{DiskBytes: bytes}} }

// TestDeletesReserveSpace: deletes reserve space on the leader's disk and on those of the other voters.
func TestDeletesReserveSpace(t *testing.T) {
	own := int64(1000)
	r := diskBudget{own: func() int64 { return own }}
	claim := func(bytes int64, want bool) func(error) {
		t.Helper()
		release, ok := r.claim(needOf(bytes))
		if ok != want {
			t.Fatalf("a claim of %d with %d left: %v", bytes, r.left(), ok)
		}
		return release
	}
	first := claim(600, true)
	claim(401, false)
	claim(400, true)(nil)
	claim(400, true)(errors.New("not applied"))

	voter := func(room int64) cluster.ServerStatus {
		return cluster.ServerStatus{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: kv.RoleFollower, Room: room}}
	}
	silent, nonvoter, leader := voter(0), voter(0), voter(0)
	silent.Answered, nonvoter.Voter, leader.Role = false, false, kv.RoleLeader
	r.survey(func() []cluster.ServerStatus {
		first(nil) // released after the query began, so the responses may not include it
		return []cluster.ServerStatus{silent, voter(900), nonvoter, voter(700), leader}
	})
	claim(101, false)
	claim(100, true)(nil)
	claim(1, false) // the space is free only after the next query
	r.survey(func() []cluster.ServerStatus { return []cluster.ServerStatus{voter(700)} })
	claim(700, true)(kv.Unknown(nil, "it may be applied yet"))
	r.survey(func() []cluster.ServerStatus { return nil })
	claim(301, false)
	full := voter(-1)
	r.survey(func() []cluster.ServerStatus { return []cluster.ServerStatus{full, voter(700), voter(900)} })
	claim(0, true)(nil) // a quorum has space, so writes are accepted as well
	full.DiskFull = true
	r.survey(func() []cluster.ServerStatus { return []cluster.ServerStatus{full, full, leader} })
	claim(0, false)
	if !r.quorumFull.Load() {
		t.Error("growth is accepted after two of three voters have reported a full disk")
	}
	r.survey(func() []cluster.ServerStatus { return nil })
	if r.quorumFull.Load() {
		t.Error("growth is rejected by a leader that knows of no full disk")
	}
	own = -1
	claim(0, false)
}

func TestDeletesWithoutSpaceSayWhatToDo(t *testing.T) {
	for bytes, want := range map[int64]struct {
		code   kv.Code
		advice string
	}{100: {kv.CodeOverloaded, "free space"}, 100 << 20: {kv.CodeDiskFull, "in pages"}} {
		if e := kv.AsError(errNoSpace(fsm.Cost{DiskBytes: bytes})); e.Code != want.code || e.Outcome != kv.OutcomeNotApplied || !strings.Contains(e.Msg, want.advice) {
			t.Errorf("%d bytes: %+v", bytes, e)
		}
	}
}

// TestVotersBehindHaveLessSpace: a voter reports its free space before it has applied all writes of the leader.
// The space for those writes stays reserved.
func TestVotersBehindHaveLessSpace(t *testing.T) {
	r := diskBudget{own: func() int64 { return 1 << 30 }}
	ask := func(leader, follower uint64, room int64) {
		r.survey(func() []cluster.ServerStatus {
			return []cluster.ServerStatus{
				{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: kv.RoleLeader, AppliedIndex: leader}},
				{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: kv.RoleFollower, AppliedIndex: follower, Room: room}},
			}
		})
	}
	ask(10, 10, 1000)
	release, ok := r.claim(needOf(600))
	if !ok {
		t.Fatal("no space for 600 of 1000 bytes")
	}
	release(nil)
	ask(11, 10, 1000)
	if left := r.left(); left != 400 {
		t.Errorf("%d bytes are left for a voter with 1000 free bytes that must still write 600", left)
	}
	ask(20, 11, 400) // the follower is always a little behind
	if left := r.left(); left != 400 {
		t.Errorf("%d bytes are left after the voter has written them", left)
	}
}

// TestPlentyOfSpaceIsNotReserved: keys expire for as long as the disks have space, although a voter responds but
// applies nothing.
func TestPlentyOfSpaceIsNotReserved(t *testing.T) {
	const expireBytes = 1 << 20
	r := diskBudget{own: func() int64 { return 4 * plentyBytes }}
	for range 2 {
		r.survey(func() []cluster.ServerStatus {
			return []cluster.ServerStatus{
				{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: kv.RoleLeader, AppliedIndex: 20}},
				{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: kv.RoleFollower, AppliedIndex: 10, Room: 2 * plentyBytes}},
			}
		})
		for i := range 2 * plentyBytes / expireBytes {
			release, ok := r.claim(needOf(expireBytes))
			if !ok {
				t.Fatalf("batch %d finds no space, with %d bytes left", i, r.left())
			}
			release(nil)
		}
	}
}

// TestFullMinorityLimitsNoWrite: the last free bytes of a voter that the quorum does not need don't bound the size of writes.
func TestFullMinorityLimitsNoWrite(t *testing.T) {
	const free = 1 << 29
	r := diskBudget{own: func() int64 { return free }}
	r.survey(func() []cluster.ServerStatus {
		return []cluster.ServerStatus{
			{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: kv.RoleLeader, Room: free}},
			{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: kv.RoleFollower, Room: free}},
			{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: kv.RoleFollower, Room: 1, DiskFull: true}},
		}
	})
	if left := r.left(); left != free {
		t.Errorf("writes may take %d bytes, want %d", left, free)
	}
}
