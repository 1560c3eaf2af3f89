package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/kv/input"
)

const kubeBenchHelp = `

--workload kubernetes runs the loads of Kubernetes and of service discovery
instead, through etcd's API. It checks the results, and stops at a wrong one.

  sett bench --workload kubernetes --endpoints http://127.0.0.1:2379
  sett bench --workload kubernetes --rows list,catchup/many --scale 10
  sett bench --workload kubernetes --rows big --compact --duration 10m

--rows takes loads, and single rows by their names in the output:

  update   guarded updates of pods and node leases, with three watchers
  churn    jobs, events and queues, and lists among deleted keys
  list     lists, pages and counts of 10 000 pods
  catchup  watches that begin 20 000 revisions back
  fanout   the time from a put to its event, with up to 10 000 watches
  lock     turns at a mutex with 100 waiters
  hot      one key with 100 000 versions
  leases   20 000 leases are granted, renewed, and expire together
  lone     one client that puts, at the leader and at a follower
  link     writes that show the network between the nodes
  big      only on request: --keys pods (150 000) of 10 to 20 KB get --rate
           updates a second (1 000) for --duration (30m), with three watchers
           and a compaction every 90 s; it reports each such period

The default loads take a few minutes, write about 500 MB, and slow down the other
clients of the cluster. --duration is the length of a row of reads (1.5s).

A compaction discards the history of all keys, also of those of other clients.
So there is none without --compact, and the rows that need one are left out.`

// maxBenchScale keeps the connections and watches of a load within what one client machine can hold.
const maxBenchScale = 100

// isKubernetes reports whether the workload is that of Kubernetes. It rejects the flags of the other workload.
func (f benchFlags) isKubernetes(fs *pflag.FlagSet) (bool, error) {
	workload := input.Word(f.workload)
	foreign, known := map[string][]string{"random": {"rows", "scale", "compact"}, "kubernetes": {"api", "mix", "clients", "value-size", "consistency"}}[workload]
	if !known {
		return false, usagef("bad value %q for --workload: want random or kubernetes", f.workload)
	}
	for _, name := range foreign {
		if fs.Changed(name) {
			return false, usagef("--%s does not apply to --workload %s", name, workload)
		}
	}
	return workload == "kubernetes", nil
}

// kubeConfig returns the run that the flags describe. l has their parsed values.
func (f benchFlags) kubeConfig(fs *pflag.FlagSet, t bench.Target, l bench.Load) (bench.KubeConfig, error) {
	cfg := bench.KubeConfig{Target: t, Prefix: l.Prefix, Scale: f.scale, Rate: f.rate, Compact: f.compact}
	if f.rows != "" {
		for name := range strings.SplitSeq(f.rows, ",") {
			cfg.Rows = append(cfg.Rows, input.Word(name))
		}
	}
	if fs.Changed("duration") {
		cfg.Duration = l.Duration
	}
	if fs.Changed("keys") {
		cfg.Pods = l.Keys
	}
	loads, err := bench.KubeLoads(cfg.Rows)
	switch {
	case err != nil:
		return cfg, usagef("bad value %q for --rows: %w", f.rows, err)
	case !(f.scale > 0 && f.scale <= maxBenchScale):
		return cfg, usagef("bad value %v for --scale: want more than 0, and at most %d", f.scale, maxBenchScale)
	case cfg.Pods+cfg.Rate > 0 && !slices.Contains(loads, bench.KubeBig):
		return cfg, usagef("with --workload kubernetes, --keys and --rate need --rows big")
	}
	return cfg, nil
}

// kubeBenchOutput is the JSON output of sett bench --workload kubernetes.
type kubeBenchOutput struct {
	Scale float64         `json:"scale"`
	Rows  []bench.KubeRow `json:"rows"`
}

// runKubeBench runs the loads and prints their rows, also those before a failure or an interrupt.
func runKubeBench(ctx context.Context, conn *connection, cfg bench.KubeConfig) error {
	out := kubeBenchOutput{Scale: cfg.Scale}
	table := [][]string{{"ROW", "OPS", "ERRORS", "OPS/S", "P50", "P99", "WORK AT SCALE 1"}}
	cfg.Report = func(r bench.KubeRow) {
		cells := kubeBenchCells(r)
		out.Rows, table = append(out.Rows, r), append(table, cells)
		conn.app.showStatus(fmt.Sprintf("measured %s: %s ops/s, %d errors", cells[0], cells[3], r.Errors))
	}
	loads, err := bench.KubeLoads(cfg.Rows)
	for i := 0; i < len(loads) && err == nil; i++ {
		conn.app.showStatus("running " + loads[i])
		err = bench.RunKube(ctx, cfg, loads[i])
	}
	conn.app.showStatus("")
	if len(out.Rows) > 0 {
		err = errors.Join(err, conn.printTable(out, table))
	}
	return err
}

func kubeBenchCells(r bench.KubeRow) []string {
	if r.LeftOut {
		return []string{r.Name, "", "", "", "", "", r.Work + " (left out: it needs --compact)"}
	}
	cells := []string{r.Name, strconv.FormatInt(r.Ops, 10), strconv.FormatInt(r.Errors, 10), fmt.Sprintf("%.1f", r.PerSecond), "", "", r.Work}
	if r.P99 > 0 {
		cells[4], cells[5] = fmt.Sprintf("%.2fms", r.P50), fmt.Sprintf("%.2fms", r.P99)
	}
	if r.Until > 0 {
		cells[0] += "@" + (time.Duration(r.Until*1000) * time.Millisecond).String()
	}
	if r.Note != "" {
		cells[6] += " (" + r.Note + ")"
	}
	return cells
}
