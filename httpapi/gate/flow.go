package gate

import (
	"context"
	"time"

	"github.com/settkv/sett/internal/budget"
)

const (
	// RequestBytes is the memory of a write besides its keys and values: headers, command and its place in the proposal queue.
	RequestBytes = 1 << 10
	// itemBytes is the memory of an item of a response, without its key and its value.
	itemBytes = 256
	// PieceBytes is the unit in which streams are paced.
	PieceBytes = 32 << 10
	// gracePieces is how many pieces a response may send after the end of its token. A stream needs them to reach the message
	// that says why it ends.
	gracePieces = 4
)

// flow counts the bytes of a request or of a response.
type flow struct {
	bytes int64
	paced bool // it lasts as long as its client wants, so it is slowed down instead of rejected
	late  int  // pieces since the token has ended
}

// Grow admits n more bytes of the request until End. It waits for memory, and fails with code overloaded.
func (c *Call) Grow(n int64) error {
	if c.Within != nil { // its envelope has admitted as much, and keeps it until this call ends
		c.memory.Add(n)
		return nil
	}
	return c.await(&c.memory, n)
}

// await makes g grow by n. It waits for as long as the call can still be rejected in time.
func (c *Call) await(g *budget.Grant, n int64) error {
	if g.Grow(n) == nil {
		return nil
	}
	if c.Authenticated() { // else the connection would run out of the memory for unauthenticated clients meanwhile
		c.Conn.Authenticate()
	}
	ctx, done := c.Conn.Waiting(c.ctx)
	defer done()
	if c.Metered {
		from := c.Start
		if c.in.paced {
			from = time.Now()
		}
		// All waits together leave a quarter of the timeout. A deadline would leave only a quarter of the rest.
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer time.AfterFunc(time.Until(from.Add(c.Timeout/4*3)), cancel).Stop()
	}
	if g.Await(ctx, n) != nil {
		return budget.Overloaded() // also if the context has ended, because this error says that nothing was applied
	}
	return nil
}

// Memory returns the grant that Grow uses, for a front end that decodes a request. End releases it.
func (c *Call) Memory() *budget.Grant { return &c.memory }

// Fits reports whether Grow would admit n more bytes without waiting.
func (c *Call) Fits(n int64) bool { return c.memory.Fits(n) }

// Force admits n bytes that can no longer be rejected. A negative n returns memory.
func (c *Call) Force(n int64) { c.memory.Add(n) }

// Uploading reports whether the request lasts as long as its client wants.
func (c *Call) Uploading() bool { return c.in.paced }

// Streaming reports whether the response lasts as long as its client wants.
func (c *Call) Streaming() bool { return c.out.paced }

// count counts n bytes of f for the byte limit, and reports whether they end a piece. Of a paced flow only the first piece
// counts here, and pace counts the others.
func (c *Call) count(f *flow, n int) (endsPiece bool) {
	if !f.paced || f.bytes < PieceBytes {
		c.g.clients.charge(c.names, n)
	}
	endsPiece = f.bytes%PieceBytes+int64(n) >= PieceBytes
	f.bytes += int64(n)
	return endsPiece
}

// Allowance returns how many of n bytes the request may read at once.
func (c *Call) Allowance(n int) int {
	if c.in.paced && c.g.cfg.Limits.Bytes > 0 {
		return min(n, PieceBytes)
	}
	return n
}

// Received counts n bytes of the request. It may have to slow an upload down: then it calls
// pause and waits, at most until stop is closed.
func (c *Call) Received(n int, pause func(), stop <-chan struct{}) {
	if c.count(&c.in, n) && c.in.paced && c.g.cfg.Limits.Bytes > 0 {
		pause()
		c.pace(stop)
	}
}

// Sending counts n bytes that the response is about to send, and slows a stream down. After an error, the response must end
// incomplete. Short responses and progress marks always pass.
func (c *Call) Sending(n int) error {
	c.noteSent(n, c.slot.Account == c.g.Watches) // the next event may be hours away
	for ; n > 0; n -= PieceBytes {
		if !c.count(&c.out, min(n, PieceBytes)) {
			continue
		}
		if c.out.paced && c.g.cfg.Limits.Bytes > 0 {
			c.pace(nil)
			if c.ctx.Err() != nil { // pace doesn't wait then, but a client that has half-closed reads on
				return c.ctx.Err()
			}
		}
		if err := c.TokenErr(); err != nil {
			if c.out.late++; c.out.late > gracePieces {
				return err
			}
		}
	}
	return nil
}

// pace waits until Limits.Bytes allows another piece. It returns early if the stream is about to end, or if stop is closed.
// It waits its full time even if earlier streams are abandoned. The last bytes of a token that ends don't count.
func (c *Call) pace(stop <-chan struct{}) {
	const recheck = 250 * time.Millisecond
	for until := c.g.clients.reserve(c.names, PieceBytes); time.Now().Before(until); {
		if c.g.Stopping() == nil && c.TokenErr() == nil {
			select {
			case <-time.After(min(time.Until(until), recheck)):
				continue
			case <-c.ctx.Done():
			case <-stop:
			}
		}
		c.g.clients.reserve(c.names, -PieceBytes) // otherwise abandoned streams would hold up later ones
		return
	}
}

// admitResponseMemory admits an item of n bytes that is about to be read. It stays in memory until the client has
// received it.
func (c *Call) admitResponseMemory(n int) error { return c.Hold.Keep(int64(n) + itemBytes) }

// stream makes f a paced flow whose values wait for memory. The context ends with the call, when the client is gone, or
// when the gate drains.
func (c *Call) stream(f *flow) context.Context {
	ctx, cancel := context.WithCancel(c.ctx)
	unhook := context.AfterFunc(c.g.Draining, cancel)
	c.cleanup = append(c.cleanup, cancel, func() { unhook() })
	c.flowUntil(ctx, f)
	return ctx
}

// flowUntil makes f a paced flow whose values wait for memory until ctx ends.
func (c *Call) flowUntil(ctx context.Context, f *flow) {
	c.Hold.Stream(ctx)
	f.paced = true
}
