package wait

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// DeadlineContext is the context of context.WithDeadline, but makes that one only when somebody waits for it, or when it has ended.
// A read that a node can serve at once needs no timer then, and neither does a client's call in a batch.
type DeadlineContext struct {
	parent context.Context
	at     time.Time

	once    sync.Once
	started atomic.Bool // timed and cancel are set
	timed   context.Context
	cancel  context.CancelFunc
	ended   atomic.Bool
}

// WithDeadline returns a context that ends with parent, or at a time. The caller must call Cancel.
func WithDeadline(parent context.Context, at time.Time) *DeadlineContext {
	return &DeadlineContext{parent: parent, at: at}
}

// DeadlineParent returns the parent of ctx if that is a *Context, and otherwise ctx. It is for a wait that ends before the deadline.
func DeadlineParent(ctx context.Context) context.Context {
	if d, ok := ctx.(*DeadlineContext); ok {
		return d.parent
	}
	return ctx
}

func (d *DeadlineContext) start() context.Context {
	d.once.Do(func() {
		d.timed, d.cancel = context.WithDeadline(d.parent, d.at)
		d.started.Store(true)
		if d.ended.Load() {
			d.cancel()
		}
	})
	return d.timed
}

// Cancel cancels the context.
func (d *DeadlineContext) Cancel() {
	d.ended.Store(true)
	if d.started.Load() {
		d.cancel()
	}
}

// Deadline implements context.Context.
func (d *DeadlineContext) Deadline() (time.Time, bool) {
	if earlier, ok := d.parent.Deadline(); ok && earlier.Before(d.at) {
		return earlier, true
	}
	return d.at, true
}

// Done implements context.Context.
func (d *DeadlineContext) Done() <-chan struct{} { return d.start().Done() }

// Err implements context.Context.
func (d *DeadlineContext) Err() error {
	if !d.started.Load() && !d.ended.Load() && d.parent.Err() == nil && time.Until(d.at) > 0 {
		return nil
	}
	return d.start().Err()
}

// Value implements context.Context.
func (d *DeadlineContext) Value(key any) any {
	if d.started.Load() { // package context finds the cause, and attaches children without a goroutine, through Value
		return d.timed.Value(key)
	}
	return d.parent.Value(key)
}
