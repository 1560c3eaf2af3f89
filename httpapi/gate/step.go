package gate

import (
	"context"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// Step runs f with a session whose memory is returned, and whose audit record is written, when f returns. It is for calls
// that execute any number of operations, such as a waiter for a lock.
func (s Session) Step(f func(Session) error) error {
	step := s.c.beginStep(s.c.ctx)
	defer step.End()
	err := f(Session{step})
	s.c.Revision = max(s.c.Revision, step.Revision)
	return err
}

// Detach is like Step, but runs f in a goroutine that may outlive the call. f must return when ctx ends, which it does
// when the gate drains.
func (s Session) Detach(f func(ctx context.Context, s Session)) {
	step := s.c.beginStep(s.c.g.Draining)
	go func() {
		defer step.End()
		f(step.ctx, Session{step})
	}()
}

// beginStep begins a call that has the login of c, and needs no admission.
func (c *Call) beginStep(ctx context.Context) *Call {
	r := c.Request
	r.Parent, r.Within, r.Write, r.Metered, r.Target = nil, c, false, false, nil
	step := c.g.Begin(ctx, r)
	step.Timeout, step.names = c.Timeout, c.names
	step.replica, step.ops = c.replica, c.ops
	step.memory.Token, step.Hold = c.memory.Token, c.g.Budget.Hold(c.memory.Token)
	return step
}

// Linger makes the call count as a watch of key until it ends. life ends when the client is gone, or the gate drains.
// The caller makes at most so many calls of Follow at once, and keeps ownBytes meanwhile.
func (s Session) Linger(key string, follows, ownBytes int) (life context.Context, err error) {
	n := int64(callBytes + follows*followBytes + keyCopies*len(key) + ownBytes)
	if err := s.read(key, nil, func() error { return s.c.countAsWatch(n) }); err != nil {
		return nil, err
	}
	return s.c.stream(&s.c.out), nil
}

// Follow is a Step that passes a watcher to f, for a call that lingers. ctx bounds the start, and the waits for memory.
// Calls of Follow may overlap.
func (s Session) Follow(ctx context.Context, q kv.Watch, f func(request.Watcher) error) error {
	c := s.c.beginStep(s.c.ctx)
	defer c.End()
	var w request.Watcher
	err := Session{c}.read(q.Range.Start, q.Range.Check(), func() (err error) {
		c.flowUntil(ctx, &c.out)
		start, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		w, err = c.ops.Watch(c.attach(start), q)
		return err
	})
	if err != nil {
		return err
	}
	defer w.Close()
	return f(w)
}

// Stopping is Gate.Stopping.
func (s Session) Stopping() error { return s.c.g.Stopping() }
