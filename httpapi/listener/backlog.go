package listener

import (
	"context"
	"time"
)

const (
	// waiterBytes is the memory of a call that waits, without its body.
	waiterBytes = 16 << 10
	// unreportedBytes is how much of a body a server may have read without sending a WINDOW_UPDATE.
	unreportedBytes = StreamWindowBytes / 4
)

// backlog is the part of Pool.Backlog that one connection holds. The ledger's lock guards it.
type backlog struct {
	memory  *Memory
	taken   int64
	waiters map[*context.CancelFunc]struct{}
}

// settleBacklogLocked takes or returns memory. One frame is free, because a server can't use a part of one.
func (l *ledger) settleBacklogLocked() {
	b := &l.backlog
	var need int64
	if l.counts && !l.ended {
		unread := max(0, l.windows.unread-int64(l.admitted)*unreportedBytes)
		need = max(0, unread+int64(len(b.waiters))*waiterBytes-MaxFrameBytes)
	}
	if need != b.taken {
		b.memory.used.Add(need - b.taken)
		b.taken = need
	}
}

// shed ends the waits of the connection's calls if it has a part in a full Pool.Backlog, and reports whether it has.
func (l *ledger) shed() bool {
	b := &l.backlog
	if b.memory.Used() <= b.memory.Max {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.taken == 0 {
		return false
	}
	for cancel := range b.waiters {
		(*cancel)()
	}
	return true
}

// Waiting returns the context in which a call waits for a slot or for memory, until it calls done. The context ends
// early if the node has no memory for waiting calls, and the call must then be rejected. c may be nil.
func (c *Conn) Waiting(ctx context.Context) (_ context.Context, done func()) {
	l := c.http2()
	if l == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	l.update(func() {
		if l.backlog.waiters == nil {
			l.backlog.waiters = map[*context.CancelFunc]struct{}{}
		}
		l.backlog.waiters[&cancel] = struct{}{}
	})
	l.shed()
	return ctx, func() {
		cancel()
		l.update(func() { delete(l.backlog.waiters, &cancel) })
	}
}

// awaitBacklog delays the next read while the connection has a part in a full Pool.Backlog.
//
// Invariant (no deadlock): the server has all earlier frames, and none of the connection's calls waits for a slot or
// for the memory of its request meanwhile. So each call reads its body or is rejected, which needs no further frame.
// Only a stream whose client sends requests and takes no responses can keep its part, and loses its connection.
func (c *Conn) awaitBacklog() error {
	const longestPause = 20 * time.Millisecond
	for waited := time.Duration(0); c.frames.ledger.shed(); {
		if waited >= 3*c.l.Pool.cfg.ProgressTimeout { // longer than a call waits for a leader
			return errNoMemory
		}
		pause := min(waited+time.Millisecond, longestPause)
		<-time.After(pause)
		waited += pause
	}
	return nil
}
