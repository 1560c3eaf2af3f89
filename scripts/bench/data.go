package main

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/wait"
)

// measureData measures a bulk load of -data keys, a stream of all keys, and writes while all keys of a load expire at once.
func (s site) measureData(ctx context.Context) error {
	for _, step := range []func(context.Context) error{s.loadBulk, s.streamAll, s.writeExpiring} {
		if err := step(ctx); err != nil {
			return err
		}
		printMemory("then", s.pids)
	}
	return nil
}

func (s site) loadBulk(ctx context.Context) error {
	for i, c := range s.nodes {
		took, err := dataset{prefix: fmt.Sprintf("load/%d/", i), keys: s.dataKeys, valueBytes: s.valueBytes, seed: uint64(i)}.load(ctx, c)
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
		got, err := download(ctx, url+"/v1/kv", 0)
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

// writeExpiring measures puts while -data other keys expire at once.
func (s site) writeExpiring(ctx context.Context) error {
	at := time.Now().Add(s.duration + time.Minute + time.Duration(s.dataKeys/10_000)*time.Second)
	due := dataset{prefix: "due/", keys: s.dataKeys, valueBytes: s.valueBytes}
	due.members = fmt.Sprintf(`,"expires_at":%q`, at.UTC().Format(time.RFC3339Nano))
	if _, err := due.load(ctx, s.nodes[0]); err != nil {
		return err
	}
	// The comparison uses the same data, and starts after the background work of the load has ended.
	wait.For(ctx, time.Until(at)-s.duration-5*time.Second)
	free, err := s.puts(ctx)
	if err != nil {
		return err
	}
	wait.For(ctx, time.Until(at)+500*time.Millisecond)
	busy, err := s.puts(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("puts by %d clients: %s; while %d keys expire: %s (ratio of p99 %.2f)\n",
		s.mostClients(), describe(free), s.dataKeys, describe(busy), float64(busy.P99)/float64(free.P99))
	return nil
}
