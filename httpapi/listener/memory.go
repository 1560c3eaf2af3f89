package listener

import (
	"bytes"
	"net/http"
	"sync"
	"sync/atomic"
)

const (
	// MaxHeaderBytes bounds a request's line and headers. The longest key, percent-encoded, fits.
	MaxHeaderBytes = 256 << 10
	// freeHeaderBytes is how much each connection, and each request over HTTP/2, has beside Pool.Headers. An escaped key of 4 KiB fits.
	freeHeaderBytes = 16 << 10
	// FieldBytes estimates the memory of a header beside its name and value.
	FieldBytes = 128
	// maxShareBytes bounds the share of one connection. At half of it, an unauthenticated HTTP/2 connection is asked to close.
	maxShareBytes = 2 << 20
)

// Memory counts bytes that a server allocates on its own, before a handler can admit them.
type Memory struct {
	// Max must not change once a listener accepts connections.
	Max  int64
	used atomic.Int64
}

// Used returns the bytes in use.
func (m *Memory) Used() int64 { return m.used.Load() }

// HoldHeaders counts the headers of an HTTP/2 request until release is called. The connection's ledger counts them only
// while the stream is open, and a handler may outlive its stream. If they don't fit, HoldHeaders aborts the handler:
// a client that doesn't read could keep a response, and so the headers, waiting.
func (p *Pool) HoldHeaders(r *http.Request) (release func()) {
	if r.ProtoMajor < 2 {
		return func() {}
	}
	long := int64(max(0, RequestHeaderBytes(r)-freeHeaderBytes))
	if p.Headers.used.Add(long) > p.Headers.Max && long > 0 {
		p.Headers.used.Add(-long)
		panic(http.ErrAbortHandler)
	}
	return func() { p.Headers.used.Add(-long) }
}

// share is the part of Pool.Headers that one connection holds.
type share struct {
	memory *Memory

	mu    sync.Mutex
	bytes int64 // the free ones included
	ended bool

	peak int // of bytes; only the caller of grow may read it
}

// grow adds n bytes and reports whether they fit.
func (s *share) grow(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return true
	}
	if s.bytes+int64(n) > maxShareBytes {
		return false
	}
	more := min(int64(n), s.bytes+int64(n)-freeHeaderBytes)
	if more > 0 && s.memory.used.Add(more) > s.memory.Max {
		s.memory.used.Add(-more)
		return false
	}
	s.bytes += int64(n)
	s.peak = max(s.peak, int(s.bytes))
	return true
}

// tight reports whether the share should not grow much more.
func (s *share) tight() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.ended && (s.bytes > maxShareBytes/2 || s.memory.used.Load() > s.memory.Max/2)
}

// release gives all bytes back.
func (s *share) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.memory.used.Add(-max(0, s.bytes-freeHeaderBytes))
	s.bytes = 0
}

// end gives all bytes back and stops counting. A read may still be in progress.
func (s *share) end() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.release()
}

// headerBytes estimates the memory of the HTTP/1 headers with which p begins. Commas count, because the server makes a
// field of each name in a Trailer header.
func headerBytes(p []byte) int {
	p, _, _ = bytes.Cut(p, []byte("\r\n\r\n"))
	return len(p) + FieldBytes*(bytes.Count(p, []byte("\n"))+bytes.Count(p, []byte(",")))
}
