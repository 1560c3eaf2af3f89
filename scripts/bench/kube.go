package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/kv"
)

// kubeConfig returns a run on a cluster that is discarded afterwards. Its prefix has as many slashes as that of sett bench.
func (c *cluster) kubeConfig(scale float64) bench.KubeConfig {
	cfg := bench.KubeConfig{Target: c.target(bench.Etcd), Prefix: "/", Scale: scale, Compact: true, Keep: true}
	cfg.Target.Timeout = time.Minute
	cfg.Settle = func(ctx context.Context) {
		c.awaitQuiet(ctx, 4*time.Second)
		c.meeting.await()
	}
	return cfg
}

// measureKubernetes measures the chosen loads. A round in which either store fails does not count. All loads have their
// first round before any has its second, so an interrupted run has all rows.
func (c *comparison) measureKubernetes(ctx context.Context) error {
	loads, err := bench.KubeLoads(c.rows)
	for i := 0; i < c.rounds*len(loads) && ctx.Err() == nil; i++ {
		err = errors.Join(err, c.kubeRound(ctx, c.round(loads[i%len(loads)], i/len(loads))))
	}
	return errors.Join(err, ctx.Err())
}

func (c *comparison) kubeRound(ctx context.Context, r round) error {
	label := ""
	if r.load == "link" {
		label = fmt.Sprintf("links of %v: ", c.roundTrip)
		r.stores[0].roundTrip, r.stores[1].roundTrip = c.roundTrip, c.roundTrip
	}
	rows, err := play(ctx, r, func(ctx context.Context, on *cluster) ([]bench.KubeRow, error) {
		return c.runKubeLoad(ctx, on, r.load)
	})
	if err != nil {
		return err
	}
	for i, ours := range rows[0] {
		c.table.addKubeRow(label+ours.Work, ours, rows[1][i])
	}
	return nil
}

// addKubeRow adds a round of each figure that both stores have.
func (t *table) addKubeRow(label string, ours, theirs bench.KubeRow) {
	if ours.P50 == 0 {
		t.add(label, perSecond, ours.PerSecond, theirs.PerSecond, 0)
	} else {
		t.add(label+": median", nanoseconds, ours.P50*1e6, theirs.P50*1e6, 0)
	}
	if min(tailOf(ours), tailOf(theirs)) > 0 {
		t.add(label+": p99", nanoseconds, tailOf(ours), tailOf(theirs), 0)
	}
	if min(ours.WrittenBytes, theirs.WrittenBytes) > 0 { // a file system in memory counts none
		work, _, _ := strings.Cut(label, ",")
		t.add(work+": bytes to the disks for each", kilobytes, float64(ours.WrittenBytes), float64(theirs.WrittenBytes), 0)
	}
}

// tailOf returns the p99 of a row in nanoseconds, or 0 if the row is too short.
func tailOf(r bench.KubeRow) float64 {
	if !hasTail(r.Ops, r.PerSecond) {
		return 0
	}
	return r.P99 * 1e6
}

func (o options) runKubeLoad(ctx context.Context, c *cluster, load string) (rows []bench.KubeRow, err error) {
	cfg := c.kubeConfig(o.scale)
	cfg.Rows, cfg.WrittenBytes = o.rows, c.writtenBytes
	if !c.isEtcd {
		cfg.SuspendUndo = c.suspendUndo
	}
	if o.tails {
		cfg.LatencySpan = tailSpan
	}
	cfg.Report = func(r bench.KubeRow) {
		if rows = append(rows, r); r.Note != "" {
			fmt.Printf("%s, %s: %s\n", r.Name, c.name, r.Note)
		}
		c.meeting.await()
	}
	err = bench.RunKube(ctx, cfg, load)
	return rows, err
}

// suspendUndo turns Sett's undo window off until resume is called.
func (c *cluster) suspendUndo(ctx context.Context) (resume func() error, err error) {
	change := func(window *time.Duration) (kv.ClusterSettings, error) {
		sett, err := dial(c.nodes[0].URL)
		if err != nil {
			return kv.ClusterSettings{}, err
		}
		defer sett.Close()
		return sett.ChangeSettings(ctx, kv.SettingsChange{UndoWindow: window})
	}
	before, err := change(nil)
	if err == nil {
		_, err = change(new(time.Duration))
	}
	return func() error {
		_, err := change(&before.UndoWindow)
		return err
	}, err
}
