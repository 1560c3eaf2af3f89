package peer

import (
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// writeTimeout bounds the write of each writeBytes. If the other side reads nothing for that long, the
	// connection is closed.
	writeTimeout = 5 * time.Second
	writeBytes   = 1 << 20
	// spareBytes is the size of the biggest buffer that is reused for later frames.
	spareBytes = 512 << 10
)

// writer sends the frames of many goroutines over one connection. If no write is in progress, the goroutine
// that calls send writes the frame itself. Frames that arrive during a write are written together afterwards.
// So a busy stream needs few system calls, and an idle one no extra goroutine.
type writer struct {
	conn net.Conn
	// calls counts the requests that are in progress on conn. The frame of a lone one has no others to wait for.
	calls atomic.Int32

	mu      sync.Mutex
	out     []byte   // frames that are not being written yet
	ahead   [][]byte // what must be written before out: big results, and the frames before each
	spare   []byte
	sent    []func() // to call when out is gone
	writing bool
	err     error // the error of the first failed write; nothing is written after it
}

// send queues the frame that the function frame appends. If it returns an error, nothing of the frame was
// written. A nil error does not mean that the frame was sent, because the write may fail later.
func (w *writer) send(frame func([]byte) []byte) error { return w.sendThen(frame, nil, nil) }

// respond sends the response to request id: err, or else a.
func (w *writer) respond(id uint64, a Answer, err error) error {
	if err != nil {
		return w.sendThen(func(b []byte) []byte { return appendRejection(b, id, err) }, nil, a.Sent)
	}
	return w.sendThen(func(b []byte) []byte { return appendResponse(b, id, a) }, a.Result, a.Sent)
}

// sendThen is like send, for a frame that ends with tail. It calls sent, unless that is nil, when the frame has been
// written or dropped. sent must not block, and tail must not change until then.
func (w *writer) sendThen(frame func([]byte) []byte, tail []byte, sent func()) error {
	w.mu.Lock()
	if sent != nil {
		w.sent = append(w.sent, sent)
	}
	if w.err != nil {
		w.dropLocked()
		w.mu.Unlock()
		return w.err
	}
	w.out = frame(w.out)
	if len(tail) <= maxSmallBytes {
		w.out = append(w.out, tail...)
	} else {
		// The runtime can't interrupt a copy. A garbage collection that began during a long one would stop the
		// whole node, and its heartbeats, until the copy ends.
		w.ahead, w.out = append(w.ahead, w.out, tail), nil
	}
	if w.writing {
		w.mu.Unlock()
		return nil
	}
	w.writing = true
	if w.calls.Load() > 1 {
		w.mu.Unlock()
		runtime.Gosched() // Others that are about to send, such as those whose results came together, add their frames.
		w.mu.Lock()
	}
	// A big frame may block until the other side reads it, which can take longer than the caller's context
	// allows. So another goroutine writes it.
	more := w.waitingLocked() > 2*maxSmallBytes || w.writeLocked()
	w.mu.Unlock()
	if more {
		// Another goroutine writes the rest, because the caller must wait for its response.
		go w.writeAll()
	}
	return nil
}

// waiting returns the size of the queued frames. A frame stays queued when its caller has stopped waiting for the response.
func (w *writer) waiting() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.waitingLocked()
}

func (w *writer) waitingLocked() int {
	n := len(w.out)
	for _, b := range w.ahead {
		n += len(b)
	}
	return n
}

// writeLocked writes the queued frames. It releases the lock while it writes. more reports whether frames were
// queued meanwhile; the caller must write them.
func (w *writer) writeLocked() (more bool) {
	ahead, b, sent := w.ahead, w.out, w.sent
	w.ahead, w.out, w.spare, w.sent = nil, w.spare[:0], nil, nil
	w.mu.Unlock()
	err := w.write(ahead...)
	if err == nil {
		err = w.write(b)
	}
	for _, f := range sent {
		f()
	}
	w.mu.Lock()
	if cap(b) <= spareBytes {
		w.spare = b[:0]
	}
	if err != nil {
		w.err = err
		w.dropLocked()
		_ = w.conn.Close() // the goroutine that reads from it then ends the stream
	}
	w.writing = err == nil && (len(w.out) > 0 || len(w.ahead) > 0)
	return w.writing
}

func (w *writer) write(buffers ...[]byte) error {
	for _, b := range buffers {
		for piece := range slices.Chunk(b, writeBytes) {
			if err := w.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
				return err
			}
			if _, err := w.conn.Write(piece); err != nil {
				return err
			}
		}
	}
	return nil
}

// dropLocked forgets the queued frames.
func (w *writer) dropLocked() {
	for _, f := range w.sent {
		f()
	}
	w.ahead, w.out, w.sent = nil, nil, nil
}

func (w *writer) writeAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.writeLocked() {
	}
}
