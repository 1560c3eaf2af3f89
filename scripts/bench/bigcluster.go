package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/internal/wait"
)

// bigPeriod has the figures of a period of the big cluster, or of all periods.
type bigPeriod struct {
	writes, events bench.KubeRow
	// anon, resident and disk are the most bytes that any node has had.
	// They are sampled every second. Resident memory includes mapped files, and anonymous memory does not.
	anon, resident, disk float64
	work                 bigWork
}

// bigWork is the CPU time of all nodes, and the bytes that they have sent towards their disks.
type bigWork struct {
	cpu     time.Duration
	written int64
}

func (c *cluster) bigWork() bigWork { return bigWork{cpuTime(c.pids()), c.writtenBytes()} }

func (w bigWork) since(earlier bigWork) bigWork {
	return bigWork{w.cpu - earlier.cpu, w.written - earlier.written}
}

type bigColumn struct {
	name  string
	unit  unit
	value float64
}

func (c bigColumn) cell() string {
	if c.value == 0 {
		return ""
	}
	return c.unit.format(c.value)
}

func (p bigPeriod) columns() []bigColumn {
	writes := float64(max(p.writes.Ops, 1))
	return []bigColumn{
		{"updates", perSecond, p.writes.PerSecond},
		{"write, median", nanoseconds, p.writes.P50 * 1e6}, {"write, p99", nanoseconds, tailOf(p.writes)},
		{"event, median", nanoseconds, p.events.P50 * 1e6}, {"event, p99", nanoseconds, tailOf(p.events)},
		{"event, longest", nanoseconds, p.events.Max * 1e6},
		{"anonymous memory", mebibytes, p.anon}, {"resident memory", mebibytes, p.resident}, {"disk", mebibytes, p.disk},
		{"CPU for a write", nanoseconds, float64(p.work.cpu) / writes},
		{"bytes to the disks for a write", kilobytes, float64(p.work.written) / writes},
	}
}

func (p *bigPeriod) raise(anon, resident, disk float64) {
	p.anon, p.resident, p.disk = max(p.anon, anon), max(p.resident, resident), max(p.disk, disk)
}

// measureBigCluster runs the big cluster on Sett, and then on the other store if there is one.
func measureBigCluster(ctx context.Context, o options) error {
	stores := o.stores()
	ours, err := o.runBigCluster(ctx, stores[0])
	if stores[1].path == "" || ctx.Err() != nil {
		return err
	}
	theirs, theirErr := o.runBigCluster(ctx, stores[1])
	if ours.writes.Ops > 0 && theirs.writes.Ops > 0 {
		var t table
		for i, c := range ours.columns() {
			if other := theirs.columns()[i]; min(c.value, other.value) > 0 {
				t.add(c.name, c.unit, c.value, other.value, 0)
			}
		}
		fmt.Print("\n", t.markdown(stores))
	}
	return errors.Join(err, theirErr)
}

// runBigCluster prints a line for the creation of the pods, one for each period, and one for all periods, which it returns.
func (o options) runBigCluster(ctx context.Context, s store) (whole bigPeriod, err error) {
	s.profiled = !s.isEtcd
	c, err := s.start(ctx, o.nodes)
	if err != nil {
		return whole, err
	}
	defer c.stop()
	var mu sync.Mutex
	var now bigPeriod
	sample := func() {
		for _, n := range c.nodes {
			disk, _ := diskBytes(n.Dir) // the load fails too if the directory is gone
			mu.Lock()
			now.raise(anonBytes(n.Pid()), float64(memoryOf(n.Pid(), "VmRSS:")<<10), float64(disk))
			mu.Unlock()
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var sampler sync.WaitGroup
	defer sampler.Wait()
	defer cancel()
	sampler.Go(func() {
		for wait.For(ctx, time.Second) {
			sample()
		}
	})

	fmt.Print("\n", markdownHead(append([]string{s.name, "errors"}, mapped(whole.columns(), func(c bigColumn) string { return c.name })...)...))
	cfg := c.kubeConfig(o.scale)
	cfg.Rows, cfg.Pods, cfg.Rate, cfg.Duration = []string{bench.KubeBig}, o.pods, o.rate, o.bigCluster
	last := c.bigWork()
	created := last
	cfg.Report = func(r bench.KubeRow) {
		sample()
		mu.Lock()
		defer mu.Unlock()
		label := fmt.Sprintf("until %.0f s", r.Until)
		total := c.bigWork()
		now.work = total.since(last)
		switch {
		case r.Name == "big/write": // the events of the period follow
			now.writes = r
			return
		case r.Name == "big/create":
			now.writes, label = r, fmt.Sprintf("creating %d pods", r.Ops)
			created = total
		case r.Until > 0:
			now.events = r
			whole.raise(now.anon, now.resident, now.disk)
		default:
			whole.writes, whole.events = now.writes, r
			whole.work = total.since(created)
			now, label = whole, "all periods"
		}
		fmt.Print(markdownRow(append([]string{label, fmt.Sprint(now.writes.Errors)}, mapped(now.columns(), bigColumn.cell)...)...))
		now, last = bigPeriod{}, total
	}
	if err := bench.RunKube(ctx, cfg, bench.KubeBig); err != nil {
		return whole, fmt.Errorf("%s: %w\nthe last output of its first node:\n%s", s.name, err, c.nodes[0].Tail(5))
	}
	return whole, nil
}
