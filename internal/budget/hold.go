package budget

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// Hold is the memory of one response. It has two parts: bytes that are kept until Release, and the current values, which a
// long response replaces as it goes on. Only one goroutine at a time may use it. A nil Hold admits everything.
type Hold struct {
	b      *Budget
	stream context.Context // not nil if the response can no longer be rejected
	within context.Context // bounds the waits of any other response; it doesn't wait if this is nil

	kept, current int64 // without shared values
	shared        []*sharedValue
	// At most one of them holds anything.
	small, big Grant
}

// Hold returns an empty hold for a response to the bearer of the token with that name. The caller must release it.
func (b *Budget) Hold(token string) Hold {
	return Hold{b: b, small: Grant{Account: b.small, Token: token}, big: Grant{Account: b.values, Token: token}}
}

// Within makes Keep, Next and Resize wait for memory before they fail. They give up shortly before the deadline of ctx.
func (h *Hold) Within(ctx context.Context) { h.within = ctx }

// Stream declares that the response lasts as long as its client wants, and is too far along to be rejected. Keep, Next
// and Resize then wait for memory, until ctx ends at the latest. The hold must be empty.
//
// The small values of streams have an account of their own. So they starve no short response, and don't wait for slow
// readers of big values.
func (h *Hold) Stream(ctx context.Context) { h.stream, h.small.Account = ctx, h.b.streamed }

// Keep admits n bytes until Release.
func (h *Hold) Keep(n int64) error {
	if h == nil {
		return nil
	}
	if err := h.take(Value{Bytes: n}); err != nil {
		return err
	}
	h.current, h.kept = h.current-n, h.kept+n
	return nil
}

// TryKeep is like Keep, but never waits. It reports whether the bytes were admitted.
func (h *Hold) TryKeep(n int64) bool {
	ok := h.Try(Value{Bytes: n})
	if ok && h != nil {
		h.current, h.kept = h.current-n, h.kept+n
	}
	return ok
}

// Next replaces the current values by v. The caller must no longer refer to the old ones.
//
// Only streams share values. A response that can still be rejected counts in full, so that hundreds of them don't encode
// the same big value at once, and all run out of time.
func (h *Hold) Next(v Value) error {
	if h != nil && h.stream == nil {
		v = Value{Bytes: v.Bytes}
	}
	h.Drop()
	return h.take(v)
}

// Resize makes the current values n bytes, without giving up those that it has. They must not be shared.
func (h *Hold) Resize(n int64) error {
	switch {
	case h == nil:
	case n > h.current:
		return h.take(Value{Bytes: n - h.current})
	default:
		h.current = n
		h.giveBack()
	}
	return nil
}

func (h *Hold) take(v Value) error {
	switch {
	case h.Try(v):
		return nil
	case h.stream != nil:
		return h.Await(h.stream, v)
	case h.within != nil && h.await(h.within, patienceWithin(h.within), v):
		return nil
	}
	return errNoMemory() // also if the context has ended, because this error says that nothing was applied
}

// Try adds all of the values to the current ones, or none. It never waits.
func (h *Hold) Try(values ...Value) bool {
	if h == nil {
		return true
	}
	own, shares := h.kept+h.current, false
	for i := range values {
		own += values[i].Bytes
		shares = shares || values[i].isShared()
	}
	if !shares && (own <= FreeBytes || h.growSmall(own)) {
		h.current = own - h.kept
		return true
	}
	h.b.values.mu.Lock()
	ok := h.takeLocked(values)
	h.b.values.mu.Unlock()
	if ok {
		h.small.Release()
	}
	return ok
}

// growSmall tries to charge own, the response's unshared bytes, to the account for small amounts, and reports whether
// it did. A response that is already charged there may turn out big, and then wait while it holds its part. So it may
// grow only while the account is at most half full, unless it is a stream. The other half is left for responses that
// ask once.
func (h *Hold) growSmall(own int64) bool {
	if a := h.small.Account; h.stream == nil && h.small.held > 0 && a.Used() > a.capacity/2 {
		return false
	}
	return own <= SmallBytes && h.big.held == 0 && h.small.Grow(own-h.small.held) == nil
}

