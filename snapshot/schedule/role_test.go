package schedule

import (
	"testing"
	"time"
)

func TestOnlyAStandbySavesFilesWithoutChanges(t *testing.T) {
	for name, c := range map[string]struct {
		saved, now role
		age        time.Duration
		want       bool
	}{
		"an idle writer":            {takesWrites, takesWrites, time.Hour, false},
		"a standby that just saved": {follows, follows, time.Second, false},
		"an idle standby":           {follows, follows, time.Hour, true},
		"a cut line":                {follows, isBehind, time.Second, true},
		"a line that stays cut":     {isBehind, isBehind, time.Hour, false},
		"a repaired line":           {isBehind, follows, time.Second, true},
		"a switch":                  {follows, takesWrites, time.Second, true},
	} {
		if got := c.now.needsFile(c.saved, c.age); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
