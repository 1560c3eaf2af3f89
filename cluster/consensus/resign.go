package consensus

import (
	"errors"
	"time"
)

// resignElections is for how many election timeouts a leader that has resigned does not stand again. It has the longest
// log, so it would win.
const resignElections = 5

var errResigned = errors.New("this server has resigned as the leader")

// resignation is the end of this server's leadership of a term.
type resignation struct {
	term uint64
	at   time.Time
}

// Resign ends this server's leadership of term, and lets the others elect a successor. It does not block. Unlike
// Transfer, it works if no follower can get the rest of the log.
//
// raft has no call for that. So the transport drops this server's messages, as a network might, and raft steps down
// when its lease ends.
func (c *Consensus) Resign(term uint64) { c.resigned.Store(&resignation{term, time.Now()}) }

// hasResigned reports whether Resign was called for term.
func (c *Consensus) hasResigned(term uint64) bool {
	r := c.resigned.Load()
	return r != nil && r.term == term
}

// standsBack reports whether this server has resigned too recently to stand for election.
func (c *Consensus) standsBack() bool {
	r := c.resigned.Load()
	return r != nil && time.Since(r.at) < resignElections*c.cfg.ElectionTimeout
}
