package cluster

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestServiceEndsWithAGapOnEitherClock(t *testing.T) {
	t.Parallel()
	last := time.Unix(1e9, 0)
	s := service{since: last.Add(-time.Hour), last: last, lastWall: last}
	for name, c := range map[string]struct{ monotonic, wall, want time.Duration }{
		"an election":         {time.Second, time.Second, time.Hour + time.Second},
		"a paused process":    {time.Minute, 0, 0},
		"a suspended machine": {0, time.Minute, 0},
	} {
		if got := s.length(last.Add(c.monotonic), last.Add(c.wall), 3*time.Second); got != c.want {
			t.Errorf("after %s, the service has lasted %v, want %v", name, got, c.want)
		}
	}
}

// The twin may restart at any time, so its first response must decide.
func TestOnlyAClearRankBindsAtOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		twin          rank
		yields, lasts bool
	}{
		"no leader":           {rank{}, false, false},
		"a shorter service":   {rank{time.Minute, time.Now().Add(time.Hour)}, false, false},
		"a suspended machine": {rank{9 * time.Hour, time.Now().Add(-time.Hour)}, false, false},
		"a close rank":        {rank{time.Hour + 10*time.Minute, time.Now()}, true, false},
		"a clear rank":        {rank{9 * time.Hour, time.Now()}, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := form(t, newFakeRaft(), 3)[0]
			n.stop(t)
			n = restart(t, n, n.dir, func(c *Config) { c.Timing.Reconcile = 5 * time.Minute })
			k := &n.clones
			k.mu.Lock()
			k.used = true
			k.service = service{since: time.Now().Add(-time.Hour), last: time.Now(), lastWall: n.wallTime()}
			yields := n.yieldIfOutrankedLocked(&identity{Rank: c.twin})
			n.yieldLocked(nil) // the twin has stopped
			lasts := k.refusesLocked()
			k.mu.Unlock()
			_, err := os.Stat(filepath.Join(n.state.dir, n.outrankedFile()))
			if yields != c.yields || lasts != c.lasts || (err == nil) != c.lasts {
				t.Errorf("yields: %v, lasts: %v, the file: %v", yields, lasts, err)
			}
		})
	}
}
