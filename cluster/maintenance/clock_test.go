package maintenance

import (
	"testing"
	"time"

	"github.com/settkv/sett/fsm"
)

// TestLeaderThatKnowsTheTimeAsksNobody: a voter that has just died or hangs does not delay the next leader. These jobs
// can't ask any, so they would panic.
func TestLeaderThatKnowsTheTimeAsksNobody(t *testing.T) {
	j := &Jobs{cfg: Config{FSM: &fsm.FSM{Reader: new(fsm.Reader)}}}
	j.cfg.FSM.ObserveLeaderTime(uint64(time.Now().UnixMilli()), time.Now())
	if cmd, err := j.LeaderCommand(t.Context()); err != nil || len(cmd) == 0 {
		t.Errorf("%x, %v", cmd, err)
	}
}

// minutes returns the times that are so many minutes after a fixed one.
func minutes(list ...int) (times []time.Time) {
	for _, m := range list {
		times = append(times, time.Date(2030, 3, 1, 12, m, 0, 0, time.UTC))
	}
	return times
}

func TestOnlyAMajorityMovesTheTimeOfDay(t *testing.T) {
	for want, cases := range map[int][][]int{
		0:   {{0, 0, 60}, {-60, 0, 0}, {-60, 0}, {0, 60}, {-60, 60}},
		60:  {{0, 60, 60}, {60, 90}},
		-60: {{-60, -60, 0}, {-90, -60}},
	} {
		for _, clocks := range cases {
			if got := towardsMajority(minutes(0)[0], minutes(clocks...), 2); !got.Equal(minutes(want)[0]) {
				t.Errorf("the clocks %v give %v, want %d", clocks, got, want)
			}
		}
	}
}

func TestRestartAdvancesTheClockByTheOutageAtMost(t *testing.T) {
	for _, offset := range []time.Duration{0, 2 * time.Hour, -2 * time.Hour} {
		for _, clocks := range [][]int{{5}, {5, 5, 600}, {-600, 5}, {5, 600}} {
			last := minutes(0)[0].Add(-offset)
			cluster, timeOfDay := resume(minutes(clocks...), last, offset)
			if passed := cluster.Sub(last); passed <= 0 || passed >= 5*time.Minute || !timeOfDay.Equal(minutes(5)[0]) {
				t.Errorf("offset %v, clocks %v: the clock advances by %v, and it is %v", offset, clocks, passed, timeOfDay)
			}
		}
	}
}
