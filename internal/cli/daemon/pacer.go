package daemon

import (
	"context"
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
)

// pace calls set with the percentage for the next collection whenever await reports the end of one.
func pace(await func() bool, read func() heapUse, set func(percent int)) {
	percent := minGCPercent
	last, lastAt := read(), time.Now()
	for await() {
		now := read()
		perSecond := float64(now.allocated-last.allocated) / max(time.Since(lastAt), time.Millisecond).Seconds()
		last, lastAt = now, time.Now()
		fitting := 100 * perSecond * collectionGap.Seconds() / float64(max(now.live, 1))
		if next := int(min(max(fitting, minGCPercent), maxGCPercent)); next != percent { // set stops the world
			percent = next
			set(percent)
		}
	}
}

// awaitCollection waits for the end of a collection. It returns false if ctx ends first.
func awaitCollection(ctx context.Context) bool {
	collected := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, collected)
	select {
	case <-collected:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
