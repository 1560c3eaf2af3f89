package main

import (
	"context"
	"fmt"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	diskValueBytes = 1024
	// diskRest is how long the idle store is observed after each phase, and diskEvery the interval of the measurements.
	diskRest  = 60 * time.Second
	diskEvery = 5 * time.Second
)

// putAll puts -disk megabytes, always under the same keys.
func (s site) putAll(ctx context.Context) error {
	data := dataset{prefix: "disk/", keys: s.disk * 1e6 / diskValueBytes, valueBytes: diskValueBytes}
	_, err := data.load(ctx, s.nodes[0])
	return err
}

// measureDisk puts the data, overwrites it and deletes it, and compacts the history after each step. It prints the disk
// use of the first node and the CPU time of all nodes, also while the store is idle afterwards.
func (s site) measureDisk(ctx context.Context) error {
	fmt.Printf("%d MB in values of %d bytes; MB on disk of one node, and CPU time of all nodes in each step\n", s.disk, diskValueBytes)
	fmt.Printf("%-12s %8s %8s %8s %8s\n", "phase", "time", "data", "log", "cpu")
	c, began, cpu := s.nodes[0], time.Now(), cpuMeter(s.pids)
	report := func(phase string) (kv.Revision, error) {
		status, err := c.Status(ctx)
		if err == nil {
			fmt.Printf("%-12s %7.0fs %8d %8d %7.1fs\n", phase, time.Since(began).Seconds(), status.Disk.DataBytes/1e6, status.Disk.LogBytes/1e6, cpu().Seconds())
		}
		return status.Revision, err
	}
	deleteAll := func(ctx context.Context) error {
		_, err := c.DeleteRange(ctx, kv.AllKeys, client.DeleteRangeOptions{Paged: true})
		return err
	}
	for _, p := range []struct {
		name string
		do   func(context.Context) error
	}{{"put", s.putAll}, {"overwritten", s.putAll}, {"deleted", deleteAll}} {
		if err := p.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		revision, err := report(p.name)
		if err != nil {
			return err
		}
		if _, err := c.Compact(ctx, revision); err != nil {
			return err
		}
		for range diskRest / diskEvery {
			wait.For(ctx, diskEvery)
			if _, err := report("  compacted"); err != nil {
				return err
			}
		}
	}
	return nil
}
