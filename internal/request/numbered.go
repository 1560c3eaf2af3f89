package request

import (
	"crypto/rand"
	"math"
	"strconv"
	"strings"
	"sync"
)

const (
	// MaxOpenKeys bounds the distance from a key's floor to its number, and so the results that a sequence keeps.
	MaxOpenKeys = 4096

	prefix  = "sett-seq:"
	idBytes = 26
)

// NumberedKey identifies a write by its sequence and its number. The writes before Floor will never be retried.
type NumberedKey struct {
	Sequence      string
	Number, Floor uint32
}

// Valid reports whether the number is at the floor, or less than MaxOpen above it.
func (k NumberedKey) Valid() bool { return k.Floor <= k.Number && k.Number-k.Floor < MaxOpenKeys }

// String returns k as an idempotency key.
func (k NumberedKey) String() string {
	return prefix + k.Sequence + ":" + strconv.FormatUint(uint64(k.Number), 10) + ":" + strconv.FormatUint(uint64(k.Floor), 10)
}

// ParseNumberedKey is the inverse of String. ok is false for an ordinary idempotency key.
func ParseNumberedKey(key string) (k NumberedKey, ok bool) {
	rest, ok := strings.CutPrefix(key, prefix)
	if !ok {
		return k, false
	}
	id, rest, _ := strings.Cut(rest, ":")
	first, second, _ := strings.Cut(rest, ":")
	number, badNumber := strconv.ParseUint(first, 10, 32)
	floor, badFloor := strconv.ParseUint(second, 10, 32)
	k = NumberedKey{id, uint32(number), uint32(floor)}
	return k, badNumber == nil && badFloor == nil && len(id) == idBytes && k.Valid()
}

// KeyCounter numbers the writes of a client. The zero value is ready, and it is safe for concurrent use.
type KeyCounter struct {
	mu       sync.Mutex
	next     NumberedKey        // without a Sequence, Next begins one
	finished *[MaxOpenKeys]bool // for the numbers from the floor on, modulo MaxOpen
}

// Next returns the key of a new write. The caller must pass it to Finish or Abandon.
func (c *KeyCounter) Next() NumberedKey {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next.Sequence == "" || !c.next.Valid() || c.next.Number == math.MaxUint32 {
		c.next, c.finished = NumberedKey{Sequence: rand.Text()[:idBytes]}, new([MaxOpenKeys]bool)
	}
	k := c.next
	c.next.Number++
	return k
}

// Finish records that the write of k will never be retried, so that the floor of later keys may pass it.
func (c *KeyCounter) Finish(k NumberedKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.Sequence != c.next.Sequence {
		return
	}
	c.finished[k.Number%MaxOpenKeys] = true
	for ; c.finished[c.next.Floor%MaxOpenKeys]; c.next.Floor++ {
		c.finished[c.next.Floor%MaxOpenKeys] = false
	}
}

// Abandon ends the sequence of k. No floor ever passes k, so its write can still be retried.
func (c *KeyCounter) Abandon(k NumberedKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.Sequence == c.next.Sequence {
		c.next = NumberedKey{}
	}
}
