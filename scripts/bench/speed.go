package main

import (
	"context"
	"maps"
	"slices"

	"github.com/settkv/sett/internal/cli/bench"
)

// speedRow describes rows of the table that differ only in the number of clients.
type speedRow struct {
	part, label string
	api         bench.API
	work        workload // without the clients
	figure      figure
	goals       map[int]goal // for each number of clients
}

func speedRows() []speedRow {
	puts, gets, stale := workload{op: put}, workload{op: getLinearizable}, workload{op: getStale}
	return []speedRow{
		{"http-put", "HTTP: ", bench.HTTP, puts, throughput, map[int]goal{64: {atLeast: 1.5}, 256: {atLeast: 1.7}}},
		{"http-put", "HTTP: p99 of ", bench.HTTP, puts, p99, map[int]goal{64: {atMost: 1}}},
		{"http-lone", "HTTP: median of ", bench.HTTP, puts, p50, map[int]goal{1: {atMost: 0.9}}},
		{"http-lone", "HTTP: median of ", bench.HTTP, workload{op: put, atFollower: true}, p50, map[int]goal{1: {atMost: 0.9}}},
		{"http-get", "HTTP: ", bench.HTTP, gets, throughput, map[int]goal{64: {atLeast: 1.6}}},
		{"http-stale", "HTTP: ", bench.HTTP, stale, throughput, map[int]goal{64: {atLeast: 1.25}}},
		{"go-get", "own Go client: ", bench.Go, gets, throughput, map[int]goal{64: {atLeast: 3}, 256: {atLeast: 5}}},
		{"go-put", "own Go client: ", bench.Go, puts, throughput, map[int]goal{64: {atLeast: 1.7}, 256: {atLeast: 3}}},
		{"kv-put", "etcd's Go client: ", bench.Etcd, puts, throughput, map[int]goal{64: {atLeast: 1.3}}},
		{"kv-get", "etcd's Go client: ", bench.Etcd, gets, throughput, map[int]goal{64: {atLeast: 1.3}}},
		{"shared-put", "etcd's Go client, shared: ", bench.SharedEtcd, puts, throughput, map[int]goal{64: {}}},
		{"shared-get", "etcd's Go client, shared: ", bench.SharedEtcd, gets, throughput, map[int]goal{64: {}}},
		{"bare-put", "bare HTTP: ", bench.BareHTTP, puts, throughput, map[int]goal{64: {}}},
		{"bare-get", "bare HTTP: ", bench.BareHTTP, gets, throughput, map[int]goal{64: {}}},
	}
}

// results has the rounds of each series.
type results map[series][]sample

// measureSpeed measures the chosen rows of throughput and latency, and the chart, on one pair of clusters.
func (c *comparison) measureSpeed(ctx context.Context) error {
	var rows []speedRow
	for _, r := range speedRows() {
		counts := slices.Sorted(maps.Keys(r.goals))
		if c.ownClients && counts[0] > 1 {
			counts = c.clients
		}
		for _, r.work.clients = range counts {
			if c.wants(r.part) {
				rows = append(rows, r)
			}
		}
	}
	if len(rows) == 0 && !c.wants("chart") {
		return nil
	}
	return withPair(ctx, c.stores, 3, func(p pair) error {
		if err := c.prepare(ctx, p); err != nil {
			return err
		}
		var needed []series
		for _, r := range rows {
			needed = append(needed, p[0].series(r.api, r.work), p[1].series(r.api, r.work))
		}
		all := results{}
		if err := c.measureSeries(ctx, needed, all); err != nil {
			return err
		}
		for i, r := range rows {
			c.table = append(c.table, newVerdict(r.label+r.work.String(), r.figure, r.goals[r.work.clients], all[needed[2*i]], all[needed[2*i+1]]))
		}
		if !c.wants("chart") {
			return nil
		}
		return c.measureChart(ctx, p, all)
	})
}

// measureSeries adds the needed series that all lacks. Those of one workload take turns.
func (o options) measureSeries(ctx context.Context, needed []series, all results) error {
	for _, first := range needed {
		var group []series
		for _, s := range needed {
			if s.workload == first.workload && all[s] == nil && !slices.Contains(group, s) {
				group = append(group, s)
			}
		}
		if group == nil {
			continue
		}
		rounds, err := alternate(ctx, first.String(), o.rounds, mapped(group, o.side))
		if err != nil {
			return err
		}
		for i, s := range group {
			all[s] = rounds[i]
		}
	}
	return nil
}

// measureChart measures the points of the chart that the table lacks, in fewer and shorter rounds, and draws it.
func (c *comparison) measureChart(ctx context.Context, p pair, all results) error {
	ch := chart{clients: []int{1, 4, 16, 64, 256}}
	if c.ownClients {
		ch.clients = c.clients
	}
	o := c.options
	o.rounds, o.duration = min(3, o.rounds), o.duration/2
	lines := []series{p[0].series(bench.Go, workload{}), p[0].series(bench.HTTP, workload{}), p[1].series(bench.Go, workload{}), p[1].series(bench.HTTP, workload{})}
	ch.names = mapped(lines, series.legend)
	for _, op := range []operation{put, getLinearizable} {
		rate, tail := panel{title: op.name + " a second"}, panel{title: "p99 of " + op.name + ", ms", logarithmic: true}
		rate.lines, tail.lines = make([][]float64, len(lines)), make([][]float64, len(lines))
		for _, clients := range ch.clients {
			for i := range lines {
				lines[i].workload = workload{op: op, clients: clients}
			}
			if err := o.measureSeries(ctx, lines, all); err != nil {
				return err
			}
			for i, s := range lines {
				rate.lines[i] = append(rate.lines[i], median(mapped(all[s], throughput.of)))
				tail.lines[i] = append(tail.lines[i], median(mapped(all[s], p99.of))/1e6)
			}
		}
		ch.panels = append(ch.panels, rate, tail)
	}
	ch.caption = o.caption()
	return ch.save(c.chart)
}
