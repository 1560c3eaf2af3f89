// Package numbered makes and parses numbered idempotency keys (ADR 0046). A client numbers its writes within a sequence, and
// each key says which earlier writes will never be retried. The cluster then keeps one record for the sequence, instead of
// one for each write.
package numbered

import (
	"crypto/rand"
	"math"
	"strconv"
	"strings"
	"sync"
)

const (
	// MaxOpen bounds the distance from a key's floor to its number, and so the results that a sequence keeps.
	MaxOpen = 4096

	prefix  = "sett-seq:"
	idBytes = 26
)

// Key identifies a write by its sequence and its number. The writes before Floor will never be retried.
type Key struct {
	Sequence      string
	Number, Floor uint32
}

// Valid reports whether the number is at the floor, or less than MaxOpen above it.
func (k Key) Valid() bool { return k.Floor <= k.Number && k.Number-k.Floor < MaxOpen }

// String returns k as an idempotency key.
func (k Key) String() string {
	return prefix + k.Sequence + ":" + strconv.FormatUint(uint64(k.Number), 10) + ":" + strconv.FormatUint(uint64(k.Floor), 10)
}

// Parse is the inverse of String. ok is false for an ordinary idempotency key.
func Parse(key string) (k Key, ok bool) {
	rest, ok := strings.CutPrefix(key, prefix)
	if !ok {
		return k, false
	}
	id, rest, _ := strings.Cut(rest, ":")
	first, second, _ := strings.Cut(rest, ":")
	number, badNumber := strconv.ParseUint(first, 10, 32)
	floor, badFloor := strconv.ParseUint(second, 10, 32)
	k = Key{id, uint32(number), uint32(floor)}
	return k, badNumber == nil && badFloor == nil && len(id) == idBytes && k.Valid()
}

// Counter numbers the writes of a client. The zero value is ready, and it is safe for concurrent use.
type Counter struct {
	mu       sync.Mutex
	next     Key            // without a Sequence, Next begins one
	finished *[MaxOpen]bool // for the numbers from the floor on, modulo MaxOpen
}

// Next returns the key of a new write. The caller must pass it to Finish or Abandon.
func (c *Counter) Next() Key {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next.Sequence == "" || !c.next.Valid() || c.next.Number == math.MaxUint32 {
		c.next, c.finished = Key{Sequence: rand.Text()[:idBytes]}, new([MaxOpen]bool)
	}
	k := c.next
	c.next.Number++
	return k
}

// Finish records that the write of k will never be retried, so that the floor of later keys may pass it.
func (c *Counter) Finish(k Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.Sequence != c.next.Sequence {
		return
	}
	c.finished[k.Number%MaxOpen] = true
	for ; c.finished[c.next.Floor%MaxOpen]; c.next.Floor++ {
		c.finished[c.next.Floor%MaxOpen] = false
	}
}

// Abandon ends the sequence of k. No floor ever passes k, so its write can still be retried.
func (c *Counter) Abandon(k Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.Sequence == c.next.Sequence {
		c.next = Key{}
	}
}
