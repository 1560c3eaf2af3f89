package gate

import (
	"container/list"
	"sync"
	"time"
)

const (
	// slowTime is how long a client must have taken nothing of a response to count as slow.
	slowTime = 5 * time.Second
	// evictPeriod is how long an evicted response has to give its memory back before further ones are evicted.
	evictPeriod = 250 * time.Millisecond
)

// slowReaders holds the responses whose clients have stopped reading. They stay while nobody waits for memory.
// Otherwise those that have stalled longest are evicted.
type slowReaders struct {
	short func() bool // reports whether their memory is needed

	mu       sync.Mutex
	readers  list.List // of *Reader, the slowest first
	checking bool      // a call of check is due
	next     int       // how many readers check evicts; it doubles while memory stays short
}

// Reader is the client of a long response. A front end calls Wait before each write that may block, and Done after it.
// Only one goroutine at a time may call them.
type Reader struct {
	all   *slowReaders
	evict func()

	mu    sync.Mutex // taken before all.mu
	timer *time.Timer
	since time.Time // zero unless a write is in progress
	place *list.Element
}

// NewReader returns a reader that may be evicted if it is slow while responses wait for memory, or while the gate
// drains. evict must make the write fail, and must not block. It runs between Wait and Done, again and again if the
// write goes on.
func (g *Gate) NewReader(evict func()) *Reader { return &Reader{all: &g.readers, evict: evict} }

// Wait begins the wait for the client to take a piece.
func (r *Reader) Wait() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waitLocked()
}

func (r *Reader) waitLocked() {
	r.leaveLocked()
	if r.since = time.Now(); r.timer == nil {
		r.timer = time.AfterFunc(slowTime, r.join)
	} else {
		r.timer.Reset(slowTime)
	}
}

// Done ends the wait.
func (r *Reader) Done() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leaveLocked()
	if r.since = (time.Time{}); r.timer != nil {
		r.timer.Stop()
	}
}

// leaveLocked takes r off the list.
func (r *Reader) leaveLocked() {
	if r.place != nil {
		r.all.mu.Lock()
		defer r.all.mu.Unlock()
		r.all.readers.Remove(r.place) // does nothing if check has removed it
		r.place = nil
	}
}

// join puts r on the list, unless its client has gone on reading.
func (r *Reader) join() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.place != nil || r.since.IsZero() || time.Since(r.since) < slowTime {
		return
	}
	s := r.all
	s.mu.Lock()
	defer s.mu.Unlock()
	r.place = s.readers.PushBack(r)
	if !s.checking {
		s.checking, s.next = true, 1
		time.AfterFunc(evictPeriod, s.check)
	}
}

// evictIfSlow evicts r, unless its client has gone on reading.
func (r *Reader) evictIfSlow() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.place != nil {
		r.evict()
		r.waitLocked()
	}
}

// check evicts the slowest readers if memory is short. It repeats until the list is empty.
func (s *slowReaders) check() {
	short := s.short()
	s.mu.Lock()
	defer s.mu.Unlock()
	if short {
		for range min(s.next, s.readers.Len()) {
			if r, ok := s.readers.Remove(s.readers.Front()).(*Reader); ok {
				go r.evictIfSlow() // because of the order of the locks
			}
		}
		s.next = min(2*s.next, 1<<16)
	} else {
		s.next = 1
	}
	if s.checking = s.readers.Len() > 0; s.checking {
		time.AfterFunc(evictPeriod, s.check)
	}
}
