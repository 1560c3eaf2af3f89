package listener

import (
	"container/list"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Priority says how far a use may exceed the capacity of Waits, in 32nds of it.
type Priority int64

// The priorities, lowest first.
const (
	// ForWatch is for watches, their streams, and waiters for locks and jobs.
	ForWatch Priority = 0
	// ForRead is for a read that waits for a revision. On a follower, that is an ordinary request.
	ForRead Priority = 1
	// ForSmallToken replaces a lower priority if the caller's token holds little.
	ForSmallToken Priority = 2
	// ForRequest is for streams of renewals, and for ordinary calls while there are many.
	ForRequest    Priority = 4
	forConnection Priority = 6
)

const (
	// A connection may be evicted once its client has sent nothing for quietTime. One eviction checks at most
	// maxChecked connections.
	quietTime  = 250 * time.Millisecond
	maxChecked = 256
)

// Waits counts the memory that clients hold for as long as they want: connections, watches, streams and waiting calls.
// It is safe for concurrent use.
//
// A full node must still serve, so each use has its own ceiling. In a container of 512 MiB, watches are rejected once
// all uses together hold 107 MiB, renewals at 120 MiB, and connections at 127 MiB. Idle connections could fill all of
// that. So a connection that takes memory beyond the capacity becomes evictable: while it is idle, it is closed if a
// use above ForWatch needs its memory.
type Waits struct {
	// Memory has the capacity as its Max.
	Memory

	mu        sync.Mutex // also guards the fields held, freed and place of each footprint
	evictable list.List  // of *Conn
}

// Take counts n bytes if they fit, and reports whether they do. The caller must then Free them.
func (w *Waits) Take(n int64, p Priority) bool {
	for {
		used := w.Used()
		if used+n <= w.Max+w.Max/32*int64(p) {
			if w.used.CompareAndSwap(used, used+n) {
				return true
			}
		} else if p == ForWatch || !w.evict() {
			return false
		}
	}
}

// Free returns n bytes.
func (w *Waits) Free(n int64) { w.used.Add(-n) }

// evict closes an idle connection that is evictable, and reports whether there was one.
func (w *Waits) evict() bool {
	c := w.findIdle()
	if c != nil {
		c.freeFootprint()
		_ = c.socket.Close() // its server's read fails, and the server closes c
	}
	return c != nil
}

func (w *Waits) findIdle() *Conn {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	for range min(w.evictable.Len(), maxChecked) {
		first := w.evictable.Front()
		w.evictable.MoveToBack(first)
		if c, ok := first.Value.(*Conn); ok && now.Sub(*c.footprint.heard.Load()) >= quietTime && !c.busy() {
			return c
		}
	}
	return nil
}

// The measured memory of an idle connection, with the stacks of its goroutines. The others come on top of connBytes.
const (
	connBytes  = 20 << 10
	tlsBytes   = 6 << 10
	grpcBytes  = 7 << 10
	http2Bytes = 22 << 10
	// shortHeaderBytes are the headers of HTTP/1 that the memory of a call includes.
	shortHeaderBytes = 2 << 10
)

// footprint is the part of Pool.Waits that one connection holds. It never shrinks, like the connection's buffers.
type footprint struct {
	held  int64
	freed bool
	place *list.Element             // in Waits.evictable, or nil
	heard atomic.Pointer[time.Time] // when the client last sent something; nil unless the connection is evictable

	counted int // held as Read knows it, without the lock
}

// firstBytes returns the footprint of a new connection.
func (l *Listener) firstBytes(c net.Conn) int64 {
	if l.usesTLS(c) {
		return connBytes + tlsBytes
	}
	return connBytes
}

// Evictable reports whether c has taken memory beyond the capacity of Pool.Waits. c may be nil.
func (c *Conn) Evictable() bool { return c != nil && c.footprint.heard.Load() != nil }

// busy reports whether a request is in progress.
func (c *Conn) busy() bool {
	l := c.http2()
	if l == nil {
		return c.active.Load()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.streams) > 0
}

// growFootprint counts the memory that c holds while it reads into a buffer of that size, and reports whether it fits.
func (c *Conn) growFootprint(bufferBytes int) bool {
	f, need := &c.footprint, connBytes
	switch {
	case c.frames == nil:
		need += max(0, min(c.share.peak, freeHeaderBytes)-shortHeaderBytes) // Pool.Headers counts the rest
	case c.frames.ledger.grpc.Load():
		need += grpcBytes
	default:
		need += http2Bytes + bufferBytes // the server keeps the buffer of the longest frame
	}
	if t, ok := c.Conn.(*tlsConn); ok {
		need += max(tlsBytes, t.below.bufferBytes*3/2)
	}
	if need <= f.counted {
		return true
	}
	more := int64(need - f.counted)
	if !c.l.Pool.Waits.Take(more, forConnection) {
		return false
	}
	f.counted = need
	c.addFootprint(more)
	return true
}

// addFootprint gives c n bytes that were taken for it.
func (c *Conn) addFootprint(n int64) {
	f, w := &c.footprint, &c.l.Pool.Waits
	w.mu.Lock()
	defer w.mu.Unlock()
	if f.freed {
		w.Free(n)
		return
	}
	f.held += n
	if f.place == nil && w.Used() > w.Max {
		f.heard.Store(new(time.Now()))
		f.place = w.evictable.PushBack(c)
	}
}

// freeFootprint returns the memory of c. It is idempotent.
func (c *Conn) freeFootprint() {
	f, w := &c.footprint, &c.l.Pool.Waits
	w.mu.Lock()
	defer w.mu.Unlock()
	if f.place != nil {
		w.evictable.Remove(f.place)
	}
	w.Free(f.held)
	f.held, f.freed = 0, true
}
