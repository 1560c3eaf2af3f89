package httpapi

import (
	"bytes"
	"net/http"
	"sync"

	"github.com/settkv/sett/internal/base/budget"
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

// pieces builds the body of a response step by step. It sends a short body whole, with its Content-Length, and a longer
// one in pieces, so that memory doesn't grow with the response. The caller appends to buf and calls next between the steps.
type pieces struct {
	x      *exchange
	status int
	kind   string // content type
	buf    []byte
	begun  bool
	err    error // of the first write that failed, because the client is gone
}

// next sends buf if it holds at least pieceBytes.
func (p *pieces) next() {
	if len(p.buf) >= pieceBytes {
		p.send()
	}
}

// spill sends buf once it holds pieceBytes, and returns the buffer to append to.
func (p *pieces) spill(buf []byte) []byte {
	p.buf = buf
	p.next()
	return p.buf
}

func (p *pieces) send() {
	if !p.begun {
		p.begun = true
		p.x.keepBuffer(p.buf)
		p.x.Header().Set("Content-Type", p.kind)
		p.x.WriteHeader(p.status)
	}
	if p.err == nil {
		_, p.err = p.x.Write(p.buf)
	}
	p.buf = p.buf[:0]
}

// writeParts responds with the JSON that build appends to a buffer. build calls next after each part, so that a long response
// is never in memory as a whole: the JSON form of a value can be six times as long as the value, and only the value counts
// for the admission.
func (x *exchange) writeParts(build func(buf []byte, next func([]byte) []byte) []byte) error {
	buf := x.s.buffers.get()
	out := pieces{x: x, status: http.StatusOK, kind: "application/json", buf: *buf}
	*buf = append(build(out.buf, out.spill), '\n')
	if !out.begun && len(*buf) <= budget.FreeBytes {
		// A client that doesn't read must not keep the whole buffer.
		body := bytes.Clone(*buf)
		x.s.buffers.put(buf)
		return x.writeBytes(out.status, out.kind, body)
	}
	defer x.s.buffers.put(buf)
	out.buf = *buf
	if out.begun {
		out.send()
		return nil
	}
	if x.call.Write {
		x.keepBuffer(out.buf)
	} else if err := x.call.Hold.Keep(int64(cap(out.buf))); err != nil {
		return err
	}
	return x.writeBytes(out.status, out.kind, out.buf)
}

// keepBuffer counts the buffer of a response that can no longer be rejected. If responses have no memory left, it takes that
// of requests, so that fewer of them are admitted.
func (x *exchange) keepBuffer(buf []byte) {
	if n := int64(cap(buf)); !x.call.Hold.TryKeep(n) {
		x.call.Force(n)
	}
}
