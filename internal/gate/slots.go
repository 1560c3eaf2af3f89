package gate

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/sleep"
)

const (
	// stuckTime is how long no call must have got a slot before calls are rejected instead of queued. The slots then belong
	// to calls that wait for something else, such as a leader, and another node may serve the client.
	stuckTime = 2 * time.Second
	// slotPoll is how often the first call in the queue checks for a free slot.
	slotPoll = time.Millisecond
)

// slotQueue holds the calls that wait for a slot among those in flight, in the order of their arrival. The limits of
// connections and of their streams bound its length.
type slotQueue struct {
	first   chan struct{} // has an element while a call is the first
	waiting atomic.Int64
	epoch   time.Time
	moved   atomic.Int64 // when a call last got a slot, as the time since epoch
}

func newSlotQueue() *slotQueue { return &slotQueue{first: make(chan struct{}, 1), epoch: time.Now()} }

// try takes a slot if one is free.
func (q *slotQueue) try(slot *budget.Grant) error {
	err := slot.Grow(1)
	if err == nil {
		q.moved.Store(int64(time.Since(q.epoch)))
	}
	return err
}

// take takes a slot. It waits for one while the queue moves, for DefaultTimeout at most.
func (q *slotQueue) take(ctx context.Context, slot *budget.Grant) error {
	// The slots beyond the capacity are reserves, which the first call may be unable to use.
	if q.waiting.Load() == 0 || slot.Account.Used() >= slot.Account.Capacity() {
		if q.try(slot) == nil {
			return nil
		}
	}
	q.waiting.Add(1)
	defer q.waiting.Add(-1)
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	select {
	case q.first <- struct{}{}:
		defer func() { <-q.first }()
	case <-ctx.Done():
		return budget.Overloaded()
	}
	for {
		err := q.try(slot)
		if err == nil || time.Since(q.epoch)-time.Duration(q.moved.Load()) > stuckTime || !sleep.For(ctx, slotPoll) {
			return err
		}
	}
}

// takeSlot counts the call among those in flight. Unauthenticated calls don't wait for a slot, and Reserved ones have spare ones.
func (c *Call) takeSlot() error {
	c.slot = budget.Grant{Account: c.g.Calls, Token: c.memory.Token}
	if c.Reserved {
		c.slot.Spare = reservedCalls
	}
	if c.Reserved || c.Impatient || !c.Authenticated() {
		return c.slot.Grow(1)
	}
	return c.g.slots.take(c.ctx, &c.slot)
}
