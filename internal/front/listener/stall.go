package listener

import (
	"sync"
	"time"
)

// stall times the current write of an HTTP/2 connection. A deadline would not do, because TLS can't continue after one.
type stall struct {
	mu    sync.Mutex
	since time.Time // zero between writes
	timer *time.Timer
}

// writeFrames writes to an HTTP/2 client. The server can't end a stream while such a write blocks, so a client of the
// HTTP API that takes nothing for ProgressTimeout loses its connection, unless all its requests are parked. A gRPC
// server times its messages itself.
func (c *Conn) writeFrames(p []byte) (int, error) {
	if c.ledger.Load().grpc.Load() {
		return c.Conn.Write(p)
	}
	s, limit := &c.stall, c.l.Pool.cfg.ProgressTimeout
	s.mu.Lock()
	s.since = time.Now()
	if s.timer == nil {
		s.timer = time.AfterFunc(limit, c.checkStall)
	} else {
		s.timer.Reset(limit)
	}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.since = time.Time{}
		s.timer.Stop()
	}()
	return c.Conn.Write(p)
}

func (c *Conn) checkStall() {
	s, limit := &c.stall, c.l.Pool.cfg.ProgressTimeout
	if !c.ledger.Load().onlyParked() {
		c.CloseIfStalled(limit)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.since.IsZero() {
		s.timer.Reset(limit)
	}
}

// CloseIfStalled closes an HTTP/2 connection whose current write has lasted at least d. c may be nil.
func (c *Conn) CloseIfStalled(d time.Duration) {
	if c == nil {
		return
	}
	c.stall.mu.Lock()
	defer c.stall.mu.Unlock()
	if since := c.stall.since; !since.IsZero() && time.Since(since) >= d {
		_ = c.socket.Close() // the write fails, and the server closes c
	}
}
