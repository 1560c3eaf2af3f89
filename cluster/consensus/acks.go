package consensus

import (
	"cmp"
	"sync"
	"time"

	"github.com/settkv/sett/internal/wait"
)

// ack holds the newest confirmations that this leader has from one server.
type ack struct {
	term uint64
	// sent is when the newest acknowledged message was sent. The time of the response would prove less:
	// another leader may have been elected while the response was delayed.
	sent time.Time
	// toRaft is like sent, but counts only messages that the server's raft has acknowledged, not those that its inbox
	// has. It falls behind sent while that server's disk hangs.
	toRaft time.Time
	// match is the last index up to which the server's log equals ours. matchTerm is the term of that entry.
	match, matchTerm uint64
	// roundTrip is how long the newest message without entries took, 0 if that is not known.
	roundTrip time.Duration
	// shortest has the shortest roundTrip from period on, and that of the period before it.
	shortest [2]time.Duration
	period   time.Time
}

// distancePeriod is the time after which a slower route begins to count.
const distancePeriod = 5 * time.Second

// distance returns the shortest recent round trip, which has the least of queues and disks in it. 0 means unknown.
func (a ack) distance() time.Duration { return shorter(a.shortest[0], a.shortest[1]) }

// shorter returns the shorter of two times, of which 0 is unknown.
func shorter(a, b time.Duration) time.Duration { return cmp.Or(min(a, b), a, b) }

// ackTable holds one ack for each server that has ever responded.
type ackTable struct {
	mu      sync.Mutex
	acks    map[string]ack
	changed chan struct{} // holds a token after new acks; only confirm receives from it
}

func newAckTable() *ackTable {
	return &ackTable{acks: make(map[string]ack), changed: make(chan struct{}, 1)}
}

// record merges a into the server's ack. It ignores acks of an older term.
func (t *ackTable) record(id string, a ack) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.acks[id]
	if old.term > a.term {
		return
	}
	a.shortest, a.period = [2]time.Duration{a.roundTrip}, a.sent
	if old.term == a.term {
		if a.roundTrip > 0 && a.sent.Sub(old.period) >= distancePeriod {
			a.shortest[1] = old.shortest[0]
		} else {
			a.shortest, a.period = [2]time.Duration{shorter(a.roundTrip, old.shortest[0]), old.shortest[1]}, old.period
		}
		if old.sent.After(a.sent) {
			a.sent = old.sent
		}
		if old.toRaft.After(a.toRaft) {
			a.toRaft = old.toRaft
		}
		a.roundTrip = cmp.Or(a.roundTrip, old.roundTrip)
		if a.match == 0 || a.match < old.match { // a heartbeat, or a response that arrived late
			a.match, a.matchTerm = old.match, old.matchTerm
		}
	}
	t.acks[id] = a
	wait.Signal(t.changed)
}

// overdue clears the round trip of server id if the server has acknowledged no message sent at or after since.
// fastestVoters then leaves it out until a new round trip is measured.
func (t *ackTable) overdue(id string, since time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a, ok := t.acks[id]; ok && a.sent.Before(since) {
		a.roundTrip = 0
		t.acks[id] = a
	}
}

// get returns the ack of server id. The bool is false if the server has confirmed nothing in term.
func (t *ackTable) get(id string, term uint64) (ack, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a, ok := t.acks[id]
	return a, ok && a.term == term
}
