package main

import (
	"sync/atomic"
	"time"
)

// cost is what a number of operations have cost a node.
type cost struct {
	count     int
	took, cpu time.Duration
	memoryKiB []int // samples, without the file cache
}

func (c *cost) add(more cost) {
	*c = cost{c.count + more.count, c.took + more.took, c.cpu + more.cpu, append(c.memoryKiB, more.memoryKiB...)}
}

// memoryMiB returns a quantile of the samples.
func (c *cost) memoryMiB(q float64) int { return quantile(c.memoryKiB, q) >> 10 }

// observe measures a process until stop is called with the number of its operations. If pid changes meanwhile, only the
// CPU time of the new process counts.
func observe(pid *atomic.Int64) (stop func(count int) cost) {
	current := func() int { return int(pid.Load()) }
	samples := sampleMemory(200*time.Millisecond, func() int { return memoryOf(current(), "RssAnon:") })
	first, began := current(), time.Now()
	before := cpuTime([]int{first})
	return func(count int) cost {
		c := cost{count, time.Since(began), cpuTime([]int{current()}), samples()}
		if current() == first {
			c.cpu -= before
		}
		return c
	}
}
