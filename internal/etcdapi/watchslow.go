package etcdapi

import (
	"container/list"
	"sync"
	"time"
)

const (
	// slowTime is how long a client must have taken nothing of a response to count as slow.
	slowTime = 5 * time.Second
	// evictPeriod is how long a closed connection has to give its memory back before further ones are closed.
	evictPeriod = 250 * time.Millisecond
)

// writeGuard ends a connection whose client doesn't take a response. start begins the wait for a piece, and stop ends it.
type writeGuard interface {
	start(c *conn)
	stop()
}

// writeGuard returns the guard for the responses of one stream of m.
func (s *Server) writeGuard(m *method) writeGuard {
	if m.Route == "Watch.Watch" {
		return &slowReader{all: &s.slow}
	}
	return &watchdog{}
}

// slowReaders holds the streams of watches whose clients have stopped reading. They keep their connections while nobody
// waits for memory. Otherwise those that have stalled longest lose them, because gRPC has no other way to free a message.
type slowReaders struct {
	short func() bool // reports whether a response waits for memory

	mu       sync.Mutex
	readers  list.List // of *slowReader, the slowest first
	checking bool      // a call of check is due
	next     int       // how many readers check closes; it doubles while memory stays short
}

// slowReader is the writeGuard of a stream of watches. Only one goroutine at a time may call start and stop.
type slowReader struct {
	all   *slowReaders
	timer *time.Timer

	mu    sync.Mutex // taken before all.mu
	since time.Time  // zero unless a response is being sent
	drop  func()
	place *list.Element
}

func (r *slowReader) start(c *conn) {
	if r.timer == nil {
		r.drop = c.drop
	}
	r.wait()
}

func (r *slowReader) wait() {
	r.restart(time.Now())
	if r.timer == nil {
		r.timer = time.AfterFunc(slowTime, r.join)
	} else {
		r.timer.Reset(slowTime)
	}
}

func (r *slowReader) stop() {
	r.restart(time.Time{})
	if r.timer != nil {
		r.timer.Stop()
	}
}

// restart takes r off the list.
func (r *slowReader) restart(since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.since = since
	if r.place != nil {
		r.all.mu.Lock()
		defer r.all.mu.Unlock()
		r.all.readers.Remove(r.place) // does nothing if check has removed it
		r.place = nil
	}
}

// join puts r on the list, unless its client has gone on reading.
func (r *slowReader) join() {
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

// check closes the connections of the slowest readers if memory is short. It repeats until the list is empty.
func (s *slowReaders) check() {
	short := s.short()
	s.mu.Lock()
	defer s.mu.Unlock()
	if short {
		for range min(s.next, s.readers.Len()) {
			if r, ok := s.readers.Remove(s.readers.Front()).(*slowReader); ok {
				go r.drop() // TLS may wait for the client to take its last alert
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
