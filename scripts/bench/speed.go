package main

import (
	"context"

	"github.com/settkv/sett/internal/cli/bench"
)

// speedRow describes rows of the table that differ only in the number of clients.
type speedRow struct {
	part, label string
	api         bench.API
	work        workload // without the clients
	figure      figure
	clients     []int
}

func speedRows() []speedRow {
	puts, gets := workload{op: put}, workload{op: getLinearizable}
	one, many, both := []int{1}, []int{manyClients}, []int{manyClients, 256}
	return []speedRow{
		{"http-put", "HTTP: ", bench.HTTP, puts, throughput, both},
		{"http-put", "HTTP: p99 of ", bench.HTTP, puts, p99, many},
		{"http-lone", "HTTP: median of ", bench.HTTP, puts, p50, one},
		{"http-lone", "HTTP: median of ", bench.HTTP, workload{op: put, atFollower: true}, p50, one},
		{"http-get", "HTTP: ", bench.HTTP, gets, throughput, many},
		{"http-stale", "HTTP: ", bench.HTTP, workload{op: getStale}, throughput, many},
		{"go-put", "own Go client: ", bench.Go, puts, throughput, both},
		{"go-get", "own Go client: ", bench.Go, gets, throughput, both},
		{"kv-put", "etcd's Go client: ", bench.Etcd, puts, throughput, many},
		{"kv-get", "etcd's Go client: ", bench.Etcd, gets, throughput, many},
	}
}

// measureSpeed measures the chosen rows of puts and gets. Rows that show different figures of one load share its rounds.
func (c *comparison) measureSpeed(ctx context.Context, p pair) (err error) {
	if err := c.prepare(ctx, p); err != nil {
		return err
	}
	measured := map[string][][]sample{}
	for _, r := range speedRows() {
		if !c.wants(r.part) {
			continue
		}
		if c.ownClients && r.clients[0] > 1 {
			r.clients = c.clients
		}
		for _, r.work.clients = range r.clients {
			load := r.part + r.work.String()
			if measured[load] == nil {
				if measured[load], err = c.compare(ctx, p, r.api, r.work); err != nil {
					return err
				}
			}
			c.table.addRounds(r.label+r.work.String(), r.figure, measured[load])
		}
	}
	return nil
}
