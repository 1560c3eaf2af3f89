package httpapi

import (
	"bytes"
	"net/http"
	"sync"
	"sync/atomic"
)

const (
	// maxHeaderRoom bounds the memory that requests take before anybody has admitted them (ADR 0036).
	maxHeaderRoom = 32 << 20
	// freeHeaderBytes is how much each connection, and each request over HTTP/2, has beside that. An escaped key of 4 KiB fits.
	freeHeaderBytes = 16 << 10
	// fieldBytes estimates the memory of a header beside its name and value.
	fieldBytes = 128
	// maxShareBytes bounds the share of one connection. At half of it, a stranger's connection of HTTP/2 is asked to close.
	maxShareBytes = 2 << 20
)

// headerRoom counts memory that the HTTP server takes on its own. One room has the headers of requests without an answer
// and the frames of strangers, another the ledgers.
type headerRoom struct {
	most int64
	used atomic.Int64
}

// take takes room for the headers of a request over HTTP/2 until release is called, because a handler may outlive its stream,
// which the connection's ledger counts. ok is false if there is no room.
func (h *headerRoom) take(r *http.Request) (release func(), ok bool) {
	long := int64(len(r.RequestURI)) - freeHeaderBytes
	for name, values := range r.Header {
		for _, v := range values {
			long += int64(len(name) + len(v) + fieldBytes)
		}
	}
	for name := range r.Trailer {
		long += int64(len(name) + fieldBytes)
	}
	long = max(0, long)
	return func() { h.used.Add(-long) }, h.used.Add(long) <= h.most || long == 0
}

// share is the part of the room that one connection holds.
type share struct {
	room *headerRoom

	mu    sync.Mutex
	bytes int64 // the free ones included
	ended bool
}

// grow adds n bytes and reports whether there was room for them.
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
	if more > 0 && s.room.used.Add(more) > s.room.most {
		s.room.used.Add(-more)
		return false
	}
	s.bytes += int64(n)
	return true
}

// tight reports whether the share should not grow much more.
func (s *share) tight() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.ended && (s.bytes > maxShareBytes/2 || s.room.used.Load() > s.room.most/2)
}

// release gives all bytes back.
func (s *share) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.room.used.Add(-max(0, s.bytes-freeHeaderBytes))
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
	return len(p) + fieldBytes*(bytes.Count(p, []byte("\n"))+bytes.Count(p, []byte(",")))
}
