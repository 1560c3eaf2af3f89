package main

import (
	"context"
	"net"
	"strconv"
	"strings"

	"github.com/settkv/sett/internal/testing/procs"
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
