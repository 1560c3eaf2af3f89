package gate

import (
	"container/list"
	"sync"
	"time"

	"github.com/settkv/sett/internal/budget"
)

const (
	// slowTime is how long a transfer must have made no progress to count as stalled.
	slowTime = 5 * time.Second
	// TurnBytes bounds the piece of one wait. A stream has missed its turn if its share of the connection would have
	// carried missedBytes meanwhile.
	TurnBytes   = 256 << 10
	missedBytes = 4 * TurnBytes
	// watchTurnTime is how long a watch may wait for its turn. Nothing else ends one that its client never reads.
	watchTurnTime = 30 * time.Second
	// evictPeriod is how long an evicted transfer has to give its memory back before further ones are evicted.
	evictPeriod = 250 * time.Millisecond
)

// AwaitBody calls await, which makes g grow for a body that is still arriving. Such bodies leave an eighth of the
// account free, so that stalled ones don't keep small requests out until they are evicted.
func AwaitBody(g *budget.Grant, await func() error) error {
	g.Spare = -g.Account.Capacity() / 8
	defer func() { g.Spare = 0 }()
	return await()
}

// need is a reason to evict stalled transfers. Each need includes the lower ones.
type need int

const (
	needNone      need = iota
	needRequests       // calls wait for a slot, or for memory that no watch holds
	needResponses      // responses wait for memory
	needAll            // the gate drains, so even transfers without memory must go
)

func (g *Gate) need() need {
	switch b := g.Budget; {
	case g.Draining.Err() != nil:
		return needAll
	case b.Waiting() > 0:
		return needResponses
	case b.Requests.Waiting()+b.Streams.Waiting()+g.Calls.Waiting() > 0:
		return needRequests
	}
	return needNone
}

// stallList holds stalled transfers. They stay while nobody waits for their memory. Otherwise those that have stalled
// longest are evicted.
type stallList struct {
	need   func() need
	exempt exemption

	mu        sync.Mutex
	transfers list.List // of *Transfer, the slowest first
	checking  bool      // a call of check is due
	next      int       // how many transfers check evicts; it doubles while memory stays short
}

// Link is one direction of a connection that streams share. listener.Flow implements it.
type Link interface {
	Progress() (moved time.Time, bytes int64, shareBytes float64)
}

// TransferConfig configures a Transfer. Evict is required.
type TransferConfig struct {
	// Evict must make the read or write fail, and must not block. It runs between Wait and Done, again and again if
	// the wait goes on.
	Evict func()
	// Link, if not nil, carries the transfer. Its progress counts for the transfer until that has missed its turn.
	Link Link
	// Watch is set for a response that reports changes. It is evicted only for the memory of responses.
	Watch bool
	// Holds, if not nil, reports whether an eviction would free memory that an account counts. It must not block.
	Holds func() bool
	// Limit, if not 0, is how long the transfer may stall even if nobody needs its memory. It must exceed 5 s.
	Limit time.Duration
}

// serves reports whether an eviction would serve a need.
func (c *TransferConfig) serves(n need) bool {
	return n == needAll || (n == needResponses || !c.Watch) && (c.Holds == nil || c.Holds())
}

// Transfer is a request or a response whose client may stall. A front end calls Wait before each read or write that may
// block, and Done after it. Only one goroutine at a time may call them.
type Transfer struct {
	cfg TransferConfig
	all *stallList

	mu    sync.Mutex // taken before all.mu
	timer *time.Timer
	since time.Time // of the last progress; zero unless a wait is in progress
	began time.Time // of the wait
	due   time.Time // see SetDue
	share float64   // of the link when the wait began
	place *list.Element
	piece int64 // the bytes of the wait, if big is set
	big   bool  // the wait is for a big response
	lag   lag
}

// NewTransfer returns a transfer that is evicted if it stalls while calls wait for memory, or while the gate drains.
func (g *Gate) NewTransfer(cfg TransferConfig) *Transfer {
	return &Transfer{cfg: cfg, all: &g.stalls}
}

// Wait begins the wait for the client to send or to take a piece.
func (t *Transfer) Wait() { t.WaitToSend(0, 0) }

