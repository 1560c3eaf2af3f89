package etcdapi_test

import (
	"runtime"
	"strconv"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/test/long"
)

// liveBytes returns the memory of the live heap and of all stacks.
func liveBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// The watches have had events. The test is not parallel, because it measures the process.
func TestIdleWatchesTakeWhatTheyAreCharged(t *testing.T) {
	long.Test(t)
	const streams, each = 20, 250
	n, c := start(t, steady)
	all := make([]watchClient, streams)
	for i := range all {
		all[i] = openWatches(t, c)
	}
	watchAndPut := func(key string) {
		for _, w := range all {
			for k := range each {
				w.create(&pb.WatchCreateRequest{Key: []byte(key), ProgressNotify: k%2 == 0})
			}
			for created := 0; created < each; {
				if w.next().GetCreated() {
					created++
				}
			}
		}
		change(t, n, 1, key)
		for _, w := range all {
			for events := 0; events < each; {
				events += len(w.next().GetEvents())
			}
		}
	}
	watchAndPut("first") // the runtime keeps a part of each goroutine that has run
	measure := func(key string) (size, more int) {
		before, goroutines := liveBytes(), runtime.NumGoroutine()
		watchAndPut(key)
		return (liveBytes() - before) / (streams * each), runtime.NumGoroutine() - goroutines
	}
	size, more := measure("second")
	// Tables grow in steps, and background work allocates too. Watches that take too much do so in every round.
	for round := 0; round < 4 && size > gate.WatchBytes; round++ {
		t.Logf("a watch seems to take %d bytes", size)
		size, more = measure(strconv.Itoa(round))
	}
	t.Logf("a watch takes %d bytes", size)
	if size > gate.WatchBytes || more > streams*each/5 {
		t.Errorf("a watch takes %d bytes, and all take %d goroutines", size, more)
	}
}
