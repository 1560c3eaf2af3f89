package httpapi

import (
	"bytes"
	"net/http"
	"sync"

	"github.com/settkv/sett/internal/budget"
)

const (
	// pieceBytes is about the size of the pieces in which a long response is sent.
	pieceBytes = 64 << 10
	// maxPooledBytes is the size of the biggest buffer that returns to the pool.
	maxPooledBytes = 1 << 20
)

// bufferPool reuses the buffers in which responses are built.
type bufferPool struct {
	size int // capacity of a new buffer, in bytes
	pool sync.Pool
}

// get returns an empty buffer, new or reused.
func (p *bufferPool) get() *[]byte {
	if b, ok := p.pool.Get().(*[]byte); ok {
		*b = (*b)[:0]
		return b
	}
	b := make([]byte, 0, p.size)
	return &b
}

// put returns b to the pool. The caller must not use b afterwards.
func (p *bufferPool) put(b *[]byte) {
	if cap(*b) <= maxPooledBytes {
		p.pool.Put(b)
	}
}

// pieces sends a body in pieces of about size bytes, so that memory doesn't grow with the response. The caller appends
// to buf, and calls spill between its steps.
type pieces struct {
	x    *exchange
	size int
	buf  []byte
	err  error // of the first write that failed, because the client is gone
}

// spill takes the buffer, sends it if it is long enough, and returns the buffer to continue with.
func (p *pieces) spill(buf []byte) []byte {
	p.buf = buf
	if len(buf) >= p.size {
		p.send()
	}
	return p.buf
}

// send sends buf unless an earlier write failed. If the response has not begun, it begins with status 200.
func (p *pieces) send() {
	if p.x.status == 0 {
		p.x.keepBuffer(p.buf)
	}
	if p.err == nil {
		_, p.err = p.x.Write(p.buf)
	}
	p.buf = p.buf[:0]
}

// flush is send, and makes the bytes leave the buffers of the HTTP server.
func (p *pieces) flush() {
	p.send()
	if p.err == nil {
		p.err = p.x.flush()
	}
}

// writeParts responds with the JSON that build appends to a buffer. build calls next after each part, so that a long response
// is never in memory as a whole: the JSON form of a value can be six times as long as the value, and only the value counts
// for the admission. A short response is sent whole, with its Content-Length.
func (x *exchange) writeParts(build func(buf []byte, next func([]byte) []byte) []byte) error {
	x.setHeader("Content-Type", "application/json")
	buf := x.s.buffers.get()
	out := pieces{x: x, size: pieceBytes, buf: *buf}
	*buf = append(build(out.buf, out.spill), '\n')
	if x.status == 0 && len(*buf) <= budget.FreeBytes {
		// A client that doesn't read must not keep the whole buffer.
		body := bytes.Clone(*buf)
		x.s.buffers.put(buf)
		return x.writeBytes(http.StatusOK, "", body)
	}
	defer x.s.buffers.put(buf)
	out.buf = *buf
	if x.status != 0 {
		out.send()
		return nil
	}
	if x.call.Write {
		x.keepBuffer(out.buf)
	} else if err := x.call.Hold.Keep(int64(cap(out.buf))); err != nil {
		return err
	}
	return x.writeBytes(http.StatusOK, "", out.buf)
}

// keepBuffer counts the buffer of a response that can no longer be rejected. If responses have no memory left, it takes that
// of requests, so that fewer of them are admitted.
func (x *exchange) keepBuffer(buf []byte) {
	if n := int64(cap(buf)); !x.call.Hold.TryKeep(n) {
		x.call.Force(n)
	}
}
