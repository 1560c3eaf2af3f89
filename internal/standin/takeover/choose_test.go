package takeover

import (
	"strings"
	"testing"

	"github.com/settkv/sett/cluster"
)

func TestChooseLosesNoAcknowledgedWrite(t *testing.T) {
	// at returns a voter of three whose log ends in a write.
	at := func(member, applied, last uint64) cluster.EtcdData {
		return cluster.EtcdData{Member: member, Voters: []uint64{1, 2, 3}, Applied: applied, AppliedTerm: 5, Last: last, LastTerm: 5, LastWrite: last}
	}
	elected, deposed := at(2, 10, 12), at(3, 8, 40)
	elected.LastWrite, deposed.AppliedTerm, deposed.LastTerm = 10, 4, 4
	for name, c := range map[string]struct {
		present []cluster.EtcdData
		want    uint64
		refusal string
	}{
		"equal members":                    {present: []cluster.EtcdData{at(3, 10, 10), at(1, 10, 10), at(2, 10, 10)}, want: 1},
		"one after the other":              {present: []cluster.EtcdData{at(1, 7, 8), at(2, 9, 10), at(3, 10, 10)}, want: 3},
		"a write in one log of three":      {present: []cluster.EtcdData{at(1, 10, 10), at(2, 10, 10), at(3, 10, 11)}, want: 1},
		"a write in two logs of three":     {present: []cluster.EtcdData{at(1, 10, 10), at(2, 10, 11), at(3, 10, 11)}, refusal: "as after a crash"},
		"a majority":                       {present: []cluster.EtcdData{at(2, 10, 10), at(3, 9, 10)}, want: 2},
		"a write that the absent may have": {present: []cluster.EtcdData{at(1, 10, 10), at(2, 10, 11)}, refusal: "members 3 may"},
		"a minority":                       {present: []cluster.EtcdData{at(2, 10, 10)}, refusal: "members 1, 3 may"},
		"only elections after the data":    {present: []cluster.EtcdData{at(1, 10, 10), elected}, want: 1},
		"writes of a deposed leader":       {present: []cluster.EtcdData{at(1, 10, 10), deposed}, want: 1},
		"a learner has the newest data":    {present: []cluster.EtcdData{at(1, 9, 10), at(2, 9, 10), at(4, 10, 10)}, want: 4},
	} {
		got, err := choose(c.present)
		if got != c.want || (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: got member %d, %v; want %d, %q", name, got, err, c.want, c.refusal)
		}
	}
}
