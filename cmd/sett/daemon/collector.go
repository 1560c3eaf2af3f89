package daemon

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/internal/wait"
)

const (
	// A load has ended when the process allocates, in quietSeconds, less than one part in quietShare of the most that
	// it has allocated in such a time. A fixed limit would take merges and scrapes for a load.
	// A load that goes on after a shorter pause would have to fetch its memory again.
	quietSeconds, quietShare = 8, 8
	// worthBytes is the least growth of the process's memory that is worth a forced collection.
	worthBytes = 8 << 20
)

// tuneCollector makes the garbage collector keep less garbage, and returns free memory to the system after each load,
// until stop is called. It does nothing if GOGC is set.
func tuneCollector() (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	before := debug.SetGCPercent(minGCPercent)
	ctx, cancel := context.WithCancel(context.Background())
	var tuners sync.WaitGroup
	tuners.Go(func() {
		await := func(limit time.Duration) bool { return awaitCollection(ctx, limit) }
		pace(await, readHeap, func(percent int) { debug.SetGCPercent(percent) })
	})
	tuners.Go(func() { releaseAfterLoads(ctx, readHeap, releaseMemory) })
	return func() {
		cancel()
		tuners.Wait()
		debug.SetGCPercent(before)
	}
}

// heapUse has the bytes that the process has allocated since its start, those that it holds of the system's memory, and
// those that the last collection has found in use.
type heapUse struct{ allocated, held, live uint64 }

func readHeap() heapUse {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(s)
	return heapUse{
		allocated: s[0].Value.Uint64(), held: s[1].Value.Uint64() - s[2].Value.Uint64(), live: s[3].Value.Uint64(),
	}
}

func releaseMemory() {
	runtime.GC() // a sync.Pool keeps its buffers until the second collection
	debug.FreeOSMemory()
}

// releaseAfterLoads calls release once after each load that has left the process bigger, until ctx ends. The runtime
// alone would keep the garbage of a load for minutes. An idle process has no load, and so no forced collections.
func releaseAfterLoads(ctx context.Context, read func() heapUse, release func()) {
	past := slices.Repeat([]heapUse{read()}, quietSeconds)
	least, most := past[0].held, uint64(0)
	for wait.For(ctx, wait.UntilTick(time.Second)) {
		now := read()
		recent := now.allocated - past[0].allocated
		past = append(past[1:], now)
		least, most = min(least, now.held), max(most, recent)
		if recent >= most/quietShare {
			continue
		}
		most = 0
		if now.held >= least+worthBytes {
			release()
			least = read().held
		}
	}
}
