package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// manyClients is the number of clients where -clients does not apply.
const manyClients = 64

// figures are the results of one measurement. `etcd load` prints them as JSON.
type figures struct {
	PerSecond float64       `json:"per_second"`
	P50       time.Duration `json:"p50_ns"`
	P99       time.Duration `json:"p99_ns"`
	Errors    int           `json:"errors"`
	Count     int           `json:"count"` // of operations that succeeded
	// CPU is the CPU time of all nodes together, for each operation.
	CPU time.Duration `json:"-"`
}

// side is one of two clusters that are compared.
type side struct {
	name string
	run  func(context.Context, operation, int) (figures, error)
}

// comparison measures two clusters in alternate rounds. Other load on the machine then affects both, and each ratio comes
// from neighbouring rounds.
type comparison struct {
	options
	sides [2]side
}

// run compares puts and gets.
func (c comparison) run(ctx context.Context) error {
	// The warm-up of both also writes the keys that the reads need.
	if err := c.prepare(ctx, put); err != nil {
		return err
	}
	c.printHeader()
	for _, clients := range c.clients {
		for _, op := range []operation{put, getLinearizable} {
			if err := c.compare(ctx, op, clients); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c comparison) prepare(ctx context.Context, op operation) error {
	for _, s := range c.sides {
		if _, err := s.run(ctx, op, manyClients); err != nil {
			return err
		}
	}
	return nil
}

func (c comparison) printHeader() {
	fmt.Printf("3 nodes each, values of %d bytes, %d rounds in turn, closed loop, clients spread over all nodes\n", c.valueBytes, c.rounds)
	fmt.Printf("each line is the median of its rounds; the ratio (%s by %s) is the median of the rounds' ratios; cpu/op is of the nodes alone\n\n", c.sides[0].name, c.sides[1].name)
	fmt.Printf("%-18s %7s  %-7s %9s %10s %10s %10s %7s\n", "operation", "clients", "", "ops/s", "p50", "p99", "cpu/op", "errors")
}

func (c comparison) compare(ctx context.Context, op operation, clients int) error {
	var all [2][]figures
	for range c.rounds {
		for i, s := range c.sides {
			f, err := s.run(ctx, op, clients)
			if err != nil {
				return err
			}
			all[i] = append(all[i], f)
		}
	}
	for i, s := range c.sides {
		rounds, failed := all[i], 0
		for _, f := range rounds {
			failed += f.Errors
		}
		fmt.Printf("%-18s %7d  %-7s %9.0f %10s %10s %10s %7d\n", op.name, clients, s.name,
			median(rounds, func(f figures) float64 { return f.PerSecond }),
			time.Duration(median(rounds, func(f figures) float64 { return float64(f.P50) })).Round(time.Microsecond),
			time.Duration(median(rounds, func(f figures) float64 { return float64(f.P99) })).Round(time.Microsecond),
			time.Duration(median(rounds, func(f figures) float64 { return float64(f.CPU) })).Round(10*time.Nanosecond), failed)
	}
	for _, line := range []struct {
		name string
		rank int
	}{{"ratio", c.rounds / 2}, {"lowest", 0}, {"highest", c.rounds - 1}} {
		fmt.Printf("%26s  %-7s %9.2f %10.2f %10.2f %10.2f\n", "", line.name,
			ratios(all[0], all[1], func(f figures) float64 { return f.PerSecond })[line.rank],
			ratios(all[0], all[1], func(f figures) float64 { return float64(f.P50) })[line.rank],
			ratios(all[0], all[1], func(f figures) float64 { return float64(f.P99) })[line.rank],
			ratios(all[0], all[1], func(f figures) float64 { return float64(f.CPU) })[line.rank])
	}
	fmt.Println()
	return nil
}

func median(rounds []figures, of func(figures) float64) float64 {
	values := make([]float64, len(rounds))
	for i, f := range rounds {
		values[i] = of(f)
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// ratios returns ours divided by theirs for each round, sorted.
func ratios(ours, theirs []figures, of func(figures) float64) []float64 {
	values := make([]float64, len(ours))
	for i := range ours {
		values[i] = of(ours[i]) / of(theirs[i])
	}
	slices.Sort(values)
	return values
}

// settSide measures a cluster of Sett whose nodes are the processes pids.
func settSide(name string, o options, urls []string, pids []int, access *access) side {
	return side{name, func(ctx context.Context, op operation, clients int) (figures, error) {
		before := cpuTime(pids)
		r := measurement{op: op, urls: urls, clients: clients, options: o, access: access}.run(ctx)
		f := figures{PerSecond: r.perSecond(), P50: r.quantile(0.5), P99: r.quantile(0.99), Errors: r.errors}
		f.CPU = (cpuTime(pids) - before) / time.Duration(max(1, len(r.latencies)))
		if len(r.latencies) == 0 {
			return f, errors.Join(ctx.Err(), fmt.Errorf("%s, %s: no request succeeded, %d failed", name, op.name, r.errors))
		}
		return f, ctx.Err()
	}}
}

// cpuTime returns the CPU time that the processes have used so far, or 0 without /proc.
func cpuTime(pids []int) time.Duration {
	const tick = 10 * time.Millisecond // USER_HZ is 100 on every Linux
	var sum time.Duration
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			continue
		}
		// The name is in parentheses and can contain spaces. User and system time are fields 14 and 15.
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		for _, i := range []int{11, 12} {
			if n, err := strconv.Atoi(fields[i]); err == nil {
				sum += time.Duration(n) * tick
			}
		}
	}
	return sum
}
