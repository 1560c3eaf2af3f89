package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/kv"
)

// operation is a kind of load.
type operation struct {
	name  string
	mix   bench.Mix
	level kv.Consistency
}

var (
	put             = operation{"puts", bench.Mix{bench.Put: 1}, kv.Linearizable}
	getLinearizable = operation{"linearizable gets", bench.Mix{bench.Get: 1}, kv.Linearizable}
	getLeader       = operation{"leader's gets", bench.Mix{bench.Get: 1}, kv.Leader}
	getStale        = operation{"stale gets", bench.Mix{bench.Get: 1}, kv.Stale}
	mixed           = operation{"puts and gets", bench.Mix{bench.Put: 1, bench.Get: 1}, kv.Linearizable}
)

func (o options) load(op operation, clients int) bench.Load {
	return bench.Load{Prefix: "bench/", Keys: o.keys, ValueBytes: o.valueBytes, Mix: op.mix, Consistency: op.level, Clients: clients, Duration: o.duration}
}

func bareHTTP(urls []string) bench.Target { return bench.Target{API: bench.BareHTTP, Endpoints: urls} }

// runLoad is like bench.Run, but also returns an error if ctx ends or no request succeeds.
func runLoad(ctx context.Context, t bench.Target, l bench.Load) (bench.Result, error) {
	r, err := bench.Run(ctx, t, l)
	switch {
	case ctx.Err() != nil:
		return r, ctx.Err()
	case err == nil && r.Count == 0:
		return r, fmt.Errorf("no request succeeded, %d failed: %w", r.Errors, r.FirstError)
	case r.Errors > 0:
		fmt.Printf("%d requests to %s failed; the first: %v\n", r.Errors, t.Endpoints[0], r.FirstError)
	}
	return r, err
}

// inBackground runs a load until stop is called.
func inBackground(ctx context.Context, t bench.Target, l bench.Load) (stop func() (bench.Result, error)) {
	ctx, cancel := context.WithCancel(ctx)
	l.Duration = 24 * time.Hour
	run := sync.OnceValues(func() (bench.Result, error) { return bench.Run(ctx, t, l) })
	go func() { _, _ = run() }() // stop returns the result
	return func() (bench.Result, error) {
		cancel()
		return run()
	}
}

// mostClients returns the last number of -clients.
func (o options) mostClients() int { return o.clients[len(o.clients)-1] }

func (s site) puts(ctx context.Context) (bench.Result, error) {
	return runLoad(ctx, bareHTTP(s.urls), s.load(put, s.mostClients()))
}

func describe(r bench.Result) string {
	return fmt.Sprintf("%.0f/s, p50 %v, p99 %v, %d errors", r.PerSecond, short(r.P50), short(r.P99), r.Errors)
}

// measureAlone prints throughput and latencies of each operation.
func (s site) measureAlone(ctx context.Context) error {
	if _, err := bench.Fill(ctx, bareHTTP(s.urls), s.load(put, 1)); err != nil {
		return err
	}
	fmt.Printf("%d nodes, values of %d bytes, %v each, closed loop, clients spread over all nodes\n\n", len(s.urls), s.valueBytes, s.duration)
	fmt.Printf("%-22s %8s %10s %9s %9s %9s %9s %8s\n", "operation", "clients", "ops/s", "p50", "p99", "p99.9", "max", "errors")
	for _, clients := range s.clients {
		for _, op := range []operation{put, getLinearizable, getLeader, getStale} {
			r, err := runLoad(ctx, bareHTTP(s.urls), s.load(op, clients))
			if err != nil {
				return err
			}
			fmt.Printf("%-22s %8d %10.0f %9s %9s %9s %9s %8d\n", op.name, clients, r.PerSecond, short(r.P50), short(r.P99), short(r.P999), short(r.Max), r.Errors)
		}
	}
	fmt.Println()
	printMemory("after the load", s.pids)
	return nil
}

// short rounds d to three digits.
func short(d time.Duration) time.Duration {
	unit := time.Nanosecond
	for d >= 1000*unit {
		unit *= 10
	}
	return d.Round(unit)
}
