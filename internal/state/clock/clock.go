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
// A stamp that is earlier than expected was delayed, or this node's monotonic clock runs faster than the leader's. So Observe
// sets the clock back by a millisecond for each second at most, unless the leader's clock must be further behind. It can be
// behind that of an earlier leader, and then the stamp counts as it is. If this node led by any later time, it would expire keys early.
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
