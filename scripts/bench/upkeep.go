package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

const (
	// overwriteClients is the most overwrites in flight.
	overwriteClients = 64
	// compactEvery is the time between two compactions of the history during overwrites.
	compactEvery = 10 * time.Second
	// spareBytes and diskFactor are the rule of docs/run/sizing.md.
	spareBytes, diskFactor = 2 << 30, 3
)

// withOverwrites fills a new cluster, and calls measure while clients overwrite random keys at the leader.
func (o options) withOverwrites(
	ctx context.Context, nodes int, gigabytes float64, measure func(*cluster, *client.Client) error,
) error {
	s := o.store()
	s.memoryMiB, s.profiled = o.big.memoryMiB, true
	c, err := s.start(ctx, nodes)
	if err != nil {
		return err
	}
	defer c.stop()
	if err := c.sortLeaderFirst(ctx); err != nil {
		return err
	}
	leader, err := dial(c.nodes[0].URL)
	if err != nil {
		return err
	}
	defer leader.Close()
	data := dataset{prefix: "big/", valueBytes: o.big.valueBytes, grow: randomBytes, binary: true}
	data.keys = max(1, int(gigabytes*1e9)/data.valueBytes)
	took, err := data.load(ctx, leader)
	if err != nil {
		return err
	}
	fmt.Printf("%g GB: %d keys loaded in %v\n", gigabytes, data.keys, took.Round(time.Second))
	stop := inBackground(ctx, bareHTTP(c.urls()[:1]), bench.Load{
		Prefix: data.prefix, Keys: data.keys, ValueBytes: data.valueBytes, Mix: put.mix,
		Clients: overwriteClients, Rate: float64(o.rate),
	})
	before := c.bigWork()
	err = measure(c, leader)
	r, failed := stop()
	work, writes := c.bigWork().since(before), float64(max(r.Count, 1))
	fmt.Printf("%g GB: the overwrites: %s; each took %s of CPU, and sent %s to the disks\n", gigabytes, describe(r),
		nanoseconds.format(float64(work.cpu)/writes), kilobytes.format(float64(work.written)/writes))
	return errors.Join(err, failed, r.FirstError)
}

// measureReplace empties a follower under load, and measures the time until it is ready and votes again.
func measureReplace(ctx context.Context, o options) error {
	return o.withOverwrites(ctx, 3, o.big.replace, func(c *cluster, _ *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
		defer cancel()
		n := c.nodes[2]
		n.Kill()
		if err := os.RemoveAll(n.Dir); err != nil {
			return err
		}
		if err := n.Start(); err != nil {
			return err
		}
		var pid atomic.Int64
		pid.Store(int64(n.Pid()))
		stop := observe(&pid)
		err := awaitReplaced(ctx, n, c.urls()[:1])
		cost := stop(1)
		if err == nil {
			fmt.Printf("%g GB: an emptied node is ready and votes after %v, with at most %d MiB\n",
				o.big.replace, cost.took.Round(100*time.Millisecond), cost.memoryMiB(1))
		}
		return err
	})
}

// awaitReplaced waits for readiness first, because until then the leader may still list the node's former self.
func awaitReplaced(ctx context.Context, n *procs.Node, leader []string) error {
	if err := blackbox.AwaitReady(ctx, n.URL); err != nil {
		return err
	}
	_, err := blackbox.AwaitVoters(ctx, leader, 3)
	return err
}

// diskUse describes a node at one moment.
type diskUse struct {
	disk int64
	// needed is the sum of the data and the history.
	needed, merges float64
}

func (u diskUse) allowed() int64 { return int64(diskFactor*u.needed) + spareBytes }

func diskUseOf(ctx context.Context, n *procs.Node) (u diskUse, err error) {
	metric := func(name string) float64 {
		value, present, failed := blackbox.Metric(ctx, n.URL, name)
		if failed == nil && !present {
			failed = fmt.Errorf("%s has no metric %s", n.ID, name)
		}
		err = cmp.Or(err, failed)
		return value
	}
	u.disk, err = diskBytes(n.Dir)
	u.needed = metric("sett_live_bytes") + metric("sett_history_bytes")
	u.merges = metric("sett_data_merges_total")
	return u, err
}

// measureOverwrites follows the disk of one node through two full merges that begin under load. It fails if the disk
// exceeds the manual's sizing.
func measureOverwrites(ctx context.Context, o options) error {
	return o.withOverwrites(ctx, 1, o.big.overwrite, func(c *cluster, node *client.Client) error {
		first, err := diskUseOf(ctx, c.nodes[0])
		now, highest := first, first
		began, compacted := time.Now(), time.Now()
		for err == nil && now.merges < first.merges+2 && wait.For(ctx, time.Second) {
			merges := now.merges
			now, err = diskUseOf(ctx, c.nodes[0])
			if now.disk > highest.disk {
				highest = now
			}
			if now.merges > merges {
				fmt.Printf("a full merge has ended after %v, and left %d MiB\n", time.Since(began).Round(time.Second), now.disk>>20)
			}
			if err == nil && time.Since(compacted) > compactEvery {
				compacted, err = time.Now(), compactHistory(ctx, node)
			}
		}
		fmt.Printf("%g GB: the disk had %d MiB after the load, and at most %d MiB; the sizing allows %d MiB "+
			"for the %.0f MiB of data and history at that time\n",
			o.big.overwrite, first.disk>>20, highest.disk>>20, highest.allowed()>>20, highest.needed/(1<<20))
		if highest.disk > highest.allowed() {
			err = errors.Join(err, errors.New("the disk has exceeded the sizing"))
		}
		return cmp.Or(err, ctx.Err())
	})
}

func compactHistory(ctx context.Context, c *client.Client) error {
	status, err := c.Status(ctx)
	if err == nil {
		_, err = c.Compact(ctx, status.Revision)
	}
	return err
}
