package logging

import (
	"cmp"
	"io"
	"slices"
	"sync"
	"time"
)

// maxQueuedBytes bounds the lines that wait for a stalled reader.
const maxQueuedBytes = 1 << 20

// Writer passes lines on in their order. Write returns when its line is written, so that a crash loses none, unless
// the reader has stalled. Then lines are queued, and dropped when the queue is full.
type Writer struct {
	Out io.Writer
	// Patience is how long Write waits for the reader. The default of 250 ms lies well below Raft's timeouts.
	Patience time.Duration
	// Dropped is called for each line that is dropped. It may be nil, and must not write to this Writer.
	Dropped func()
	// Resumed is called when the reader has caught up after lines were dropped. It may write to this Writer.
	Resumed func(dropped int)

	mu      sync.Mutex
	queue   [][]byte
	bytes   int // of queue
	dropped int
	// drained is closed when all lines are written. It is nil while nothing is being written.
	drained  chan struct{}
	deadline time.Time // of the wait for drained
}

// Write takes one line, and never fails.
func (w *Writer) Write(line []byte) (int, error) {
	w.mu.Lock()
	if w.drained == nil {
		w.drained, w.deadline = make(chan struct{}), time.Now().Add(cmp.Or(w.Patience, 250*time.Millisecond))
		go w.drain()
	}
	if w.bytes < maxQueuedBytes {
		w.queue, w.bytes = append(w.queue, slices.Clone(line)), w.bytes+len(line)
	} else {
		w.dropped++
		if w.Dropped != nil {
			w.Dropped()
		}
	}
	drained, deadline := w.drained, w.deadline
	w.mu.Unlock()
	select {
	case <-drained:
	case <-time.After(time.Until(deadline)):
	}
	return len(line), nil
}

// drain writes the queue until it is empty.
func (w *Writer) drain() {
	w.mu.Lock()
	for len(w.queue) > 0 {
		lines := w.queue
		w.queue, w.bytes = nil, 0
		w.mu.Unlock()
		for _, line := range lines {
			_, _ = w.Out.Write(line) // a log has no place for its own errors
		}
		w.mu.Lock()
	}
	dropped := w.dropped
	close(w.drained)
	w.drained, w.dropped = nil, 0
	w.mu.Unlock()
	if dropped > 0 {
		w.Resumed(dropped)
	}
}
