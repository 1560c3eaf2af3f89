package consensus

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// errUnconfirmed ends a round that no quorum has confirmed in time, although this node still considers itself
// the leader.
var errUnconfirmed = errors.New("no quorum confirmed the leader in time")

// ReadIndex returns a log index. A state machine that has applied the log up to this index shows every write
// that any node acknowledged before the call. This node must lead; ReadIndex waits until it is ready.
// Concurrent callers share a round of messages. The error is a *kv.Error with kv.CodeNoLeader, or with
// kv.CodeTimeout if ctx ended first.
// raft's own lease can't replace the round: it goes by the time of receipt, and counts failures as contact.
func (c *Consensus) ReadIndex(ctx context.Context) (uint64, error) {
	index, _, err := c.ReadIndexAfter(ctx, time.Now())
	return index, err
}

// ReadIndexAfter is like ReadIndex for a read that came at the given time. The index covers the writes that were acknowledged
// before asked, which is not earlier than came.
func (c *Consensus) ReadIndexAfter(ctx context.Context, came time.Time) (index uint64, asked time.Time, err error) {
	start := time.Now()
	for {
		if _, err := c.AwaitReady(ctx); err != nil {
			e := kv.AsError(err)
			return 0, time.Time{}, readError(e.Code, e.Err, e.Msg)
		}
		index, asked, err = c.rounds.JoinAfter(ctx, came)
		switch {
		case err == nil:
			c.metrics.readSeconds.Observe(time.Since(start).Seconds())
			return index, asked, nil
		case !errors.Is(err, errUnconfirmed):
			return 0, time.Time{}, err
		}
	}
}

// runRounds confirms the leader while readers wait.
func (c *Consensus) runRounds() {
	c.rounds.Run(c.ctx, func(readers int) (uint64, error) {
		index, err := c.confirm()
		c.metrics.round(readers, err)
		if err != nil && !errors.Is(err, errUnconfirmed) {
			err = readError(kv.CodeNoLeader, err, "leadership was lost while the read was confirmed; try again")
		}
		return index, err
	})
}

// confirm runs one round. It reads the commit index at t0, and returns it once a quorum of voters has confirmed
// that there was no later leader at t0.
//
// Invariant (confirmed reads): a linearizable read uses a commit index taken after the read came, confirmed by
// a quorum of voters with messages sent after that. A write that was acknowledged in this term before t0 is
// covered by the commit index at t0. Writes of earlier terms are covered because the leader is ready. If
// another server had been elected for a later term before t0, a quorum would have voted for it, and would
// reject this term's messages sent after t0. That quorum and the confirming one have at least one voter in
// common.
func (c *Consensus) confirm() (uint64, error) {
	term, ready := c.Ready()
	if !ready {
		return 0, raft.ErrNotLeader
	}
	t0 := time.Now()
	index := c.raft.CommitIndex()
	if err := c.awaitQuorum(term, t0); err != nil {
		return 0, err
	}
	if !c.trans.leads(term) {
		return 0, raft.ErrLeadershipLost
	}
	return index, nil
}

// awaitQuorum waits until a quorum of voters has responded to messages of term that were sent at t0 or later. It first
// asks only the fastest voters that make a quorum, and then all voters if those take longer than usual. The choice
// affects only latency, not correctness.
func (c *Consensus) awaitQuorum(term uint64, t0 time.Time) error {
	asked, patience := c.fastestVoters(term)
	for _, id := range asked {
		wait.Signal(c.trans.courier(id).now)
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for askedAll := false; ; {
		changed := c.roleChanged.wait() // taken before the checks, so that no change is missed
		if !c.trans.leads(term) {
			return raft.ErrLeadershipLost
		}
		if c.confirmed(term, t0) {
			return nil
		}
		select {
		case <-c.acks.changed:
		case <-changed:
		case <-timer.C:
			if askedAll {
				return errUnconfirmed // ReadIndex starts a new round
			}
			askedAll = true
			for _, id := range asked {
				c.acks.overdue(string(id), t0)
			}
			// VerifyLeader makes raft send heartbeats at once. Its own result is not used: it counts nonvoters, and
			// responses to messages that were sent before t0. A kick that is pending already also sends them after t0.
			wait.Signal(c.kick)
			timer.Reset(2 * c.cfg.HeartbeatTimeout)
		case <-c.ctx.Done():
			return errStopping
		}
	}
}

// minPatience is added to the time for which a round waits for the fastest voters, because a busy CPU delays responses.
const minPatience = 2 * time.Millisecond

// fastestVoters returns the voters with the shortest round trips that are a quorum together with this server, and how long they
// may take. It returns none and no time if too few round trips are known.
func (c *Consensus) fastestVoters(term uint64) (ids []raft.ServerID, patience time.Duration) {
	ids, longest, ok := c.quickestQuorum(term, func(a ack) time.Duration { return a.roundTrip })
	if !ok {
		return nil, 0
	}
	return ids, minPatience + 2*longest
}

// quickestQuorum returns the voters with the shortest times that are a quorum together with this server, and the longest of
// their times. A time of 0 is not known. ok is false if too few are known.
func (c *Consensus) quickestQuorum(term uint64, timeOf func(ack) time.Duration) (ids []raft.ServerID, longest time.Duration, ok bool) {
	type voter struct {
		id        raft.ServerID
		roundTrip time.Duration
	}
	var known []voter
	voters, own := 0, 0
	for _, s := range c.servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if string(s.ID) == c.cfg.ServerID {
			own = 1
		} else if a, ok := c.acks.get(string(s.ID), term); ok && timeOf(a) > 0 {
			known = append(known, voter{s.ID, timeOf(a)})
		}
	}
	need := voters/2 + 1 - own
	if need > len(known) {
		return nil, 0, false
	}
	slices.SortFunc(known, func(a, b voter) int { return cmp.Compare(a.roundTrip, b.roundTrip) })
	for _, v := range known[:need] {
		ids, longest = append(ids, v.id), v.roundTrip
	}
	return ids, longest, true
}

