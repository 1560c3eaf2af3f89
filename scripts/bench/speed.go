package main

import (
	"context"
	"slices"

	"github.com/settkv/sett/cmd/sett/bench"
)

// speedRow describes rows of the table that differ only in the number of clients.
type speedRow struct {
	part, label string
	api         bench.API
	work        workload // without the clients
	figure      figure
	clients     []int
}

// tailPart is the part whose rounds last for tailSpan. It runs only with -p99, or if -parts has its whole name.
const tailPart = "http-p99"

func speedRows() []speedRow {
	const gateway = "HTTP, against etcd's REST gateway: "
	puts, gets := workload{op: put}, workload{op: getLinearizable}
	one, many, both := []int{1}, []int{manyClients}, []int{manyClients, 256}
	return []speedRow{
		{"http-put", "HTTP: ", bench.HTTP, puts, throughput, both},
		{tailPart, "HTTP: p99 of ", bench.HTTP, puts, p99, many},
		{"http-lone", "HTTP: median of ", bench.HTTP, puts, p50, one},
		{"http-lone", "HTTP: median of ", bench.HTTP, workload{op: put, atFollower: true}, p50, one},
		{"http-get", "HTTP: ", bench.HTTP, gets, throughput, many},
		{"http-stale", "HTTP: ", bench.HTTP, workload{op: getStale}, throughput, many},
		{"rest-put", gateway, bench.EtcdGateway, puts, throughput, many},
		{"rest-get", gateway, bench.EtcdGateway, gets, throughput, many},
		{"rest-stale", gateway, bench.EtcdGateway, workload{op: getStale}, throughput, many},
		{"go-put", "own Go client: ", bench.Go, puts, throughput, both},
		{"go-get", "own Go client: ", bench.Go, gets, throughput, both},
		{"kv-put", "etcd's Go client: ", bench.Etcd, puts, throughput, many},
		{"kv-get", "etcd's Go client: ", bench.Etcd, gets, throughput, many},
	}
}

// chosenSpeedRows returns the rows to measure, each with one number of clients.
func (c *comparison) chosenSpeedRows() (rows []speedRow) {
	for _, r := range speedRows() {
		if !c.wants(r.part) || r.part == tailPart && !c.tails && !slices.Contains(c.parts, tailPart) {
			continue
		}
		if c.ownClients && r.clients[0] > 1 {
			r.clients = c.clients
		}
		for _, r.work.clients = range r.clients {
			rows = append(rows, r)
		}
	}
	return rows
}

// measureSpeed measures the chosen rows of puts and gets. The rounds before a failure count.
func (c *comparison) measureSpeed(ctx context.Context) (err error) {
	var rounds [][][]sample // by round, store and row
	for len(rounds) < c.rounds && err == nil {
		var samples [][]sample
		samples, err = play(ctx, c.round("puts and gets", len(rounds)), c.runSpeedRows)
		if err == nil {
			rounds = append(rounds, samples)
		}
	}
	if len(rounds) == 0 {
		return err
	}
	for i, r := range c.chosenSpeedRows() {
		all := make([][]sample, 2)
		for _, samples := range rounds {
			all[0], all[1] = append(all[0], samples[0][i]), append(all[1], samples[1][i])
		}
		printRounds(r.part+": "+r.work.String(), []string{c.stores()[0].name, c.stores()[1].name}, all)
		c.table.addRounds(r.label+r.work.String(), r.figure, all)
	}
	return err
}

// runSpeedRows returns a sample of each chosen row from a new cluster.
func (c *comparison) runSpeedRows(ctx context.Context, on *cluster) (samples []sample, err error) {
	if err := c.prepare(ctx, on); err != nil {
		return nil, err
	}
	for _, r := range c.chosenSpeedRows() {
		o := c.options
		if r.part == tailPart {
			o.duration = max(o.duration, tailSpan)
		}
		on.meeting.await()
		s, err := o.side(on, r.api, r.work).run(ctx)
		if err != nil {
			return nil, err
		}
		samples = append(samples, s)
	}
	return samples, nil
}
