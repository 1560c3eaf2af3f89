package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/internal/wait"
)

// measureIdleCPU measures the CPU time of clusters that have keys and no clients.
func (c *comparison) measureIdleCPU(ctx context.Context, p pair) error {
	for _, cl := range p {
		if _, err := bench.Fill(ctx, cl.target(bench.Go), c.load(put, 1)); err != nil {
			return err
		}
	}
	wait.For(ctx, 2*c.duration)
	// The kernel counts in steps of 10 ms, so there is one long round.
	began, before := time.Now(), mapped(p[:], func(cl *cluster) time.Duration { return cpuTime(cl.pids()) })
	if !wait.For(ctx, time.Duration(c.rounds)*c.duration) {
		return ctx.Err()
	}
	share := func(i int) float64 { return (cpuTime(p[i].pids()) - before[i]).Seconds() / time.Since(began).Seconds() }
	percent := unit{func(v float64) string { return fmt.Sprintf("%.1f %%", 100*v) }, true}
	c.table.add("CPU of three idle nodes, of one core", percent, share(0), share(1), 0)
	return nil
}

// restSpan is the time after a load at which the memory of a quiet node is measured.
const restSpan = 12 * time.Second

// measureMemory measures the anonymous memory of nodes with many keys, and with few.
func (c *comparison) measureMemory(ctx context.Context) error {
	for _, keys := range slices.Compact([]int{c.memoryKeys, c.keys}) {
		if err := c.measureMemoryOf(ctx, keys); err != nil {
			return err
		}
	}
	return nil
}

// measureMemoryOf measures the memory under puts and gets, and for -memory-keys also afterwards. Each round has new
// clusters, one at a time: of two that run side by side, the one that is filled first gets lower figures.
func (c *comparison) measureMemoryOf(ctx context.Context, keys int) error {
	o, rests := c.options, keys == c.memoryKeys
	o.together = false
	o.keys, o.duration = keys, max(o.duration, o.memorySpan)
	measure := func(ctx context.Context, cl *cluster) (sample, error) {
		// The warm-up also pushes the big entries of the fill out of the log that etcd keeps in memory.
		if err := o.prepare(ctx, cl); err != nil {
			return sample{}, err
		}
		s, err := o.side(cl, bench.HTTP, workload{op: mixed, clients: manyClients}).run(ctx)
		if err != nil || !rests {
			return s, err
		}
		wait.For(ctx, time.Until(s.ended.Add(restSpan)))
		s.quietBytes = cl.meanAnonBytes()
		return s, ctx.Err()
	}
	all := make([][]sample, len(o.stores()))
	for number := range o.rounds {
		samples, err := play(ctx, o.round("memory", number), measure)
		if err != nil {
			return err
		}
		for i, s := range samples {
			all[i] = append(all[i], s)
		}
	}
	used := figure{func(s sample) float64 { return s.anonBytes }, mebibytes}
	title := fmt.Sprintf("memory of a node that is not file cache, %d keys", o.keys)
	names := []string{o.stores()[0].name, o.stores()[1].name}
	printRounds(fmt.Sprintf("memory: puts and gets of %d keys", keys), names, all)
	c.table.addRounds(title, used, all)
	if rests {
		quiet := figure{func(s sample) float64 { return s.quietBytes }, mebibytes}
		c.table.addRounds(fmt.Sprintf("the same, %v after the load", restSpan), quiet, all)
	}
	return nil
}

// measureColdGets measures gets from one node of each store whose data is three times its memory.
func (c *comparison) measureColdGets(ctx context.Context) error {
	const memoryMiB, clients = 256, 16
	o, stores := c.options, c.stores()
	o.keys, o.valueBytes, stores[0].memoryMiB = 200_000, 4096, 0
	return withPair(ctx, stores, 1, func(p pair) error {
		// etcd needs more memory for the fill. The warm-up pushes its big entries out of the log that a start reads.
		if err := o.prepare(ctx, p[:]...); err != nil {
			return err
		}
		for _, cl := range p {
			cl.awaitQuiet(ctx, time.Minute)
			n := cl.nodes[0]
			n.Kill()
			n.Env = append(n.Env, fmt.Sprintf("GOMEMLIMIT=%dMiB", memoryMiB/2))
			if err := cl.confine(n, memoryMiB); err != nil {
				return err
			}
		}
		if err := dropPageCache(); err != nil { // pages that are cached already would not count for the groups
			return err
		}
		for _, cl := range p {
			if err := cl.startNode(cl.nodes[0]); err != nil {
				return err
			}
			if err := cl.awaitReady(ctx); err != nil {
				return err
			}
			cl.awaitQuiet(ctx, time.Minute)
		}
		all, err := o.compare(ctx, p, bench.HTTP, workload{op: getLinearizable, clients: clients})
		if err == nil {
			c.table.addRounds(fmt.Sprintf("gets from 820 MB in %d MiB", memoryMiB), throughput, all)
		}
		return err
	})
}
