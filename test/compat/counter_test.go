package compat

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// startCounter increments a key through one Go client of this version, which changes to numbered keys when the feature level
// allows them. stop waits for further increments, and checks that each one was applied once.
func (c *cluster) startCounter() (stop func()) {
	cl, err := client.New(client.Config{Endpoints: c.URLs(), Token: c.token, Timeout: 2 * time.Minute})
	must(c.t, err)
	ctx, cancel := context.WithCancel(c.ctx)
	var wg sync.WaitGroup
	var acked atomic.Int64
	for range 8 {
		wg.Go(func() {
			for wait.For(ctx, 200*time.Millisecond) {
				if _, err := cl.Incr(c.ctx, "counted", 1, client.WriteOptions{}); err != nil {
					c.t.Errorf("an increment of the Go client: %v", err)
					return
				}
				acked.Add(1)
			}
		})
	}
	c.t.Cleanup(func() { cancel(); wg.Wait(); cl.Close() })
	return func() {
		c.t.Helper()
		for want := acked.Load() + 20; acked.Load() < want && !c.t.Failed() && wait.For(ctx, 50*time.Millisecond); {
		}
		cancel()
		wg.Wait()
		it, _, err := cl.Get(c.ctx, "counted", kv.ReadOptions{})
		if want := strconv.FormatInt(acked.Load(), 10); err != nil || string(it.Value) != want {
			c.t.Errorf("the counter is %s after %s increments: %v", it.Value, want, err)
		}
	}
}
