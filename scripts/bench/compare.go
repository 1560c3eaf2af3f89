package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/internal/wait"
)

// manyClients is the number of clients where -clients does not apply.
const manyClients = 64

// sample has the figures of one round. P99 and P999 are 0 if it was shorter than tailSpan.
type sample struct {
	bench.Stats
	// nodeCPU is the CPU time of all nodes, and loadCPU that of this process, for each operation.
	nodeCPU, loadCPU time.Duration
	// anonBytes is the mean anonymous memory of the nodes at the end of the load.
	anonBytes float64
	// ended is the end of the load. quietBytes is like anonBytes, restSpan later; only the part memory sets it.
	ended      time.Time
	quietBytes float64
}

// observe runs one round on c. Afterwards it waits for the background work that the round has caused. That work counts as
// its CPU time, and does not slow down the other store's round.
func (c *cluster) observe(ctx context.Context, t bench.Target, l bench.Load) (s sample, err error) {
	pids, self := c.pids(), []int{os.Getpid()}
	l.Progress = func(p bench.Progress) {
		if p.Elapsed == 0 { // the clients have connected
			s.nodeCPU, s.loadCPU = cpuTime(pids), cpuTime(self)
		}
	}
	r, err := runLoad(ctx, t, l)
	if err != nil {
		return s, fmt.Errorf("%s: %w", c.name, err)
	}
	s.Stats = r.Stats
	if l.Duration < tailSpan {
		s.P99, s.P999 = 0, 0
	}
	s.loadCPU = (cpuTime(self) - s.loadCPU) / time.Duration(s.Count)
	s.anonBytes, s.ended = c.meanAnonBytes(), time.Now()
	c.awaitQuiet(ctx, 5*time.Second)
	s.nodeCPU = (cpuTime(pids) - s.nodeCPU) / time.Duration(s.Count)
	return s, ctx.Err()
}

func (c *cluster) meanAnonBytes() (mean float64) {
	for _, pid := range c.pids() {
		mean += anonBytes(pid) / float64(len(c.nodes))
	}
	return mean
}

// awaitQuiet waits until the nodes use less than a third of a core, but not longer than limit.
func (c *cluster) awaitQuiet(ctx context.Context, limit time.Duration) {
	const window = 100 * time.Millisecond
	for range limit / window {
		if before := cpuTime(c.pids()); !wait.For(ctx, window) || cpuTime(c.pids())-before < window/3 {
			return
		}
	}
}

// side is one of the loads that are compared.
type side struct {
	name string
	run  func(context.Context) (sample, error)
}

// workload is what the sides of a comparison have in common.
type workload struct {
	op      operation
	clients int
	// atFollower makes the first client ask a follower instead of the leader.
	atFollower bool
}

func (w workload) String() string {
	switch {
	case w.atFollower:
		return fmt.Sprintf("%s, %d at a follower", w.op.name, w.clients)
	case w.clients == 1:
		return w.op.name + ", 1 client"
	}
	return fmt.Sprintf("%s, %d clients", w.op.name, w.clients)
}

func (o options) side(c *cluster, api bench.API, w workload) side {
	return side{c.name + " " + string(c.target(api).API), func(ctx context.Context) (sample, error) {
		if err := c.sortLeaderFirst(ctx); err != nil {
			return sample{}, err
		}
		t := c.target(api)
		if w.atFollower {
			slices.Reverse(t.Endpoints)
		}
		return c.observe(ctx, t, o.load(w.op, w.clients))
	}}
}

// compare runs a workload on both clusters in turn, and returns the rounds of each.
func (o options) compare(ctx context.Context, p pair, api bench.API, w workload) ([][]sample, error) {
	return alternate(ctx, w.String(), o.rounds, mapped(p[:], func(c *cluster) side { return o.side(c, api, w) }))
}

// prepare creates the keys in the clusters, and warms them up with puts: the first use of memory is slow.
func (o options) prepare(ctx context.Context, clusters ...*cluster) error {
	o.duration = min(2*o.duration, 10*time.Second)
	for _, c := range clusters {
		if _, err := bench.Fill(ctx, c.target(bench.Go), o.load(put, 1)); err != nil {
			return fmt.Errorf("fill %s: %w", c.name, err)
		}
		if _, err := o.side(c, bench.Go, workload{op: put, clients: manyClients}).run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// alternate runs two sides in turn. It prints the medians, and returns the rounds of each side.
func alternate(ctx context.Context, title string, rounds int, sides []side) ([][]sample, error) {
	all := make([][]sample, len(sides))
	for round := range rounds {
		for _, i := range turns(round, len(sides)) {
			s, err := sides[i].run(ctx)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", title, err)
			}
			all[i] = append(all[i], s)
		}
	}
	printRounds(title, mapped(sides, func(s side) string { return s.name }), all)
	return all, nil
}

// printRounds prints the medians of two sides, and their ratios.
func printRounds(title string, sides []string, all [][]sample) {
	const format = "%-42s %9s %9s %9s %9s %10s %10s %7s\n"
	fmt.Printf(format, title, "ops/s", "p50", "p99", "p99.9", "nodes' cpu", "load's cpu", "errors")
	figures := []figure{throughput, p50, p99, p999, nodeCPU, loadCPU}
	line := func(name, errors string, cell func(figure) string) {
		c := mapped(figures, func(f figure) string {
			if f.of(all[0][0]) == 0 {
				return "-"
			}
			return cell(f)
		})
		fmt.Printf(format, "  "+name, c[0], c[1], c[2], c[3], c[4], c[5], errors)
	}
	for i, name := range sides {
		line(name, fmt.Sprint(failures(all[i])), func(f figure) string { return f.format(median(mapped(all[i], f.of))) })
	}
	for i, pick := range []func([]float64) float64{median, slices.Min[[]float64], slices.Max[[]float64]} {
		line([]string{"ratio", "lowest", "highest"}[i], "", func(f figure) string {
			return fmt.Sprintf("%.2f", pick(ratios(mapped(all[0], f.of), mapped(all[1], f.of))))
		})
	}
	fmt.Println()
}

// figure is one number of a sample.
type figure struct {
	of func(sample) float64
	unit
}

var (
	throughput = figure{func(s sample) float64 { return s.PerSecond }, perSecond}
	p50        = figure{func(s sample) float64 { return float64(s.P50) }, nanoseconds}
	p99        = figure{func(s sample) float64 { return float64(s.P99) }, nanoseconds}
	p999       = figure{func(s sample) float64 { return float64(s.P999) }, nanoseconds}
	nodeCPU    = figure{func(s sample) float64 { return float64(s.nodeCPU) }, nanoseconds}
	loadCPU    = figure{func(s sample) float64 { return float64(s.loadCPU) }, nanoseconds}
)

func formatTime(v float64) string { return short(time.Duration(v)).String() }

func failures(rounds []sample) (sum int64) {
	for _, s := range rounds {
		sum += s.Errors
	}
	return sum
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// quantile returns the value below which the share q of the values lies, or 0 if there are none.
func quantile(values []int, q float64) int {
	if len(values) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(values))[min(int(q*float64(len(values))), len(values)-1)]
}

// ratios returns ours divided by theirs for each round.
func ratios(ours, theirs []float64) []float64 {
	values := make([]float64, len(ours))
	for i := range ours {
		values[i] = ours[i] / theirs[i]
	}
	return values
}
