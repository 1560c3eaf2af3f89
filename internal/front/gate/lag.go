package gate

import (
	"sync"
	"time"
)

// minBigRate is the rate in bytes a second at which a client must take a big response while others wait for memory.
const minBigRate = 1 << 20

// lag is how long a big response has waited for its client, less the time that its bytes take at minBigRate.
type lag struct {
	behind  time.Duration
	at      time.Time // of the last update
	carried int64     // by the link until then
}

// update counts the time since the last update if the response has waited. It credits the bytes that the response has
// sent, or those that its link has carried: the streams of a link share its rate.
func (l *lag) update(waited bool, sent int64, link Link) {
	now := time.Now()
	if waited {
		l.behind += now.Sub(l.at)
	}
	if link != nil {
		_, carried, _ := link.Progress()
		sent, l.carried = max(sent, carried-l.carried), carried
	}
	// Neither a fast nor a slow start counts for long.
	l.behind, l.at = min(max(0, l.behind-time.Duration(sent)*(time.Second/minBigRate)), 2*slowTime), now
}

// exemption lets one slow reader keep its memory. Otherwise slow clients that retry could evict each other for ever.
type exemption struct {
	mu     sync.Mutex
	holder *Transfer
	asked  time.Time
}

// covers reports whether t is exempt. It passes the exemption to t if the holder has not asked for slowTime.
func (e *exemption) covers(t *Transfer) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.holder == t || time.Since(e.asked) > slowTime {
		e.holder, e.asked = t, time.Now()
	}
	return e.holder == t
}
