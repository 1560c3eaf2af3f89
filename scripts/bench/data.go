package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
)

// measureData measures operations on much data: a bulk load of -data keys, a stream of all keys, pages of 1000 keys,
// writes with and without watchers, and writes while all keys of a load expire at once.
func (s site) measureData(ctx context.Context) error {
	steps := map[string]func(context.Context) error{
		"load": s.loadBulk, "stream": s.streamAll, "pages": s.readPages,
		"watched": s.writeWatched, "expiry": s.writeExpiring,
	}
	for name := range strings.SplitSeq(s.steps, ",") {
		step := steps[name]
		if step == nil {
			return fmt.Errorf("--steps: there is no step %q", name)
		}
		if err := step(ctx); err != nil {
			return err
		}
		printMemory("then", s.pids)
	}
	return nil
}

// loaded returns the keys that the step load sends through a node.
func (s site) loaded(node int) dataset {
	prefix := fmt.Sprintf("load/%d/", node)
	return dataset{prefix: prefix, keys: s.dataKeys, valueBytes: s.valueBytes, seed: uint64(node)}
}

func (s site) loadBulk(ctx context.Context) error {
	for i, c := range s.nodes {
		took, err := s.loaded(i).load(ctx, c)
		if err != nil {
			return err
		}
		fmt.Printf("bulk load through node %d: %d keys in %v, %.0f keys/s\n", i+1, s.dataKeys, took.Round(time.Millisecond), float64(s.dataKeys)/took.Seconds())
	}
	return nil
}

func (s site) streamAll(ctx context.Context) error {
	for i, url := range s.urls {
		began := time.Now()
		got, err := download(ctx, url+"/v1/kv", streamed, 0)
		if err != nil {
			return err
		}
		if !bytes.Contains(got.tail, []byte(`"end":true`)) {
			return fmt.Errorf("the stream ended with %q", got.tail)
		}
		took := time.Since(began)
		fmt.Printf("stream from node %d: %d MB in %v, %.0f MB/s\n", i+1, got.size/1e6, took.Round(time.Millisecond), float64(got.size)/1e6/took.Seconds())
	}
	return nil
}

func (s site) readPages(ctx context.Context) error {
	var took []time.Duration
	for i := range 200 {
		node, began := i%len(s.urls), time.Now()
		from := s.loaded(node).key(i * 7919 % max(1, s.dataKeys-1000))
		got, err := download(ctx, s.urls[node]+"/v1/kv?limit=1000&start="+from, "*/*", 0)
		if err != nil || got.size < 1000 {
			return fmt.Errorf("a page of %d bytes: %w", got.size, err)
		}
		took = append(took, time.Since(began).Round(10*time.Microsecond))
	}
	fmt.Printf("pages of 1000 keys: p50 %v, p99 %v\n", quantile(took, 0.5), quantile(took, 0.99))
	return nil
}

