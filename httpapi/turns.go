package httpapi

import (
	"context"
	"sync"
	"time"
)

const (
	// beginInTurn is how long one goroutine begins the calls of a batch one after the other, which is cheapest. Calls that
	// have not begun by then get a goroutine each, so that a slow one doesn't hold them.
	// One reader for all gets of a batch, or a binary form of its lines, would each save only about 3 % of a get.
	beginInTurn = 10 * time.Millisecond
	// writesInTurn is how long after the start of a batch one goroutine waits for its writes. They end in the order of the log,
	// so none waits for a later one. Writes that are left then get a goroutine each, and so their own timeouts.
	writesInTurn = 250 * time.Millisecond
)

// turns serves calls of a batch on one goroutine, for as long as none of them is slow.
type turns struct {
	b *envelope
	// end is when writesInTurn is over.
	end time.Time

	lines  queue[line] // have not begun
	staged queue[part] // have not been proposed
}

// queue gives each of its items to one goroutine.
type queue[T any] struct {
	mu    sync.Mutex
	items []*T
}

func (q *queue[T]) add(item *T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(q.items, item)
}

// take removes the first item, or returns nil.
func (q *queue[T]) take() (item *T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.items) > 0 {
		item, q.items = q.items[0], q.items[1:]
	}
	return item
}

func (q *queue[T]) takeAll() (items []*T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	items, q.items = q.items, nil
	return items
}

// serveInTurn serves lines. Some may still run when it returns.
func (b *envelope) serveInTurn(lines []*line) {
	t := &turns{b: b, end: time.Now().Add(writesInTurn), lines: queue[line]{items: lines}}
	slow := time.AfterFunc(beginInTurn, func() {
		for l := t.lines.take(); l != nil; l = t.lines.take() {
			go b.begin(l, false)
		}
		t.propose()
	})
	for l := t.lines.take(); l != nil; l = t.lines.take() {
		switch p := b.begin(l, true); {
		case p == nil:
		case p.staged == nil:
			go p.resume()
		default:
			t.staged.add(p)
		}
	}
	slow.Stop()
	t.propose()
}

// propose proposes the staged writes together, and responds to each. One that fails or takes long gets a goroutine, on which it
// waits and is retried as if it had come alone.
func (t *turns) propose() {
	parts := t.staged.takeAll()
	if len(parts) == 0 {
		return
	}
	for _, p := range parts {
		p.staged.Propose()
	}
	ctx, cancel := context.WithDeadline(t.b.shared.Context(), t.end)
	defer cancel()
	// A response blocks while the client doesn't read. The other writes must end all the same, to reach the audit log.
	left := &queue[part]{items: parts}
	slow := time.AfterFunc(time.Until(t.end), func() {
		for p := left.take(); p != nil; p = left.take() {
			go p.resume()
		}
	})
	defer slow.Stop()
	for p := left.take(); p != nil; p = left.take() {
		if p.staged.Await(ctx) {
			p.resume()
		} else {
			go p.resume()
		}
	}
}
