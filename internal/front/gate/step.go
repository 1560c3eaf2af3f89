package gate

import (
	"context"

	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/kv"
)

// Step runs f with a session whose memory is returned, and whose audit record is written, when f returns. It is for calls
// that execute any number of operations, such as a waiter for a lock. Another goroutine may use the call's watcher meanwhile.
func (s Session) Step(f func(Session) error) error {
	c := s.c
	step := c.g.Begin(c.ctx, c.stepRequest())
	step.Write, step.Metered, step.Target, step.Timeout = false, false, nil, c.Timeout
	step.backend, step.names, step.memory.Token, step.Hold = c.backend, c.names, c.memory.Token, c.g.Budget.Hold(c.memory.Token)
	defer step.End()
	err := f(Session{step})
	c.Revision = max(c.Revision, step.Revision)
	return err
}

// Linger makes the call count as a watch of key until it ends. life ends when the client is gone, or the gate drains.
func (s Session) Linger(key string) (life context.Context, err error) {
	err = s.read(key, nil, func() error {
		if err = s.c.countAsWatch(false); err == nil {
			life, err = s.c.stream(&s.c.out, 0)
		}
		return err
	})
	return life, err
}

// StepWatch is Watch for a Step of a call that lingers. ctx bounds the start, and the waits for memory.
func (s Session) StepWatch(ctx context.Context, q kv.Watch) (w kv.Watcher, err error) {
	c := s.c
	err = s.read(q.Range.Start, q.Range.Check(), func() error {
		c.Hold.Stream(ctx)
		c.out.paced = true
		start, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		w, err = c.backend.Watch(budget.With(start, &c.Hold), q)
		return err
	})
	return w, err
}

// Stopping is Gate.Stopping.
func (s Session) Stopping() error { return s.c.g.Stopping() }
