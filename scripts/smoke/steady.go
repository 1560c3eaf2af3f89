package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/kv"
)

// steady writes and reads with the Go client until SIGTERM. It fails if one of the calls does.
func steady(o options) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	trust, err := blackbox.Trust(os.Getenv("SETT_CACERT"))
	if err != nil {
		return err
	}
	c, err := client.New(client.Config{Endpoints: o.urls, Timeout: o.timeout, TLS: trust, Token: os.Getenv("SETT_TOKEN")})
	if err != nil {
		return err
	}
	defer c.Close()
	tick := time.NewTicker(time.Second / time.Duration(o.rate))
	defer tick.Stop()
	var slowest time.Duration
	calls := 0
	for ; ctx.Err() == nil; calls++ {
		key, began := fmt.Sprintf("steady/%d", calls%100), time.Now()
		if _, err := c.Put(context.Background(), key, []byte("value"), client.WriteOptions{}); err != nil {
			return fmt.Errorf("put, call %d: %w", calls, err)
		}
		if _, _, err := c.Get(context.Background(), key, kv.ReadOptions{}); err != nil && !errors.Is(err, kv.ErrNotFound) { // a restore may come in between
			return fmt.Errorf("get, call %d: %w", calls, err)
		}
		slowest = max(slowest, time.Since(began))
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	fmt.Printf("steady: %d puts and gets, none failed; the slowest pair took %v\n", calls, slowest.Round(time.Millisecond))
	return nil
}
