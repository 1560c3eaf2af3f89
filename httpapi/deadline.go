package httpapi

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// lazyDeadline is the context of context.WithDeadline, but makes that one only when somebody waits for it or asks whether it
// has ended. A read that this node can serve at once does neither, and needs no timer. It must not be copied.
type lazyDeadline struct {
	parent context.Context
	at     time.Time

	once    sync.Once
	started atomic.Bool // timed and cancel are set
	timed   context.Context
	cancel  context.CancelFunc
	ended   atomic.Bool
}

func (d *lazyDeadline) start() context.Context {
	d.once.Do(func() {
		d.timed, d.cancel = context.WithDeadline(d.parent, d.at)
		d.started.Store(true)
		if d.ended.Load() {
			d.cancel()
		}
	})
	return d.timed
}

// end cancels the context.
func (d *lazyDeadline) end() {
	d.ended.Store(true)
	if d.started.Load() {
		d.cancel()
	}
}

// Deadline implements context.Context, as do the methods below.
func (d *lazyDeadline) Deadline() (time.Time, bool) {
	if earlier, ok := d.parent.Deadline(); ok && earlier.Before(d.at) {
		return earlier, true
	}
	return d.at, true
}

func (d *lazyDeadline) Done() <-chan struct{} { return d.start().Done() }
func (d *lazyDeadline) Err() error            { return d.start().Err() }

func (d *lazyDeadline) Value(key any) any {
	if d.started.Load() { // package context finds the cause, and attaches children without a goroutine, through Value
		return d.timed.Value(key)
	}
	return d.parent.Value(key)
}
