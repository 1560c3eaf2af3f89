package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

func pass(d time.Duration) { <-time.After(d) }

func TestObserve(t *testing.T) {
	for _, c := range []struct {
		name         string
		after, delay time.Duration // since the stamp 5000, and since the request
		stamp, want  uint64
	}{
		{"no stamp", 0, 0, 0, 5000},
		{"a later stamp", time.Second, 0, 7000, 7000},
		{"a delayed response", 0, time.Second, 4500, 5000},
		{"a delayed response after 100 s", 100 * time.Second, time.Second, 104_500, 104_900},
		{"this clock runs faster", 100 * time.Second, time.Second, 104_950, 104_950},
		// If a follower kept the old time and led next, the keys written since would expire early.
		{"the leader is behind its predecessor", 0, 0, 4500, 4500},
		{"the same with a slow response", 0, 100 * time.Millisecond, 4500, 4500},
	} {
		synctest.Test(t, func(t *testing.T) {
			var clock Clock
			clock.Observe(5000, time.Now())
			pass(c.after)
			clock.Observe(c.stamp, time.Now().Add(-c.delay))
			if now, ok := clock.Now(); !ok || now != c.want {
				t.Errorf("%s: it is %d (%v), want %d", c.name, now, ok, c.want)
			}
		})
	}
}

func TestOnlyALeaderStamps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		c.Observe(0, time.Now())
		if now, ok := c.Now(); ok {
			t.Errorf("without a leader it is %d", now)
		}
		c.Observe(5000, time.Now())
		c.Lead(4000)
		pass(time.Second)
		if s := c.Stamp(); s != 6000 {
			t.Errorf("the leader stamps %d", s)
		}
		c.Lead(9000)
		c.Follow()
		if now, ok := c.Now(); c.Stamp() != 0 || !ok || now != 9000 {
			t.Errorf("after its leadership it is %d (%v), and the node stamps %d", now, ok, c.Stamp())
		}
	})
}
