package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/cli/bench"
	"github.com/settkv/sett/internal/cli/kubebench"
)

// kubeConfig returns a run on a cluster that is discarded afterwards. Its prefix has as many slashes as that of sett bench.
func (c *cluster) kubeConfig(scale float64) kubebench.Config {
	cfg := kubebench.Config{Target: c.target(bench.Etcd), Prefix: "/", Scale: scale, Compact: true, Keep: true}
	cfg.Target.Timeout = time.Minute
	cfg.Settle = func(ctx context.Context) { c.awaitQuiet(ctx, 4*time.Second) }
	return cfg
}

// measureKubernetes measures the chosen loads. A round in which either store fails does not count.
func (c *comparison) measureKubernetes(ctx context.Context) error {
	loads, err := kubebench.Loads(c.rows)
	for _, load := range loads {
		for round := 0; round < c.rounds && ctx.Err() == nil; round++ {
			if roundErr := c.kubeRound(ctx, load, round); roundErr != nil {
				err = errors.Join(err, fmt.Errorf("round %d: %w", round+1, roundErr))
			}
		}
	}
	return cmp.Or(ctx.Err(), err)
}

// kubeRound runs a load on a new cluster of each store. The stores take turns to be first.
func (c *comparison) kubeRound(ctx context.Context, load string, round int) (err error) {
	var rows [2][]kubebench.Row
	stores, label := c.stores(), ""
	for _, i := range []int{round % 2, 1 - round%2} {
		if load == "link" {
			stores[i].roundTrip, label = c.roundTrip, fmt.Sprintf("links of %v: ", c.roundTrip)
		}
		began := time.Now()
		if rows[i], err = c.runKubeLoad(ctx, stores[i], load); err != nil {
			return fmt.Errorf("%s: %w", stores[i].name, err)
		}
		fmt.Printf("%s, round %d, %s: %v\n", load, round+1, stores[i].name, short(time.Since(began)))
	}
	for i, ours := range rows[0] {
		if theirs := rows[1][i]; ours.P99 > 0 {
			c.table.add(label+ours.Work+": median", nanoseconds, ours.P50*1e6, theirs.P50*1e6, 0)
			c.table.add(label+ours.Work+": p99", nanoseconds, ours.P99*1e6, theirs.P99*1e6, 0)
		} else {
			c.table.add(label+ours.Work, perSecond, ours.PerSecond, theirs.PerSecond, 0)
		}
	}
	return nil
}

func (o options) runKubeLoad(ctx context.Context, s store, load string) (rows []kubebench.Row, err error) {
	c, err := s.start(ctx, o.nodes)
	if err != nil {
		return nil, err
	}
	defer c.stop()
	cfg := c.kubeConfig(o.scale)
	cfg.Rows = o.rows
	cfg.Report = func(r kubebench.Row) {
		if rows = append(rows, r); r.Note != "" {
			fmt.Printf("%s, %s: %s\n", r.Name, s.name, r.Note)
		}
	}
	err = kubebench.Run(ctx, cfg, load)
	return rows, err
}
