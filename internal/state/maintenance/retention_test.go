package maintenance

import (
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestStandbyHasNoEndlessRetention(t *testing.T) {
	for phase, want := range map[kv.StandbyPhase]time.Duration{
		kv.StandbyNone: kv.HistoryRetentionBound, kv.StandbyFenced: kv.HistoryRetentionBound, kv.StandbyFollowing: time.Hour,
	} {
		got := retentionIn(phase, kv.HistoryRetentionBound)
		if got != want || retentionIn(phase, time.Minute) != time.Minute {
			t.Errorf("phase %q keeps history for %v, want %v", phase, got, want)
		}
	}
}