// Witness is a server's statement that its current term was Term at some moment after its pending reads arrived.
type Witness struct {
	ServerID string
	Term     uint64
}

// ReadIndexFor is ReadIndex for the readers of the server that has sent w. It needs no messages if that server and this
// leader are a quorum. The index covers the writes that were acknowledged before that server read its term, so no other
// reader may use it.
//
// Invariant (confirmed reads): a server enters a term before it votes in it. So if a quorum of voters was still in this
// term after the reads arrived, no later leader had been elected when they arrived.
func (c *Consensus) ReadIndexFor(ctx context.Context, w Witness) (uint64, error) {
	start := time.Now()
	term, ready := c.Ready()
	index := c.raft.CommitIndex()
	if !ready || w.Term != term || !areQuorum(c.servers(), c.cfg.ServerID, w.ServerID) || !c.trans.leads(term) {
		return c.ReadIndex(ctx)
	}
	c.metrics.readSeconds.Observe(time.Since(start).Seconds())
	return index, nil
}

// areQuorum reports whether the servers with the given ids include a quorum of the voters.
func areQuorum(servers []raft.Server, ids ...string) bool {
	return isQuorum(servers, func(id string) bool { return slices.Contains(ids, id) })
}

// isQuorum reports whether counts is true for a quorum of the voters among servers.
func isQuorum(servers []raft.Server, counts func(id string) bool) bool {
	voters, counted := 0, 0
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			voters++
			if counts(string(s.ID)) {
				counted++
			}
		}
	}
	return counted > voters/2
}

// confirmed reports whether a quorum of the voters has responded to messages of term that were sent at t0 or later.
func (c *Consensus) confirmed(term uint64, t0 time.Time) bool {
	return isQuorum(c.servers(), func(id string) bool { return c.confirms(id, term, t0) })
}

// confirms reports whether server id is this one, or has responded to a message of term that was sent at t0 or later.
func (c *Consensus) confirms(id string, term uint64, t0 time.Time) bool {
	a, ok := c.acks.get(id, term)
	return id == c.cfg.ServerID || ok && !a.sent.Before(t0)
}

// runKicker calls VerifyLeader, which makes raft send heartbeats at once. It runs on a goroutine of its own,
// because VerifyLeader may block while raft's main loop is busy.
func (c *Consensus) runKicker() {
	for {
		select {
		case <-c.kick:
			c.raft.VerifyLeader()
		case <-c.ctx.Done():
			return
		}
	}
}

// maxLeaderReadAge is how old the data of a read at the level kv.Leader may be.
const maxLeaderReadAge = time.Second

// RecentIndex is like ReadIndex, but needs no round of messages if a quorum has confirmed this leader within
// the last maxLeaderReadAge. A state machine that has applied the log up to the index shows every write that
// was acknowledged more than maxLeaderReadAge before the call. A newer leader may have acknowledged other
// writes since.
func (c *Consensus) RecentIndex(ctx context.Context) (uint64, error) {
	term, err := c.AwaitReady(ctx)
	index := c.raft.CommitIndex()
	if err == nil && c.confirmed(term, time.Now().Add(-maxLeaderReadAge)) && c.raft.CurrentTerm() == term {
		return index, nil
	}
	return c.ReadIndex(ctx) // fails with err, if that is not nil
}
