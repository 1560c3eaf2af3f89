package takeover

import (
	"strings"
	"testing"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/kv"
)

// report is that of a voter of three, each of whose entries makes a revision.
type report cluster.EtcdData

func reportAt(member, term, last uint64) report {
	r := report{
		Member: member, Voters: []uint64{1, 2, 3}, Applied: last, AppliedTerm: term, Last: last, LastTerm: term,
		Revision: kv.Revision(last), StoredRevision: 5, Checksums: map[kv.Revision]uint64{},
	}
	for rev := range r.Revision {
		r.Checksums[rev+1] = 0
	}
	return r
}

func (r report) differentFrom(rev kv.Revision) report {
	for r.Checksum = r.Member; rev <= r.Revision; rev++ {
		r.Checksums[rev] = r.Member
	}
	return r
}

func (r report) withLogUpTo(last uint64) report {
	r.Last = last
	return r
}

// expectChoice checks the chosen member's id, or a part of the refusal.
func expectChoice(t *testing.T, name, want string, reports ...report) {
	t.Helper()
	var present []cluster.EtcdData
	for _, r := range reports {
		present = append(present, cluster.EtcdData(r))
	}
	chosen, err := choose(present)
	got := "chose " + listIDs([]uint64{chosen.Member})
	if err != nil {
		got = err.Error()
	}
	if !strings.Contains(got, want) {
		t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func TestChooseLosesNoAcknowledgedWrite(t *testing.T) {
	at := func(member, last uint64) report { return reportAt(member, 5, last) }
	stuck := func(member uint64) report { return at(member, 10).withLogUpTo(11) }
	expectChoice(t, "equal members", "chose 1", at(3, 10), at(1, 10), at(2, 10))
	expectChoice(t, "one after the other", "chose 3", at(1, 8), at(2, 9), at(3, 10))
	expectChoice(t, "a majority", "chose 3", at(2, 9), at(3, 10))
	expectChoice(t, "a minority", "members 1, 3 may", at(2, 10))
	expectChoice(t, "a learner has the newest data", "chose 4", at(1, 9), at(2, 9), at(4, 10))
	expectChoice(t, "a learner has no vote", "members 2, 3 may", at(1, 10), at(4, 10))
	expectChoice(t, "writes of a deposed leader", "chose 2", reportAt(1, 4, 40).differentFrom(8), at(2, 10))
	expectChoice(t, "an entry in one log is not applied", "chose 1", at(1, 10), at(2, 10), stuck(3))
	expectChoice(t, "an entry in two logs is not applied", "run etcd", at(1, 10), stuck(2), stuck(3))
	expectChoice(t, "an entry that the absent may have", "run etcd", at(1, 10), stuck(2))
	expectChoice(t, "one member has applied the entry", "chose 3", stuck(1), stuck(2), at(3, 11))
}

func TestChooseSpreadsNoCorruptData(t *testing.T) {
	at := func(member, last uint64) report { return reportAt(member, 5, last) }
	bad := func(member, last uint64) report { return at(member, last).differentFrom(7) }
	alarmed, otherUsers := at(1, 10), at(1, 10)
	forgetful := at(1, 11)
	alarmed.Corrupt = []uint64{3}
	forgetful.Revision = 9
	otherUsers.Checksum++
	expectChoice(t, "the first differs", "chose 2", bad(1, 10), at(2, 10), at(3, 10))
	expectChoice(t, "the newest differs", "chose 3", bad(1, 12), at(2, 9), at(3, 10))
	expectChoice(t, "the newest lacks a write", "chose 2", forgetful, at(2, 10), at(3, 10))
	expectChoice(t, "only the users differ", "chose 2", otherUsers, at(2, 10), at(3, 10))
	expectChoice(t, "one against one", "no majority decides", bad(1, 10), at(2, 10))
	expectChoice(t, "the third is too old to tell", "no majority decides", bad(1, 10), at(2, 10), at(3, 6))
	expectChoice(t, "all differ", "no majority decides", bad(1, 10), bad(2, 10), at(3, 10))
	expectChoice(t, "an alarm", "CORRUPT for member 3", alarmed, at(2, 10), at(3, 10))
}
