package clock

import (
	"testing"
	"time"
)

func TestClusterTimeUsesTheOffsetOfItsMoment(t *testing.T) {
	restarted := Corrections{{From: 20_000, Offset: 500, Stopped: 10_000}}
	for _, ms := range []int64{9_000, 15_000, 20_600, 90_000} {
		at := time.UnixMilli(ms)
		if back := restarted.TimeOfDay(restarted.ClusterTime(at)); !back.Equal(at) {
			t.Errorf("millisecond %d comes back as %d", ms, back.UnixMilli())
		}
	}
	if got := restarted.ClusterTime(time.Time{}); !got.IsZero() {
		t.Errorf("no time has become %v", got)
	}
}
