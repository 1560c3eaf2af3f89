package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

const (
	diskValueBytes = 1024
	// diskRest is how long the idle store is observed after each phase, and diskEvery the interval of the measurements.
	diskRest  = 60 * time.Second
	diskEvery = 5 * time.Second
)

// diskStatus has the fields of a node's status that measureDisk uses.
type diskStatus struct {
	Revision uint64 `json:"revision"`
	Disk     struct {
		DataBytes    uint64 `json:"data_bytes"`
		WALBytes     uint64 `json:"wal_bytes"`
		LogBytes     uint64 `json:"log_bytes"`
		OtherBytes   uint64 `json:"other_bytes"`
		LiveBytes    uint64 `json:"live_bytes"`
		HistoryBytes uint64 `json:"history_bytes"`
	} `json:"disk"`
}

// used returns the disk space that the node uses, and kept the size of what it has to keep.
func (s diskStatus) used() uint64 { return s.Disk.DataBytes + s.Disk.LogBytes + s.Disk.OtherBytes }
func (s diskStatus) kept() uint64 { return s.Disk.LiveBytes + s.Disk.HistoryBytes }

// diskFixedBytes and diskFactor bound the disk use: diskFactor times the kept bytes, and diskFixedBytes.
const (
	diskFixedBytes = 300_000_000
	diskFactor     = 3
)

// measureOverwrites overwrites o.disk megabytes o.overwrites times without a pause, with a retention of 10 s. It prints for
// each round the highest disk use of any node, what that node had to keep at that moment, and the highest share of the
// bound that any node used.
func measureOverwrites(ctx context.Context, o options, urls []string) error {
	if err := call(ctx, http.MethodPut, urls[0]+"/v1/cluster/settings", []byte(`{"history_retention":"10s"}`), nil); err != nil {
		return err
	}
	load := lines{prefix: "disk/", keys: o.disk * 1_000_000 / diskValueBytes, valueBytes: diskValueBytes}
	fmt.Printf("%d MB in values of %d bytes, overwritten %d times; MB on the disk of one node at the moment of its highest use\n", o.disk, diskValueBytes, o.overwrites)
	fmt.Printf("%5s %6s %6s %8s %6s %6s %6s %6s %22s\n", "round", "time", "live", "history", "tables", "wal", "log", "sum", "highest share of bound")
	for round := range o.overwrites {
		began := time.Now()
		done := make(chan error, 1)
		go func() { _, err := bulk(ctx, urls[0], load); done <- err }()
		var worst diskStatus
		share := 0.0
		tick := time.NewTicker(time.Second)
		for running := true; running; {
			select {
			case <-tick.C:
			case err := <-done:
				if err != nil {
					tick.Stop()
					return fmt.Errorf("round %d: %w", round+1, err)
				}
				running = false
			}
			for _, url := range urls {
				var s diskStatus
				if err := call(ctx, http.MethodGet, url+"/v1/status", nil, &s); err != nil {
					tick.Stop()
					return err
				}
				share = max(share, float64(s.used())/float64(diskFactor*s.kept()+diskFixedBytes))
				if s.used() > worst.used() {
					worst = s
				}
			}
		}
		tick.Stop()
		d := worst.Disk
		fmt.Printf("%5d %5.0fs %6d %8d %6d %6d %6d %6d %22.2f\n", round+1, time.Since(began).Seconds(), d.LiveBytes/1_000_000, d.HistoryBytes/1_000_000,
			(d.DataBytes-d.WALBytes)/1_000_000, d.WALBytes/1_000_000, d.LogBytes/1_000_000, worst.used()/1_000_000, share)
	}
	return nil
}

// measureDisk puts o.disk megabytes, overwrites them and deletes them, and compacts the history after each step. It
// prints the disk use of the first node and the CPU time of all nodes, also while the store is idle afterwards.
func measureDisk(ctx context.Context, o options, urls []string, pids []int) error {
	load := lines{prefix: "disk/", keys: o.disk * 1_000_000 / diskValueBytes, valueBytes: diskValueBytes}
	put := func() error { _, err := bulk(ctx, urls[0], load); return err }
	fmt.Printf("%d MB in values of %d bytes; MB on disk of one node, and CPU time of all nodes in each step\n", o.disk, diskValueBytes)
	fmt.Printf("%-12s %8s %8s %8s %8s\n", "phase", "time", "data", "log", "cpu")
	began, cpu := time.Now(), cpuTime(pids)
	sample := func(phase string) error {
		var s diskStatus
		if err := call(ctx, http.MethodGet, urls[0]+"/v1/status", nil, &s); err != nil {
			return err
		}
		now := cpuTime(pids)
		fmt.Printf("%-12s %7.0fs %8d %8d %7.1fs\n", phase, time.Since(began).Seconds(), s.Disk.DataBytes/1_000_000, s.Disk.LogBytes/1_000_000, (now - cpu).Seconds())
		cpu = now
		return nil
	}
	for _, p := range []struct {
		name string
		do   func() error
	}{
		{"put", put}, {"overwritten", put},
		{"deleted", func() error { return call(ctx, http.MethodDelete, urls[0]+"/v1/kv?all=true", nil, nil) }},
	} {
		if err := p.do(); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		if err := sample(p.name); err != nil {
			return err
		}
		var s diskStatus
		if err := call(ctx, http.MethodGet, urls[0]+"/v1/status", nil, &s); err != nil {
			return err
		}
		if err := call(ctx, http.MethodPost, urls[0]+"/v1/compact", fmt.Appendf(nil, `{"revision":%d}`, s.Revision), nil); err != nil {
			return err
		}
		tick := time.NewTicker(diskEvery)
		for rest := time.Duration(0); rest < diskRest; rest += diskEvery {
			select {
			case <-tick.C:
			case <-ctx.Done():
				tick.Stop()
				return ctx.Err()
			}
			if err := sample("  compacted"); err != nil {
				return err
			}
		}
		tick.Stop()
	}
	return nil
}

// call sends one request and decodes the JSON response into out, unless out is nil.
func call(ctx context.Context, method, url string, body []byte, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %d %s", method, url, resp.StatusCode, b)
	}
	if err == nil && out != nil {
		err = json.Unmarshal(b, out)
	}
	return err
}
