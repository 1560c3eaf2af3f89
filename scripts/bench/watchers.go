package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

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
