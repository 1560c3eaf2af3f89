package main

import (
	"bytes"
	"context"
	"fmt"
	"strings"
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
