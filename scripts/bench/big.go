package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
)

const (
	bigValueBytes = 4096
	// bigChanged is the number of keys that change between two backups.
	bigChanged = 10_000
)

// measureBig fills three nodes with a gigabyte, then with o.big of them, and measures at both sizes what should not
// depend on the size: random reads, Raft snapshots beside writes, an increment of a backup. Then it reads all data once,
// kills a node and starts it again, and lets another one begin with an empty disk while clients write.
func measureBig(ctx context.Context, o options) error {
	data, err := os.MkdirTemp("", "sett-bench")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(data) }() // an error can only leave files in the temporary directory
	servers, urls, err := startServers(ctx, o.sett, data)
	defer killAll(servers)
	if err != nil {
		return err
	}
	o.valueBytes, o.keys = bigValueBytes, 0
	for _, gigabytes := range []int{1, o.big} {
		more := lines{prefix: "bench/", first: o.keys, keys: gigabytes*1_000_000_000/bigValueBytes - o.keys, valueBytes: bigValueBytes}
		took, err := bulk(ctx, urls[0], more)
		if err != nil {
			return err
		}
		o.keys += more.keys
		fmt.Printf("\n%d GB, %d keys: the last %d loaded in %v, %.1f MB a second\n", gigabytes, o.keys, more.keys, took.Round(time.Second),
			float64(more.keys)*bigValueBytes/1e6/took.Seconds())
		if err := measureAtSize(ctx, o, urls, filepath.Join(data, strconv.Itoa(gigabytes)+".backup")); err != nil {
			return err
		}
	}
	if err := streamAll(ctx, o, urls[:1]); err != nil {
		return err
	}
	if err := restartAll(ctx, o, servers[:1], urls); err != nil {
		return err
	}
	return replaceDisk(ctx, o, servers[2], urls[:2], filepath.Join(data, "node3"))
}

// measureAtSize measures what should take as long with much data as with little.
func measureAtSize(ctx context.Context, o options, urls []string, backup string) error {
	m := measurement{op: getLinearizable, urls: urls, clients: 16, options: o}
	r := m.run(ctx)
	fmt.Printf("random gets by %d clients: %.0f a second, p50 %v, p99 %v, %d errors\n", m.clients, r.perSecond(), r.quantile(0.5), r.quantile(0.99), r.errors)

	before, err := snapshotTimes(ctx, urls)
	if err != nil {
		return err
	}
	m.op, m.options.duration = put, 45*time.Second
	r = m.run(ctx)
	after, err := snapshotTimes(ctx, urls)
	if err != nil {
		return err
	}
	fmt.Printf("puts by %d clients: %.0f a second, p50 %v, p99 %v, %d errors; meanwhile %.0f Raft snapshots took %.1f ms each\n", m.clients, r.perSecond(),
		r.quantile(0.5), r.quantile(0.99), r.errors, after.count-before.count, 1000*(after.seconds-before.seconds)/(after.count-before.count))

	var s diskStatus
	if err := call(ctx, "GET", urls[0]+"/v1/status", nil, &s); err != nil {
		return err
	}
	if _, err := bulk(ctx, urls[0], lines{prefix: "bench/", first: o.keys / 2, keys: bigChanged, valueBytes: bigValueBytes}); err != nil {
		return err
	}
	began := time.Now()
	save := exec.CommandContext(ctx, o.sett, "snapshot", "save", backup, "--since", strconv.FormatUint(s.Revision, 10), "--endpoints", urls[1])
	if out, err := save.CombinedOutput(); err != nil {
		return fmt.Errorf("snapshot save: %w: %s", err, out)
	}
	fmt.Printf("a backup of the %d keys that changed since revision %d took %v\n", bigChanged, s.Revision, time.Since(began).Round(time.Millisecond))
	return nil
}

// phaseTimes are the number and the total duration of some work of all nodes.
type phaseTimes struct{ count, seconds float64 }

func snapshotTimes(ctx context.Context, urls []string) (t phaseTimes, err error) {
	for _, url := range urls {
		count, _, countErr := blackbox.Metric(ctx, url, `sett_phase_seconds_count{phase="snapshot"}`)
		seconds, _, err := blackbox.Metric(ctx, url, `sett_phase_seconds_sum{phase="snapshot"}`)
		if err := errors.Join(countErr, err); err != nil {
			return t, err
		}
		t.count, t.seconds = t.count+count, t.seconds+seconds
	}
	return t, nil
}

// replaceDisk empties the disk of s and waits, while clients write through the other nodes, until s has all data again
// and votes.
func replaceDisk(ctx context.Context, o options, s *server, others []string, dir string) error {
	s.kill()
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	load, stop := context.WithCancel(ctx)
	defer stop()
	o.duration = time.Hour // until stop is called
	written := make(chan result, 1)
	go func() { written <- measurement{op: put, urls: others, clients: 4, options: o}.run(load) }()
	began := time.Now()
	if err := s.start(); err != nil {
		return err
	}
	soon, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	if err := blackbox.AwaitReady(soon, s.url); err != nil {
		return err
	}
	if _, err := blackbox.AwaitVoters(soon, others, 3); err != nil {
		return err
	}
	took := time.Since(began)
	stop()
	r := <-written
	fmt.Printf("a node with an empty disk votes again after %v; meanwhile %.0f puts a second, p99 %v, %d errors\n", took.Round(time.Second), r.perSecond(), r.quantile(0.99), r.errors)
	return nil
}
