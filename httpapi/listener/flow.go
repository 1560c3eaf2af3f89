package listener

import (
	"sync"
	"time"
)

// Flow measures the bodies that pass in one direction of an HTTP/2 connection. Its streams take turns, so on a slow
// link each of them may wait long although the client never pauses. A nil Flow never moves.
type Flow struct {
	mu    sync.Mutex
	bytes int64
	moved time.Time
	share float64
}

// Progress returns when the connection last completed MaxFrameBytes, how many bytes it has carried, and how many a
// stream would have carried if all open streams had got equal shares.
func (f *Flow) Progress() (moved time.Time, bytes int64, shareBytes float64) {
	if f == nil {
		return time.Time{}, 0, 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.moved, f.bytes, f.share
}

// count counts a piece of a frame on a connection with so many open streams.
func (f *Flow) count(p *framePiece, streams int) {
	if p.kind != frameData {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.share += float64(len(p.data)) / float64(max(1, streams))
	before := f.bytes
	f.bytes += int64(len(p.data))
	if f.bytes/MaxFrameBytes > before/MaxFrameBytes {
		f.moved = time.Now()
	}
}

// Requests returns the flow from the client. It is nil if c is nil or doesn't use HTTP/2.
func (c *Conn) Requests() *Flow {
	if l := c.http2(); l != nil {
		return &l.requests
	}
	return nil
}

// Responses is like Requests, for the flow to the client.
func (c *Conn) Responses() *Flow {
	if l := c.http2(); l != nil {
		return &l.responses
	}
	return nil
}

// Streams returns the number of streams that share the connection, and at least 1. c may be nil.
func (c *Conn) Streams() int {
	l := c.http2()
	if l == nil {
		return 1
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(1, len(l.streams))
}
