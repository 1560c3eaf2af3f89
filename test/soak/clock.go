//go:build linux

package soak

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/settkv/sett/internal/wait"
)

const (
	// tick is the interval at which a clock is read at least.
	tick = 50 * time.Millisecond
	// minStall is the shortest gap between two readings that counts as a stall.
	minStall = 3 * tick
)

// clock measures the time that the nodes had for their work. It is safe for concurrent use.
type clock struct {
	mu      sync.Mutex
	last    time.Time
	reading reading
}

// reading divides the time since the start of a clock.
type reading struct {
	ran time.Duration
	// stalled is the gaps between two readings, in which the machine or its disk stood still.
	stalled time.Duration
	// crowded is the share of the time that other programs took on an overloaded machine.
	crowded time.Duration
}

// run reads the clock regularly until ctx ends. It also writes to a file, so that a stall of that file's disk causes a gap.
func (c *clock) run(ctx context.Context, file *os.File) {
	for wait.For(ctx, tick) {
		_, _ = file.WriteAt([]byte{0}, 0) // only the delay matters
		c.read()
	}
}

func (c *clock) read() reading { return c.readAt(time.Now(), overload()) }

// readAt adds the time since the last reading. An overload above 1 slows the clock by that factor.
func (c *clock) readAt(now time.Time, overload float64) reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last.IsZero() {
		c.last = now
	}
	gap := max(0, now.Sub(c.last))
	c.last = c.last.Add(gap)
	if gap >= minStall {
		c.reading.stalled += gap - tick
		gap = tick
	}
	ran := time.Duration(float64(gap) / max(1, overload))
	c.reading.ran += ran
	c.reading.crowded += gap - ran
	return c.reading
}

// overload returns the number of runnable threads, divided by the number that three voters have if each uses every
// CPU. So busy nodes can't slow the clock themselves.
func overload() float64 {
	text, _ := os.ReadFile("/proc/loadavg") // without it, the machine counts as idle
	var average, runnable float64
	_, _ = fmt.Sscanf(string(text), "%f %f %f %f/", &average, &average, &average, &runnable) // as above
	return runnable / float64(minVoters*runtime.NumCPU())
}

// within returns a context that ends when the machine has run for d.
func (c *clock) within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	start := c.read().ran
	go func() {
		defer cancel()
		for left := d; left > 0 && wait.For(ctx, left); {
			left = d - (c.read().ran - start)
		}
	}()
	return ctx, cancel
}
