package main

import (
	"fmt"
	"io"
	"sync"
	"time"
)

// writePatience is the time for which a lossyWriter waits for one write.
const writePatience = 2 * time.Second

// lossyWriter keeps the standard error of a worker from failing or blocking its jobs. It ignores errors. If a write
// takes longer than writePatience, it drops all text until that write has ended. It is safe for concurrent use.
type lossyWriter struct {
	to io.Writer

	mu      sync.Mutex
	written chan struct{} // closed when the last write has ended
	dropped int           // bytes since the last write
}

func (w *lossyWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.blocked() {
		w.dropped += len(p)
		return len(p), nil
	}
	var text []byte
	if w.dropped > 0 {
		text = fmt.Appendf(nil, "\nsett: warning: dropped %d bytes, because the standard error was blocked\n", w.dropped)
	}
	text = append(text, p...)
	written := make(chan struct{})
	w.written, w.dropped = written, 0
	go func() {
		defer close(written)
		_, _ = w.to.Write(text) // there is no other place to report the error
	}()
	select {
	case <-written:
	case <-time.After(writePatience):
	}
	return len(p), nil
}

func (w *lossyWriter) blocked() bool {
	select {
	case <-w.written:
		return false
	default:
		return w.written != nil
	}
}
