package clock

import (
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/kv/input"
)

const minute = 60_000

func at(minutes int64) time.Time { return time.UnixMilli(minutes * minute) }

// The history lasts from minute 1000 to minute 1200 of cluster time.
func TestReadings(t *testing.T) {
	ahead := Corrections{{From: 1100 * minute, Offset: -120 * minute}}
	behind := Corrections{{From: 1100 * minute, Offset: 120 * minute}}
	briefly := behind.With(Correction{From: 1110 * minute})
	wrongStart := Corrections{{From: 1130 * minute, Stopped: 1010 * minute}, {From: 1135 * minute, Offset: -120 * minute}}
	outage := ahead.With(Correction{From: 1150*minute + 1, Offset: -60 * minute, Stopped: 1150 * minute})
	for name, c := range map[string]struct {
		list Corrections
		t    time.Time
		want []int64
	}{
		"no correction":               {nil, at(1050), []int64{1050}},
		"shown twice":                 {ahead, at(1050), []int64{1050, 1170}},
		"counted back":                {ahead, input.Counted(at(1050)), []int64{1170}},
		"first before the history":    {ahead, at(990), []int64{1110}},
		"second in the future":        {ahead, at(1090), []int64{1090}},
		"true time of a wrong clock":  {ahead, at(900), []int64{1020}},
		"skipped":                     {behind, at(1170), []int64{1050, 1099}},
		"skipped and taken back":      {briefly, at(1105), []int64{1105}},
		"skipped by a wrong start":    {wrongStart, at(1020), []int64{1140}},
		"counted over a wrong start":  {wrongStart, input.Counted(at(1005)), []int64{1005}},
		"counted back over an outage": {outage, input.Counted(at(1020)), []int64{1140}},
	} {
		var got []int64
		for _, r := range c.list.Readings(c.t, at(1000), at(1200)) {
			got = append(got, r.UnixMilli()/minute)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestFullListKeepsBigCorrections(t *testing.T) {
	big := Correction{From: minute, Offset: 120 * minute}
	list := Corrections{big}
	for i := range int64(1000) {
		list = list.With(Correction{From: (2 + i) * minute, Offset: big.Offset + 10*i})
	}
	if len(list) != MaxCorrections || list[0] != big || list.Newest().From != 1001*minute {
		t.Errorf("%d corrections: %v", len(list), list)
	}
}
