package main

import (
	"context"
	"fmt"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

const (
	diskValueBytes = 1024
	// diskRest is how long the idle store is observed after each phase, and diskEvery the interval of the measurements.
	diskRest  = 60 * time.Second
	diskEvery = 5 * time.Second
	// diskFixedBytes and diskFactor bound the disk use: diskFactor times the kept bytes, and diskFixedBytes.
	diskFixedBytes = 300_000_000
	diskFactor     = 3
)

// used returns the disk space that a node uses, and kept the size of what it has to keep.
func used(d kv.DiskStatus) uint64 { return d.DataBytes + d.LogBytes + d.OtherBytes }
func kept(d kv.DiskStatus) uint64 { return d.LiveBytes + d.HistoryBytes }

// putAll puts -disk megabytes, always under the same keys.
func (s site) putAll(ctx context.Context) error {
	data := dataset{prefix: "disk/", keys: s.disk * 1e6 / diskValueBytes, valueBytes: diskValueBytes}
	_, err := data.load(ctx, s.nodes[0])
	return err
}

// measureOverwrites overwrites the data again and again without a pause, with a retention of 10 s. It prints for
// each round the highest disk use of any node, what that node had to keep at that moment, and the highest share of the
// bound that any node used.
func (s site) measureOverwrites(ctx context.Context) error {
	change := kv.SettingsChange{HistoryRetention: new(10 * time.Second)}
	if _, err := s.nodes[0].ChangeSettings(ctx, change); err != nil {
		return err
	}
	fmt.Printf("%d MB in values of %d bytes, overwritten %d times; MB on the disk of one node at the moment of its highest use\n", s.disk, diskValueBytes, s.overwrites)
	fmt.Printf("%5s %6s %6s %8s %6s %6s %6s %6s %22s\n", "round", "time", "live", "history", "tables", "wal", "log", "sum", "highest share of bound")
	for round := range s.overwrites {
		began, done := time.Now(), make(chan error, 1)
		go func() { done <- s.putAll(ctx) }()
		var worst kv.DiskStatus
		share := 0.0
		for running := true; running; {
			select {
			case <-time.After(time.Second):
			case err := <-done:
				if err != nil {
					return fmt.Errorf("round %d: %w", round+1, err)
				}
				running = false
			}
			for _, c := range s.nodes {
				status, err := c.Status(ctx)
				if err != nil {
					return err
				}
				share = max(share, float64(used(status.Disk))/float64(diskFactor*kept(status.Disk)+diskFixedBytes))
				if used(status.Disk) > used(worst) {
					worst = status.Disk
				}
			}
		}
		fmt.Printf("%5d %5.0fs %6d %8d %6d %6d %6d %6d %22.2f\n", round+1, time.Since(began).Seconds(), worst.LiveBytes/1e6, worst.HistoryBytes/1e6,
			(worst.DataBytes-worst.WALBytes)/1e6, worst.WALBytes/1e6, worst.LogBytes/1e6, used(worst)/1e6, share)
	}
	return nil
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
		_, err := c.DeleteRange(ctx, kv.Range{}, client.DeleteRangeOptions{Paged: true})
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
			sleep.For(ctx, diskEvery)
			if _, err := report("  compacted"); err != nil {
				return err
			}
		}
	}
	return nil
}
