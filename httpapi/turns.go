package httpapi

import (
	"context"
	"sync"
	"time"
)

const (
	// beginInTurn is how long one goroutine begins the calls of a batch one after the other, which is cheapest. Calls that
	// have not begun by then get a goroutine each, so that a slow one doesn't hold them.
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

	mu     sync.Mutex
	lines  []*line // have not begun
	staged []*part // have not been proposed
}

// serveInTurn serves lines. Some may still run when it returns.
func (b *envelope) serveInTurn(lines []*line) {
	t := &turns{b: b, end: time.Now().Add(writesInTurn), lines: lines}
	slow := time.AfterFunc(beginInTurn, func() {
		for l := t.next(); l != nil; l = t.next() {
			go b.begin(l, false)
		}
		t.propose()
	})
	for l := t.next(); l != nil; l = t.next() {
		switch p := b.begin(l, true); {
		case p == nil:
		case p.staged == nil:
			go p.resume()
		default:
			t.mu.Lock()
			t.staged = append(t.staged, p)
			t.mu.Unlock()
		}
	}
	slow.Stop()
	t.propose()
}

// next takes a line that has not begun, or returns nil.
func (t *turns) next() (l *line) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.lines) > 0 {
		l, t.lines = t.lines[0], t.lines[1:]
	}
	return l
}

// propose proposes the staged writes together, and responds to each. One that fails or takes long gets a goroutine, on which it
// waits and is retried as if it had come alone.
func (t *turns) propose() {
	t.mu.Lock()
	parts := t.staged
	t.staged = nil
	t.mu.Unlock()
	if len(parts) == 0 {
		return
	}
	for _, p := range parts {
		p.staged.Propose()
	}
	ctx, cancel := context.WithDeadline(t.b.shared.Context(), t.end)
	defer cancel()
	for _, p := range parts {
		if p.staged.Await(ctx) {
			p.resume()
		} else {
			go p.resume()
		}
	}
}
