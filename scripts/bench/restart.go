package main

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// measureRestart writes o.restartKeys keys to three nodes, kills nodes with SIGKILL during more writes, starts them
// again, and prints the time until each is ready.
func measureRestart(ctx context.Context, o options) error {
	c, err := o.store().start(ctx, 3)
	if err != nil {
		return err
	}
	defer c.stop()
	urls, began := c.urls(), time.Now()
	if err := fill(ctx, o, urls); err != nil {
		return err
	}
	took := time.Since(began)
	fmt.Printf("%d keys of %d bytes loaded in %v, %.0f a second\n", o.restartKeys, o.valueBytes, took.Round(time.Second), float64(o.restartKeys)/took.Seconds())
	for _, victims := range []int{1, 3} {
		if err := restartAll(ctx, o, c.nodes[:victims], urls); err != nil {
			return fmt.Errorf("%d of 3 nodes: %w", victims, err)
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
func restartAll(ctx context.Context, o options, victims []*procs.Node, urls []string) error {
	const clients = 16
	stop := inBackground(ctx, bareHTTP(urls), o.load(put, clients))
	wait.For(ctx, 3*time.Second)
	for _, n := range victims {
		n.Kill()
	}
	if _, err := stop(); err != nil {
		return err
	}
	cache := "cold"
	if err := dropPageCache(); err != nil {
		cache = "warm (" + err.Error() + ")"
	}
	var g errgroup.Group
	began, ready := time.Now(), make([]time.Duration, len(victims))
	for i, n := range victims {
		if err := n.Start(); err != nil {
			return err
		}
		g.Go(func() error {
			err := awaitReady(ctx, n)
			ready[i] = time.Since(began).Round(time.Millisecond)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	fmt.Printf("kill -9 of %d of %d under load, started again, page cache %s: ready after %v\n", len(victims), len(urls), cache, ready)
	return nil
}

// awaitReady is like blackbox.AwaitReady, but asks often enough for a measurement.
func awaitReady(ctx context.Context, n *procs.Node) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for blackbox.Ready(ctx, n.URL) != nil {
		if !wait.For(ctx, 10*time.Millisecond) {
			return fmt.Errorf("%s is not ready: %w", n.URL, ctx.Err())
		}
	}
	return nil
}

// fill loads o.restartKeys keys in portions, through each node in turn.
func fill(ctx context.Context, o options, urls []string) error {
	const portion = 500_000
	for i := 0; i*portion < o.restartKeys; i++ {
		c, err := dial(urls[i%len(urls)])
		if err != nil {
			return err
		}
		defer c.Close()
		data := dataset{prefix: "restart/", valueBytes: o.valueBytes}
		data.first, data.keys = i*portion, min((i+1)*portion, o.restartKeys)
		if _, err := data.load(ctx, c); err != nil {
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
