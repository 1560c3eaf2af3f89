package maintenance

import (
	"testing"
	"time"
)

func TestScrubFollowsAMerge(t *testing.T) {
	began := time.Now()
	pass := scrubPass{began: began, ended: began.Add(time.Second), merges: 3}
	for _, c := range []struct {
		after  time.Duration
		merges uint64
		want   bool
	}{
		{time.Minute, 3, false},
		{time.Hour, 3, true},
		{time.Minute, 4, true},
		{2 * time.Second, 4, false},
	} {
		if got := pass.due(began.Add(c.after), time.Hour, c.merges); got != c.want {
			t.Errorf("after %v and %d merges: due is %v", c.after, c.merges, got)
		}
	}
}