// writeExpiring measures puts while -data other keys expire at once.
func (s site) writeExpiring(ctx context.Context) error {
	at := time.Now().Add(s.duration + time.Minute + time.Duration(s.dataKeys/10_000)*time.Second)
	due := dataset{prefix: "due/", keys: s.dataKeys, valueBytes: s.valueBytes}
	due.members = fmt.Sprintf(`,"expires_at":%q`, at.UTC().Format(time.RFC3339Nano))
	if _, err := due.load(ctx, s.nodes[0]); err != nil {
		return err
	}
	// The comparison uses the same data, and starts after the background work of the load has ended.
	sleep.For(ctx, time.Until(at)-s.duration-5*time.Second)
	free, err := s.puts(ctx)
	if err != nil {
		return err
	}
	sleep.For(ctx, time.Until(at)+500*time.Millisecond)
	busy, err := s.puts(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("puts by %d clients: %s; while %d keys expire: %s (ratio of p99 %.2f)\n",
		s.mostClients(), describe(free), s.dataKeys, describe(busy), float64(busy.P99)/float64(free.P99))
	return nil
}

// writeWatched measures puts with and without watchers of the written keys, in alternate rounds.
func (s site) writeWatched(ctx context.Context) error {
	var ratios []float64
	for range s.rounds {
		ratio, err := s.putBesideWatchers(ctx, s.watchers, "")
		if err != nil {
			return err
		}
		ratios = append(ratios, ratio)
	}
	fmt.Printf("writes beside watchers: %.2f of those without (median of %d)\n", median(ratios), len(ratios))
	return nil
}

// measureIdle measures the cost of watches of keys that nobody writes.
func (s site) measureIdle(ctx context.Context) error {
	_, err := s.putBesideWatchers(ctx, s.idle, "idle/")
	return err
}

// putBesideWatchers measures puts alone, and then beside n watches of a prefix. It returns the ratio of their rates.
func (s site) putBesideWatchers(ctx context.Context, n int, prefix string) (float64, error) {
	free, err := s.puts(ctx)
	if err != nil {
		return 0, err
	}
	printMemory("before", s.pids)
	watching, stop := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	var gotBytes atomic.Int64
	began := time.Now()
	for i := range n {
		events, err := open(watching, s.urls[i%len(s.urls)]+"/v1/watch?prefix="+prefix, "*/*")
		if err != nil {
			return 0, err
		}
		readers.Go(func() {
			defer events.Close()
			buf := make([]byte, 64<<10)
			for k, err := events.Read(buf); err == nil; k, err = events.Read(buf) {
				gotBytes.Add(int64(k))
			}
		})
	}
	fmt.Printf("%d watches opened in %v\n", n, time.Since(began).Round(time.Millisecond))
	printMemory("with them", s.pids)
	watched, err := s.puts(ctx)
	if err != nil {
		return 0, err
	}
	printMemory("after writes beside them", s.pids)
	ratio := watched.PerSecond / free.PerSecond
	fmt.Printf("puts by %d clients: %.0f/s alone, %.0f/s beside %d watchers (which got %d MB): %.2f\n",
		s.mostClients(), free.PerSecond, watched.PerSecond, n, gotBytes.Load()/1e6, ratio)
	return ratio, nil
}

const (
	// flatValueBytes is the size of the values that are streamed.
	flatValueBytes = 4096
	// flatParts is the number of parts into which a stream's time is divided. The memory of each part is printed.
	flatParts = 5
)

// measureFlat streams -flat gigabytes in and out with the command line client, through the last node. It prints the
// memory of all processes for each part of the time.
func (s site) measureFlat(ctx context.Context) error {
	url := s.urls[len(s.urls)-1]
	data := dataset{prefix: "flat/", keys: int(s.flat * 1e9 / flatValueBytes), valueBytes: flatValueBytes}
	in := exec.CommandContext(ctx, s.sett, "import", "--endpoints", url)
	in.Stdin = data.lines()
	if err := s.runSampled(fmt.Sprintf("%g GB in", s.flat), in); err != nil {
		return err
	}
	out := exec.CommandContext(ctx, s.sett, "export", "--endpoints", url, "--prefix", data.prefix)
	out.Stdout = io.Discard
	return s.runSampled(fmt.Sprintf("%g GB out", s.flat), out)
}

// runSampled runs a command and samples its memory and that of the nodes.
func (s site) runSampled(what string, cmd *exec.Cmd) error {
	var problems bytes.Buffer
	cmd.Stderr = &problems
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return err
	}
	samplers := mapped(append(slices.Clone(s.pids), cmd.Process.Pid), func(pid int) func() []int {
		return sampleMemory(100*time.Millisecond, func() int { return memoryOf(pid, "RssAnon:") })
	})
	err := cmd.Wait()
	all := mapped(samplers, func(stop func() []int) []int { return stop() })
	if err != nil {
		return fmt.Errorf("%s: %w: %s", what, err, problems.Bytes())
	}
	fmt.Printf("%s: %v; memory that is not files, in MiB, the median of each fifth of the time (and the peak):\n", what, time.Since(began).Round(time.Millisecond))
	for i, kb := range all {
		name := fmt.Sprintf("node %d", i+1)
		if i == len(s.pids) {
			name = "client"
		}
		fmt.Printf("  %-8s", name)
		for part := range flatParts {
			fmt.Printf(" %5d", quantile(kb[part*len(kb)/flatParts:(part+1)*len(kb)/flatParts], 0.5)>>10)
		}
		fmt.Printf("  (%d)\n", quantile(kb, 1)>>10)
	}
	return nil
}