// WaitToSend is Wait for n bytes of a response that holds so much memory. While other responses wait for memory, a big
// response counts as stalled if it lags by slowTime.
func (t *Transfer) WaitToSend(n int, memoryBytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endLocked()
	t.piece, t.big = int64(n), memoryBytes > budget.SmallBytes
	if t.big {
		t.lag.update(false, 0, t.cfg.Link)
	} else {
		t.lag.behind = 0
	}
	if t.cfg.Link != nil {
		_, _, t.share = t.cfg.Link.Progress()
	}
	t.began = time.Now()
	t.since = t.began
	left := slowTime - t.lag.behind
	if !t.due.IsZero() {
		left = min(left, t.due.Sub(t.began))
	}
	if t.timer == nil {
		t.timer = time.AfterFunc(left, t.review)
	} else {
		t.timer.Reset(left)
	}
}

// SetDue makes every wait count as stalled from the given time on, however short it is. A front end enforces a minimum
// rate by moving that time after each piece.
func (t *Transfer) SetDue(due time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due = due
}

// Done ends the wait.
func (t *Transfer) Done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endLocked()
	if t.timer != nil {
		t.timer.Stop()
	}
}

// endLocked ends the wait, if one is in progress.
func (t *Transfer) endLocked() {
	t.leaveLocked()
	if t.big {
		t.lag.update(true, t.piece, t.cfg.Link)
	}
	t.since, t.big = time.Time{}, false
}

// leaveLocked takes t off the list.
func (t *Transfer) leaveLocked() {
	if t.place != nil {
		t.all.mu.Lock()
		defer t.all.mu.Unlock()
		t.all.transfers.Remove(t.place) // does nothing if check has removed it
		t.place = nil
	}
}

// stalledLocked reports whether t is stalled. If t only waits for its turn, it leaves the list until the next review.
func (t *Transfer) stalledLocked() bool {
	if t.since.IsZero() {
		return false
	}
	if !t.due.IsZero() && !time.Now().Before(t.due) {
		return true
	}
	if t.cfg.Link != nil && (!t.cfg.Watch || time.Since(t.began) < watchTurnTime) {
		if moved, _, share := t.cfg.Link.Progress(); moved.After(t.since) && share-t.share < missedBytes {
			t.since = moved
		}
	}
	left := slowTime - time.Since(t.since)
	if t.big {
		t.lag.update(true, 0, t.cfg.Link)
		if t.lag.behind >= slowTime && !t.all.exempt.covers(t) && t.all.need() == needResponses {
			return true
		}
		left = min(left, max(evictPeriod, slowTime-t.lag.behind))
	}
	if left > 0 {
		t.leaveLocked()
		t.timer.Reset(left)
	}
	return left <= 0
}

// review puts t on the list if it is stalled, and evicts it at its limit.
func (t *Transfer) review() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.stalledLocked() {
		return
	}
	if t.cfg.Limit > 0 {
		t.timer.Reset(slowTime)
		if time.Since(t.since) >= t.cfg.Limit {
			t.cfg.Evict()
		}
	}
	if t.place != nil {
		return
	}
	s := t.all
	s.mu.Lock()
	defer s.mu.Unlock()
	t.place = s.transfers.PushBack(t)
	if !s.checking {
		s.checking, s.next = true, 1
		time.AfterFunc(evictPeriod, s.check)
	}
}

// evictIfStalled evicts t, unless its client has gone on.
func (t *Transfer) evictIfStalled() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stalledLocked() {
		t.cfg.Evict()
		t.leaveLocked()
		t.timer.Reset(slowTime)
	}
}

// check evicts the slowest transfers that hold memory, if that is short. It repeats until the list is empty.
func (s *stallList) check() {
	need := s.need()
	s.mu.Lock()
	defer s.mu.Unlock()
	evicted := 0
	for e := s.transfers.Front(); need != needNone && e != nil && evicted < s.next; {
		place := e
		e = e.Next()
		if t, ok := place.Value.(*Transfer); ok && t.cfg.serves(need) {
			s.transfers.Remove(place)
			go t.evictIfStalled() // because of the order of the locks
			evicted++
		}
	}
	if evicted > 0 {
		s.next = min(2*s.next, 1<<16)
	} else {
		s.next = 1
	}
	if s.checking = s.transfers.Len() > 0; s.checking {
		time.AfterFunc(evictPeriod, s.check)
	}
}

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
