//go:build linux && !race

package clients

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// report has the acknowledged calls of one program, and its last copy.
type report struct {
	Increments int64             `json:"increments"`
	Jobs       int64             `json:"jobs"`
	Copy       map[string]string `json:"copy"`
}

// The program of each language increments app/counters/NAME, adds numbered jobs, works on them, and keeps a copy of
// app/NAME/. The result of a job is an increment of its own key. When the copy has the key stop, the program ends its
// increments and additions, and writes app/stopped/NAME. When it has the key end, it writes app/reports/NAME.
func TestEachCallCountsOnceWhileLeadersAreKilled(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dirs := []string{python.workspace(t), javascript.workspace(t)}
	c := startCluster(t, 3)
	for i, l := range languages {
		procs.Spawn(t, c.program(l, dirs[i], "scenario"))
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := c.runScenario(t.Context()); t.Context().Err() == nil {
			t.Errorf("the scenario in Go has ended: %v", err)
		}
	})
	names := []string{"go", python.name, javascript.name}
	for range 3 {
		c.awaitIncrements(t, names)
		c.restartLeader(t)
	}
	c.awaitIncrements(t, names)
	signal := func(key string) {
		for _, name := range names {
			_, err := c.Put(t.Context(), "app/"+name+"/"+key, nil, client.WriteOptions{})
			must(t, err)
		}
	}
	signal("stop")
	c.awaitKeys(t, "app/stopped/", 3)
	for _, name := range names {
		c.awaitKeys(t, "app/"+name+"/queue/", 0)
	}
	signal("end")
	c.awaitKeys(t, "app/reports/", 3)
	for _, name := range names {
		c.judge(t, name)
	}
}

func (c *cluster) judge(t *testing.T, name string) {
	var r report
	must(t, json.Unmarshal([]byte(c.read(t, "app/reports/")["app/reports/"+name]), &r))
	t.Logf("%s has made %d increments and %d jobs", name, r.Increments, r.Jobs)
	if got := c.counter(t, name); got != r.Increments {
		t.Errorf("%s has made %d increments, but its counter is %d", name, r.Increments, got)
	}
	prefix := "app/" + name + "/"
	want := map[string]string{prefix + "stop": "", prefix + "end": ""}
	for n := range r.Jobs {
		want[fmt.Sprint(prefix, "results/", n)] = "1"
	}
	stored := c.read(t, prefix)
	if r.Jobs == 0 || !maps.Equal(stored, want) {
		t.Errorf("%s has added %d jobs, but the store has %v", name, r.Jobs, stored)
	}
	if !maps.Equal(r.Copy, stored) {
		t.Errorf("the copy of %s is %v, but the store has %v", name, r.Copy, stored)
	}
}

func (c *cluster) read(t *testing.T, prefix string) map[string]string {
	scan, err := c.Scan(t.Context(), kv.PrefixRange(prefix), client.ScanOptions{})
	must(t, err)
	defer scan.Close()
	values := map[string]string{}
	for scan.Next(t.Context()) {
		values[scan.Item().Key] = string(scan.Item().Value)
	}
	must(t, scan.Err())
	return values
}

func (c *cluster) counter(t *testing.T, name string) int64 {
	n, _ := strconv.ParseInt(c.read(t, "app/counters/")["app/counters/"+name], 10, 64) // 0 while it is absent
	return n
}

// awaitIncrements returns when all programs are busy, so that the next kill hits their calls.
func (c *cluster) awaitIncrements(t *testing.T, names []string) {
	for _, name := range names {
		goal := c.counter(t, name) + 30
		await(t, "increments of "+name, func(context.Context) error {
			if n := c.counter(t, name); n < goal {
				return fmt.Errorf("the counter is %d, want %d", n, goal)
			}
			return nil
		})
	}
}

func (c *cluster) restartLeader(t *testing.T) {
	await(t, "a leader", func(ctx context.Context) error {
		info, err := c.admin.Cluster(ctx)
		i := slices.IndexFunc(c.Nodes, func(n *procs.Node) bool { return n.ID == info.Leader })
		if i < 0 {
			return errors.Join(err, errors.New("there is none"))
		}
		c.Nodes[i].Kill()
		must(t, c.Nodes[i].Start())
		return nil
	})
}

// runScenario is the program in Go. Its workers go on until ctx ends.
func (c *cluster) runScenario(ctx context.Context) error {
	const prefix = "app/go/"
	all, ctx := errgroup.WithContext(ctx)
	queue := c.Queue(prefix + "queue")
	var stopped atomic.Bool
	var increments, jobs atomic.Int64
	var writers sync.WaitGroup
	repeat := func(count *atomic.Int64, step func() error) {
		writers.Add(1)
		all.Go(func() error {
			defer writers.Done()
			for ; !stopped.Load(); count.Add(1) {
				if err := step(); err != nil {
					return err
				}
			}
			return nil
		})
	}
	for range 8 {
		repeat(&increments, func() error {
			_, err := c.Incr(ctx, "app/counters/go", 1, client.WriteOptions{})
			return err
		})
	}
	repeat(&jobs, func() error {
		_, err := queue.Add(ctx, fmt.Append(nil, jobs.Load()), client.OnceOptions{})
		return err
	})
	all.Go(func() error {
		return queue.Work(ctx, client.WorkOptions{Concurrency: 4}, func(_ context.Context, j kv.Job) ([]kv.Op, error) {
			return []kv.Op{{Kind: kv.OpIncr, Key: prefix + "results/" + string(j.Value), By: 1}}, nil
		})
	})
	all.Go(func() error {
		w, err := c.Watch(ctx, kv.PrefixRange(prefix), client.WatchOptions{Initial: true})
		if err != nil {
			return err
		}
		defer w.Close()
		values := map[string]string{}
		if err := follow(ctx, w, values, prefix+"stop"); err != nil {
			return err
		}
		stopped.Store(true)
		writers.Wait()
		_, err = c.Put(ctx, "app/stopped/go", nil, client.WriteOptions{})
		if err := errors.Join(err, follow(ctx, w, values, prefix+"end")); err != nil {
			return err
		}
		text, _ := json.Marshal(report{increments.Load(), jobs.Load(), values}) // these types can't fail
		_, err = c.Put(ctx, "app/reports/go", text, client.WriteOptions{})
		return err
	})
	return all.Wait()
}

// follow applies the batches of w to values, until they have the key last.
func follow(ctx context.Context, w *client.Watcher, values map[string]string, last string) error {
	for found := false; !found; _, found = values[last] {
		batch, err := w.Next(ctx)
		if err != nil {
			return err
		}
		if batch.Reset {
			clear(values)
		}
		for _, e := range batch.Events {
			if e.Type == kv.EventPut {
				values[e.Item.Key] = string(e.Item.Value)
			} else {
				delete(values, e.Item.Key)
			}
		}
	}
	return nil
}
