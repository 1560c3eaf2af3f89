package wait

import (
	"context"
	"sync"
	"time"
)

// For blocks for d and returns true. It returns false if ctx ends first.
func For(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// UntilTick returns the time until the clock's next multiple of period: more than a tenth of period, and at most eleven tenths.
// Periodic jobs that wait for it run at the same instants. An idle process then wakes once for all of them, and waking costs
// more than their work.
func UntilTick(period time.Duration) time.Duration {
	now := time.Now()
	return now.Add(period / 10).Truncate(period).Add(period).Sub(now)
}

// Signal wakes the goroutine that waits for ch, which has a buffer of one. It never blocks.
func Signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Each calls do for all items at the same time, and returns the results in their order.
func Each[Item, Result any](items []Item, do func(i int, item Item) Result) []Result {
	results := make([]Result, len(items))
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { results[i] = do(i, item) })
	}
	calls.Wait()
	return results
}

// Never is a context that has ended. With it, a call that would wait fails at once.
var Never = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()
