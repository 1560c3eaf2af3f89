package logging

import (
	"cmp"
	"io"
	"slices"
	"sync"
	"time"
)

const (
	// patience is how long writers wait for a reader by default. It lies well below Raft's timeouts.
	patience = 250 * time.Millisecond
	// maxQueuedBytes bounds the lines that wait for a stalled reader.
	maxQueuedBytes = 1 << 20
)

// Writer passes lines on in their order. Write returns when its line is written, so that a crash loses none, unless
// the reader has stalled. Then lines are queued, and dropped when the queue is full.
type Writer struct {
	Out io.Writer
	// Patience, if not 0, makes Write wait for a slow reader too, unless that takes longer for one line.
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
	defer w.mu.Unlock()
	if w.drained == nil {
		w.drained, w.deadline = make(chan struct{}), time.Now().Add(cmp.Or(w.Patience, patience))
		go w.drain()
	}
	if w.bytes < maxQueuedBytes || w.Patience > 0 && time.Until(w.deadline) > 0 { // each writer that waits has one line
		w.queue, w.bytes = append(w.queue, slices.Clone(line)), w.bytes+len(line)
	} else {
		w.dropped++
		if w.Dropped != nil {
			w.Dropped()
		}
	}
	for drained := w.drained; w.drained == drained && time.Until(w.deadline) > 0; {
		timeout := time.After(time.Until(w.deadline))
		w.mu.Unlock()
		select {
		case <-drained:
		case <-timeout:
		}
		w.mu.Lock()
	}
	return len(line), nil
}

// drain writes the queue until it is empty.
func (w *Writer) drain() {
	w.mu.Lock()
	for len(w.queue) > 0 {
		line := w.queue[0]
		w.queue[0], w.queue, w.bytes = nil, w.queue[1:], w.bytes-len(line)
		if w.Patience > 0 {
			w.deadline = time.Now().Add(w.Patience)
		}
		w.mu.Unlock()
		_, _ = w.Out.Write(line) // a log has no place for its own errors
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
