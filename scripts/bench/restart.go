package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/bench"
	"github.com/settkv/sett/internal/testing/blackbox"
)

// measureRestart writes o.restartKeys keys to three nodes, kills nodes with SIGKILL during more writes, starts them
// again, and prints the time until each is ready.
func measureRestart(ctx context.Context, o options) error {
	c, err := o.store().start(ctx, 3)
	if err != nil {
		return err
	}
	defer c.stop()
	servers, urls := c.servers, c.urls()
	began := time.Now()
	if err := fill(ctx, o, urls); err != nil {
		return err
	}
	took := time.Since(began)
	fmt.Printf("%d keys of %d bytes loaded in %v, %.0f a second\n", o.restartKeys, o.valueBytes, took.Round(time.Second), float64(o.restartKeys)/took.Seconds())
	for _, round := range []struct {
		what    string
		victims []*server
	}{{"one of three", servers[:1]}, {"all three", servers}} {
		if err := restartAll(ctx, o, round.victims, urls); err != nil {
			return fmt.Errorf("%s: %w", round.what, err)
		}
	}
	st, err := blackbox.FetchStatus(ctx, urls[0])
	if err != nil {
		return err
	}
	fmt.Printf("keys after it: %d\n", st.Keys)
	if st.Keys < uint64(o.restartKeys) {
		return fmt.Errorf("%d keys were acknowledged, but the store has only %d", o.restartKeys, st.Keys)
	}
	return nil
}

// restartAll kills the victims under load, starts them again and measures the time until they are ready.
func restartAll(ctx context.Context, o options, victims []*server, urls []string) error {
	load, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	const clients = 16
	o.duration = time.Hour // until stop is called
	var loadErr error
	wg.Go(func() { _, loadErr = bench.Run(load, bareHTTP(urls), o.load(put, clients)) })
	sleep.For(ctx, 3*time.Second)
	for _, s := range victims {
		s.kill()
	}
	stop()
	wg.Wait()
	if loadErr != nil {
		return loadErr
	}
	cache := "cold"
	if err := dropPageCache(); err != nil {
		cache = "warm (" + err.Error() + ")"
	}
	ready := make([]time.Duration, len(victims))
	errs := make([]error, len(victims))
	began := time.Now()
	for i, s := range victims {
		if err := s.start(); err != nil {
			return err
		}
		wg.Go(func() { ready[i], errs[i] = timeToReady(ctx, s.url, began) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	texts := make([]string, len(ready))
	for i, d := range ready {
		texts[i] = d.Round(time.Millisecond).String()
	}
	fmt.Printf("kill -9 of %d of %d under load, started again, page cache %s: ready after %s\n", len(victims), len(urls), cache, strings.Join(texts, ", "))
	return nil
}

func timeToReady(ctx context.Context, url string, began time.Time) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		if _, err := blackbox.Fetch(ctx, http.MethodGet, url+"/readyz"); err == nil {
			return time.Since(began), nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return 0, fmt.Errorf("%s is not ready: %w", url, ctx.Err())
		}
	}
}

// fill loads o.restartKeys keys in portions, through each node in turn.
func fill(ctx context.Context, o options, urls []string) error {
	const portion = 500_000
	for i := 0; i*portion < o.restartKeys; i++ {
		l := lines{prefix: fmt.Sprintf("restart/%05d/", i), keys: min(portion, o.restartKeys-i*portion), valueBytes: o.valueBytes}
		if _, err := bulk(ctx, urls[i%len(urls)], l); err != nil {
			return err
		}
	}
	return nil
}

// dropPageCache clears the page cache, so that the next reads come from the disk. It works only on Linux, as root.
func dropPageCache() error {
	syscall.Sync()
	return os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0)
}
