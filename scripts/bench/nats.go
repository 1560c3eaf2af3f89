package main

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/test/procs"
)

// natsStore returns NATS JetStream. Its program, from the module in the directory nats, also runs its load.
func (o options) natsStore() store { return store{name: "NATS", path: o.nats, isNATS: true} }

func (c *cluster) startNATS(n *procs.Node) error {
	host, port, err := net.SplitHostPort(n.HTTPAddr)
	if err != nil {
		return err
	}
	args := []string{"serve", "--name", n.ID, "--store_dir", n.Dir, "--addr", host, "--port", port}
	if len(c.nodes) > 1 {
		route := func(n *procs.Node) string { return "nats://" + n.RaftAddr }
		routes := strings.Join(mapped(c.nodes, route), ",")
		args = append(args, "--cluster_name", "bench", "--cluster", route(n), "--routes", routes)
	}
	return n.StartWithArgs(args)
}

func (o options) runNATSQueue(ctx context.Context, c *cluster) (rates jobRates, err error) {
	addrs := mapped(c.nodes, func(n *procs.Node) string { return n.HTTPAddr })
	run := func(flag string) (float64, error) {
		out, err := procs.Run(ctx, c.path, append([]string{"load", flag, "-duration", o.duration.String()}, addrs...)...)
		if err != nil {
			return 0, err
		}
		return strconv.ParseFloat(out, 64)
	}
	rates.asking, err = run("-prefetch=false")
	if err != nil {
		return rates, err
	}
	rates.prefetching, err = run("-prefetch")
	return rates, err
}

// natsWorkloads returns the loads that `nats kv` runs, in its order. Any replica serves its gets, so they are stale.
func natsWorkloads() []workload {
	return []workload{{op: put, clients: manyClients}, {op: getStale, clients: manyClients}}
}

// measureNATSKeys measures Sett's HTTP API and the key-value store of NATS, if -nats is set.
func (c *comparison) measureNATSKeys(ctx context.Context) error {
	if c.nats == "" || c.far {
		return nil
	}
	for number := range c.rounds {
		r := c.round("NATS KV", number)
		r.stores[1] = c.natsStore()
		rates, err := play(ctx, r, c.runNATSWorkloads)
		if err != nil {
			return err
		}
		for i, w := range natsWorkloads() {
			c.natsTable.add("HTTP, against NATS KV: "+w.String(), perSecond, rates[0][i].PerSecond, rates[1][i].PerSecond,
				rates[0][i].Errors)
		}
	}
	return nil
}

// runNATSWorkloads returns a sample of each of natsWorkloads. Those of NATS have only a rate.
func (o options) runNATSWorkloads(ctx context.Context, c *cluster) (samples []sample, err error) {
	samples = make([]sample, len(natsWorkloads()))
	if c.isNATS {
		args := []string{
			"kv", "-duration", o.duration.String(), "-keys", strconv.Itoa(o.keys),
			"-value-size", strconv.Itoa(o.valueBytes), "-clients", strconv.Itoa(manyClients),
		}
		addrs := mapped(c.nodes, func(n *procs.Node) string { return n.HTTPAddr })
		out, err := procs.Run(ctx, c.path, append(args, addrs...)...)
		if err == nil {
			_, err = fmt.Sscan(out, &samples[0].PerSecond, &samples[1].PerSecond)
		}
		return samples, err
	}
	err = o.prepare(ctx, c)
	for i, w := range natsWorkloads() {
		if err == nil {
			samples[i], err = o.side(c, bench.HTTP, w).run(ctx)
		}
	}
	return samples, err
}
