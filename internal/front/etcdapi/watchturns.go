package etcdapi

import (
	"sync"
	"sync/atomic"
)

const (
	// workerBytes is the node's memory for each worker. A worker's stack and the batch that no account holds take an
	// eighth of it.
	workerBytes = 256 << 10
	minWorkers  = 256
)

// turns runs the steps of a stream's watches, the oldest first. So a change that all watches see takes a bounded number
// of goroutines. It is safe for concurrent use.
//
// A stream always gets one worker, and at most half of those that other streams leave. So a client that doesn't read
// holds up no other.
type turns struct {
	all   *atomic.Int64 // counts the workers of all streams
	limit int64         // of all

	mu    sync.Mutex
	steps []func()
	busy  int64
}

// add makes a worker call step. It doesn't block.
func (t *turns) add(step func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.steps = append(t.steps, step)
	if t.busy == 0 || t.busy < t.limit-t.all.Load() {
		t.busy++
		t.all.Add(1)
		go t.work()
	}
}

func (t *turns) work() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.steps) > 0 {
		step := t.steps[0]
		t.steps[0], t.steps = nil, t.steps[1:]
		t.mu.Unlock()
		step()
		t.mu.Lock()
	}
	t.steps = nil
	t.busy--
	t.all.Add(-1)
}
