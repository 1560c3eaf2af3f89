package main

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/bench"
)

// measureIdleCPU measures the CPU time of clusters that have keys and no clients.
func (c *comparison) measureIdleCPU(ctx context.Context, p pair) error {
	for _, cl := range p {
		if _, err := bench.Fill(ctx, cl.target(bench.Go), c.load(put, 1)); err != nil {
			return err
		}
	}
	sleep.For(ctx, 2*c.duration)
	// The kernel counts in steps of 10 ms, so there is one long round.
	began, before := time.Now(), mapped(p[:], func(cl *cluster) time.Duration { return cpuTime(cl.pids()) })
	if !sleep.For(ctx, time.Duration(c.rounds)*c.duration) {
		return ctx.Err()
	}
	v := verdict{label: "CPU of three idle nodes, of one core", goal: goal{atMost: 2, own: true}, format: func(v float64) string { return fmt.Sprintf("%.1f %%", v) }}
	for i, cl := range p {
		v.rounds[i] = []float64{100 * (cpuTime(cl.pids()) - before[i]).Seconds() / time.Since(began).Seconds()}
	}
	c.table = append(c.table, v)
	return nil
}

// measureMemory measures the anonymous memory of nodes with many keys, under puts and gets.
func (c *comparison) measureMemory(ctx context.Context, p pair) error {
	o := c.options
	o.keys = o.memoryKeys
	// The warm-up also pushes the big entries of the fill out of the log that etcd keeps in memory.
	if err := o.prepare(ctx, p); err != nil {
		return err
	}
	all, err := o.compare(ctx, p, bench.HTTP, workload{op: mixed, clients: manyClients})
	if err != nil {
		return err
	}
	mebibytes := func(v float64) string { return fmt.Sprintf("%.0f MiB", v/(1<<20)) }
	used := figure{func(s sample) float64 { return s.anonBytes }, mebibytes}
	title := fmt.Sprintf("memory of a node that is not file cache, %d keys", o.keys)
	c.table = append(c.table, newVerdict(title, used, goal{atMost: 1}, all[0], all[1]))
	return nil
}

// measureColdGets measures gets from one node of each store whose data is three times its memory.
func (c *comparison) measureColdGets(ctx context.Context) error {
	const memoryMiB, clients = 256, 16
	o, stores := c.options, c.stores
	o.keys, o.valueBytes, stores[0].memoryMiB = 200_000, 4096, 0
	return withPair(ctx, stores, 1, func(p pair) error {
		// etcd needs more memory for the fill. The warm-up pushes its big entries out of the log that a start reads.
		if err := o.prepare(ctx, p); err != nil {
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
			c.table = append(c.table, newVerdict(fmt.Sprintf("gets from 820 MB in %d MiB", memoryMiB), throughput, goal{}, all[0], all[1]))
		}
		return err
	})
}

// measurePods puts the same pods into one node of each store, and measures their whole data directories.
func (c *comparison) measurePods(ctx context.Context, p pair) error {
	began := time.Now()
	count, size, err := putPods(ctx, p, int64(c.podMegabytes)*1e6)
	if err != nil {
		return err
	}
	fmt.Printf("%d pods of %d bytes on average, put into both stores in %v; MB on the disk %v later:\n", count, size/count, time.Since(began).Round(time.Second), c.rest)
	if !sleep.For(ctx, c.rest) {
		return ctx.Err()
	}
	v := verdict{label: fmt.Sprintf("data directory for %d MB of pods", c.podMegabytes), goal: goal{atMost: 0.4}, format: func(v float64) string { return fmt.Sprintf("%.0f MB", v/1e6) }}
	for i, cl := range p {
		dir, log := cl.nodes[0].Dir, "raft"
		if cl.isEtcd {
			log = "member/wal"
		}
		all, err := diskBytes(dir)
		if err != nil {
			return err
		}
		logBytes, err := diskBytes(filepath.Join(dir, log))
		if err != nil {
			return err
		}
		fmt.Printf("  %-6s %6d, of which the Raft log has %d\n", cl.name, all/1e6, logBytes/1e6)
		v.rounds[i] = []float64{float64(all)}
	}
	fmt.Println()
	c.table = append(c.table, v)
	return nil
}

// putPods puts pods of at least wantBytes together. As Kubernetes does, it uses etcd's client and one request for each.
func putPods(ctx context.Context, p pair, wantBytes int64) (count, size int64, err error) {
	var clients etcdClients
	defer func() { clients.close() }()
	for _, cl := range p {
		client, err := bench.DialEtcd(cl.target(bench.SharedEtcd))
		if err != nil {
			return 0, 0, err
		}
		clients = append(clients, client)
	}
	var pods, bytes atomic.Int64
	workloads := int(max(1, wantBytes/podBytes/podsOfWorkload))
	g, ctx := errgroup.WithContext(ctx)
	for range 2 * manyClients {
		g.Go(func() error {
			for bytes.Load() < wantBytes {
				key, value := newPod(int(pods.Add(1)), workloads)
				bytes.Add(int64(len(value)))
				for i, client := range clients {
					if err := putRetrying(ctx, client, clientv3.OpPut(key, value)); err != nil {
						return fmt.Errorf("%s: %w", p[i].name, err)
					}
				}
			}
			return nil
		})
	}
	err = g.Wait()
	return pods.Load(), bytes.Load(), err
}
