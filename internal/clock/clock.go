package clock

import (
	"sync/atomic"
	"time"
)

// Clock is safe for concurrent use. The zero value does not know the time.
type Clock struct {
	leader atomic.Pointer[anchor] // nil unless this node leads
	known  atomic.Pointer[anchor] // from a leader, or from this node's own leadership
}

// anchor is the cluster time at a monotonic instant.
type anchor struct {
	ms uint64
	at time.Time
}

func (a *anchor) now() uint64 {
	if a == nil {
		return 0
	}
	return a.ms + uint64(time.Since(a.at)/time.Millisecond)
}

// Lead starts the leader's clock at the time that this node knows, or at floor if that is later.
func (c *Clock) Lead(floor uint64) {
	a := &anchor{max(floor, c.known.Load().now()), time.Now()}
	c.known.Store(a)
	c.leader.Store(a)
}

// Follow stops the leader's clock.
func (c *Clock) Follow() { c.leader.Store(nil) }

// Stamp returns the cluster time if this node leads, else 0.
func (c *Clock) Stamp() uint64 { return c.leader.Load().now() }

// Now returns the cluster time. ok is false until this node has observed a leader or has led.
func (c *Clock) Now() (ms uint64, ok bool) {
	a := c.known.Load()
	return a.now(), a != nil
}

// Observe sets the clock to a stamp that the leader took after asked. It ignores the stamp 0.
//
// A stamp can be earlier than this clock for three reasons. It may have been delayed, or this node's monotonic clock
// may run faster than the leader's: Observe then sets the clock back by at most a millisecond for each second since it
// was last set. Or a new leader's clock may be behind that of an earlier leader. If no delay since asked can explain
// the difference, Observe takes the stamp as it is. Otherwise this node would expire keys early once it leads.
func (c *Clock) Observe(stamp uint64, asked time.Time) {
	if stamp == 0 {
		return
	}
	a := c.known.Load()
	if now := a.now(); stamp <= now {
		seconds := uint64(time.Since(a.at) / time.Second)
		latest := stamp + uint64(time.Since(asked)/time.Millisecond) + 1 // the leader's clock can't be ahead of it
		if seconds == 0 && now <= latest {
			return
		}
		if now <= latest {
			stamp = max(stamp, now-seconds)
		}
	}
	c.known.CompareAndSwap(a, &anchor{stamp, time.Now()})
}
