package takeover

import (
	"cmp"
	"slices"
	"testing"

	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/test/check"
)

// The logs are in Raft's order, and each has other data. They must keep that order, and share no entry.
func TestLogsKeepTheirRankAndNeverMatchWithOtherData(t *testing.T) {
	logs := []logEnd{
		{index: 10, term: 2},
		{index: 11, term: 2, idle: []uint64{2}},
		{index: 13, term: 2},
		{index: padding - 1, term: 2},
		{index: padding + 9, term: 2},
		{index: padding + 10, term: 2},
		{index: 9, term: 2, idle: []uint64{3}},
		{index: 11, term: 3},
	}
	type entry struct{ term, index uint64 }
	owners := map[entry]int{}
	var previous entry
	for i, p := range logs {
		var m etcdfile.Member
		check.Must(t, p.place(&m))
		terms := append([]uint64{m.Term}, m.Tail...)
		var last entry
		for j, term := range terms {
			last = entry{term, m.Index + uint64(j)}
			if other, taken := owners[last]; taken {
				t.Fatalf("the logs %d and %d share the entry %+v", other, i, last)
			}
			owners[last] = i
		}
		if cmp.Or(cmp.Compare(last.term, previous.term), cmp.Compare(last.index, previous.index)) <= 0 {
			t.Errorf("log %d ends at %+v, and the older one at %+v", i, last, previous)
		}
		if !slices.IsSorted(terms) || m.CurrentTerm <= last.term {
			t.Errorf("the terms of log %d fall", i)
		}
		previous = last
	}
}