// takeLocked adds values if the account of values can take them and all that h has in another account.
func (h *Hold) takeLocked(values []Value) bool {
	b, a := h.b, h.b.values
	current, fresh := h.current, int64(0)
	for i := range values {
		if v := &values[i]; !v.isShared() {
			current += v.Bytes
		} else if b.shared[v.Shared] == nil {
			fresh += v.Bytes
		}
	}
	more := max(0, counted(h.kept+current)-h.big.held)
	others := a.used - h.big.held
	for _, s := range h.shared {
		others -= s.Bytes
	}
	// Invariant (no deadlock): the lead may always grow. If there is no lead, a hold that already has memory becomes
	// the lead instead of waiting.
	switch n := more + fresh; {
	case n == 0 || a.lead == &h.big:
	case a.lead != nil && a.used-a.lead.held+n <= a.capacity-(h.big.held+n): // leave as much as h takes
	case others <= a.capacity:
		if a.used+n > a.capacity {
			a.lead = &h.big
		}
	case a.inReserveLocked(h.big.Token, n):
	case a.lead == nil && (h.big.held > 0 || len(h.shared) > 0):
		a.lead = &h.big
	default:
		return false
	}
	h.current = current
	if more > 0 {
		h.big.addLocked(more)
	}
	for i := range values {
		if values[i].isShared() {
			h.shareLocked(values[i])
		}
	}
	return true
}

// counted returns how much of a response's own bytes an account must hold.
func counted(own int64) int64 {
	if own <= FreeBytes {
		return 0
	}
	return own
}

func (h *Hold) shareLocked(v Value) {
	s := h.b.shared[v.Shared]
	if s == nil {
		s = &sharedValue{Value: v, token: h.big.Token}
		h.b.shared[v.Shared] = s
		h.b.values.addLocked(s.token, s.Bytes)
	}
	if !slices.Contains(h.shared, s) {
		s.holds++
		h.shared = append(h.shared, s)
	}
}

// Await is like Try for a stream, but waits for memory. It returns the error of ctx, or code overloaded if the wait takes
// too long.
func (h *Hold) Await(ctx context.Context, values ...Value) error {
	if h == nil || h.await(ctx, patience, values...) {
		return nil
	}
	return cmp.Or[error](ctx.Err(), errNoMemory())
}

// await reports whether the values were admitted in time.
func (h *Hold) await(ctx context.Context, limit time.Duration, values ...Value) bool {
	a := h.b.values
	a.mu.Lock()
	defer a.mu.Unlock()
	wanted := slices.Clone(values) // so that the caller's values stay on its stack
	admitted := a.awaitLocked(ctx, limit, func() bool { return h.takeLocked(wanted) })
	if admitted {
		h.small.Release()
	}
	return admitted
}

// Bytes returns the memory of the response, shared values included.
func (h *Hold) Bytes() int64 {
	n := h.kept + h.current
	for _, s := range h.shared {
		n += s.Bytes
	}
	return n
}

// Counted reports whether an account counts any of the memory.
func (h *Hold) Counted() bool { return counted(h.kept+h.current) > 0 || len(h.shared) > 0 }

// Drop gives the current values back.
func (h *Hold) Drop() {
	if h == nil || h.current == 0 && len(h.shared) == 0 {
		return
	}
	h.current = 0
	h.giveBack()
}

// Release gives everything back. It may be called more than once.
func (h *Hold) Release() {
	if h != nil {
		h.kept, h.current = 0, 0
		h.giveBack()
	}
}

// giveBack returns the shared values, and what the accounts hold beyond the own bytes.
func (h *Hold) giveBack() {
	own := counted(h.kept + h.current)
	if h.small.held > own {
		h.small.Add(own - h.small.held)
	}
	if h.big.held <= own && len(h.shared) == 0 {
		return
	}
	b := h.b
	b.values.mu.Lock()
	defer b.values.mu.Unlock()
	h.big.addLocked(min(0, own-h.big.held))
	for _, s := range h.shared {
		if s.holds--; s.holds == 0 {
			delete(b.shared, s.Shared)
			b.values.addLocked(s.token, -s.Bytes)
		}
	}
	h.shared = h.shared[:0]
	b.values.waiting.wake()
}
