//go:build linux

package soak

import (
	"testing"
	"time"
)

func TestClockLeavesOutStalls(t *testing.T) {
	var c clock
	now := time.Now()
	for _, gap := range []time.Duration{0, tick, 2 * tick, time.Minute} {
		now = now.Add(gap)
		c.readAt(now)
	}
	if ran, stalled := c.readAt(now); ran != 4*tick || stalled != time.Minute-tick {
		t.Errorf("ran %v and stalled %v, want %v and %v", ran, stalled, 4*tick, time.Minute-tick)
	}
}
