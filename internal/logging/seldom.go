package logging

import (
	"maps"
	"sync"
	"time"
)

// maxKinds bounds the kinds of message that a Limiter remembers. It allows no message of further kinds.
const maxKinds = 256

// Limiter allows one message of each kind per interval. It is safe for concurrent use.
type Limiter struct {
	Every time.Duration // the interval

	mu    sync.Mutex
	kinds map[string]kind
}

type kind struct {
	last    time.Time // when a message was last allowed
	skipped int       // messages that were not allowed since then
}

// Allow reports whether a message of this kind may be logged now.
func (l *Limiter) Allow(name string) bool {
	ok, _ := l.Count(name)
	return ok
}

// Count is like Allow. It also returns how many messages of the kind were not allowed since the last one.
func (l *Limiter) Count(name string) (ok bool, skipped int) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	k, known := l.kinds[name]
	if known && now.Sub(k.last) < l.Every {
		k.skipped++
		l.kinds[name] = k
		return false, 0
	}
	if !known && len(l.kinds) >= maxKinds {
		maps.DeleteFunc(l.kinds, func(_ string, k kind) bool { return now.Sub(k.last) >= l.Every })
		if len(l.kinds) >= maxKinds {
			return false, 0
		}
	}
	if l.kinds == nil {
		l.kinds = map[string]kind{}
	}
	l.kinds[name] = kind{last: now}
	return true, k.skipped
}
