//go:build linux

package soak

import (
	"testing"
	"time"
)

func TestClockLeavesOutStallsAndOverload(t *testing.T) {
	var c clock
	now := time.Now()
	for _, gap := range []time.Duration{0, tick, 2 * tick, time.Minute} {
		now = now.Add(gap)
		c.readAt(now, 0.5)
	}
	want := reading{ran: 5 * tick, stalled: time.Minute - tick, crowded: tick}
	if got := c.readAt(now.Add(2*tick), 2); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
