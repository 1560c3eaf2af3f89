//go:build linux

package takeover

import (
	"context"
	"errors"
	"testing"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func TestRestoredMembersServeBesideASurvivor(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 3)
	for i := range 3 {
		s.write(i, member{applied: 10})
	}
	s.start(0, 1, 2)
	for i := range 3 {
		s.expect(i, 10)
	}
	restore := func(i int) {
		s.running[i].Kill()
		s.dirs[i] = t.TempDir()
		s.write(i, member{applied: 5, restored: true})
		s.start(i)
	}
	restore(0)
	s.expectUnready(0, "restore the same snapshot")
	restore(1)
	s.expect(0, 5)
	restore(2)
	s.expect(2, 5)
	check.Must(t, s.running[2].Stop())
}

func TestLateMemberWithFurtherUsersStaysOut(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 3)
	s.write(0, member{applied: 10})
	s.write(1, member{applied: 10})
	s.start(0, 1)
	s.expect(0, 10)
	member{id: s.members[2].ID, members: s.members, applied: 14, keyless: 4, withPassword: true}.write(t, s.dirs[2])
	s.start(2)
	s.expectRefusal(2, "may lack writes")
	expectFence(t, s.dirs[2], "")
}

func TestLateMemberWithUncommittedEntriesJoins(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 3)
	s.write(0, member{applied: 8, last: 10})
	s.write(1, member{applied: 8})
	s.write(2, member{applied: 10, last: 14})
	s.start(0, 1)
	s.expect(0, 10)
	s.start(2)
	s.expect(2, 10)
}

func TestForgottenForceNewClusterLeavesOnlyALostCluster(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 2)
	s.write(0, member{applied: 10})
	force := func() {
		s.flags = []string{"--force-new-cluster"}
		s.start(0)
		s.expect(0, 10)
	}
	expectMembers := func(want int) {
		t.Helper()
		if list, err := s.client(0, "").MemberList(s.context()); err != nil || len(list.Members) != want {
			t.Fatalf("the members are %v, want %d: %v", list, want, err)
		}
	}
	force()
	added, err := s.client(0, "").MemberAdd(s.context(), s.members[1].PeerURLs)
	check.Must(t, err)
	s.members[1].ID = added.Member.ID
	s.listAll("existing")
	s.start(1)
	s.expect(1, 10)
	check.Must(t, blackbox.Await(s.context(), "the vote of m1", func(ctx context.Context) error {
		got, err := blackbox.Send(ctx, "GET", s.clients[1]+"/v1/cluster", "")
		if err == nil && got.Has(`"voter":false`) {
			err = errors.New(got.String())
		}
		return err
	}))

	check.Must(t, s.running[0].Stop())
	force()
	expectMembers(2)

	check.Must(t, s.running[1].Stop(), s.running[0].Stop())
	force()
	expectMembers(1)
}
