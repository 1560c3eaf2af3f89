//go:build linux

package soak

import (
	"context"
	"sync"
	"time"

	"github.com/settkv/sett/internal/sleep"
)

const (
	// tick is the interval at which a clock is read at least.
	tick = 50 * time.Millisecond
	// minStall is the shortest gap between two readings that counts as a stall.
	minStall = 3 * tick
)

// clock measures the time in which the machine ran. A gap between its readings means that the machine stalled, and the
// nodes with it. It is safe for concurrent use.
type clock struct {
	mu           sync.Mutex
	last         time.Time
	ran, stalled time.Duration
}

// run reads the clock regularly until ctx ends.
func (c *clock) run(ctx context.Context) {
	for sleep.For(ctx, tick) {
		c.read()
	}
}

// read returns for how long the machine has run and for how long it has stalled.
func (c *clock) read() (ran, stalled time.Duration) { return c.readAt(time.Now()) }

func (c *clock) readAt(now time.Time) (ran, stalled time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch gap := now.Sub(c.last); {
	case c.last.IsZero():
	case gap < minStall:
		c.ran += gap
	default:
		c.ran += tick
		c.stalled += gap - tick
	}
	c.last = now
	return c.ran, c.stalled
}

// within returns a context that ends when the machine has run for d.
func (c *clock) within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	start, _ := c.read()
	go func() {
		defer cancel()
		for left := d; left > 0 && sleep.For(ctx, left); {
			now, _ := c.read()
			left = d - (now - start)
		}
	}()
	return ctx, cancel
}
