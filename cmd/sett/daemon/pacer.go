package daemon

import (
	"context"
	"math"
	"runtime"
	"time"
)

const (
	// minGCPercent replaces Go's default of 100. Most of the heap is memtables and caches. They have no pointers and
	// cost a collection little, but the default would double them.
	minGCPercent = 50
	// A small heap under a heavy load would then be collected up to ten times a second. So the percentage rises, up to
	// maxGCPercent, until the garbage of one collectionGap fits.
	maxGCPercent  = 200
	collectionGap = 300 * time.Millisecond

	noLimit time.Duration = math.MaxInt64
)

// pace calls set with the percentage for the next collection whenever await returns. That is at the end of a
// collection, or after the limit. Without a limit, the light load after a burst would fill a big heap of fresh pages,
// and each of them delays a request.
func pace(await func(limit time.Duration) bool, read func() heapUse, set func(percent int)) {
	percent := minGCPercent
	last, lastAt := read(), time.Now()
	for limit := noLimit; await(limit); {
		now := read()
		perSecond := float64(now.allocated-last.allocated) / max(time.Since(lastAt), time.Millisecond).Seconds()
		last, lastAt = now, time.Now()
		fitting := 100 * perSecond * collectionGap.Seconds() / float64(max(now.live, 1))
		if next := int(min(max(fitting, minGCPercent), maxGCPercent)); next != percent { // set stops the world
			percent = next
			set(percent)
		}
		limit = noLimit // an idle node does not wake up
		if percent > minGCPercent {
			limit = collectionGap
		}
	}
}

// awaitCollection waits for the end of a collection, but not longer than limit. It returns false if ctx has ended.
func awaitCollection(ctx context.Context, limit time.Duration) bool {
	collected := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, collected)
	select {
	case <-collected:
	case <-time.After(limit):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
