package standby

import (
	"testing"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
)

func TestSpanOfLagOutlastsARestartAndASlowCatchUp(t *testing.T) {
	t.Parallel()
	var v view
	v.begin(role.Record{Phase: kv.StandbyFollowing}, time.Hour)
	first := v.lastBehind(5).First
	if time.Since(first) < time.Hour {
		t.Fatalf("the lag begins at %v, and not with the newest revision", first)
	}
	v.sawHead(time.Now().Add(-time.Minute), 7, 5)
	if s := v.lastBehind(7); !s.First.Equal(first) || !s.Last.IsZero() {
		t.Errorf("a minute behind: %v", s)
	}
	v.sawHead(time.Now().Add(time.Hour), 9, 7) // no pause of the test makes it old
	if s := v.lastBehind(9); !s.First.Equal(first) || s.Last.IsZero() {
		t.Errorf("after the catch-up: %v", s)
	}
}
