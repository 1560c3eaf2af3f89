package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
)

// Raft needs only connections that the leader opens. So a leader behind a firewall that admits no connection keeps its
// leadership, while its followers can forward no request. Each follower asks for a read index every second, so the
// leader notices their silence without any traffic. It then tests the links, and transfers leadership.
//
// Leadership does not flap, because the next leader has passed the test that this leader has failed.
const (
	// callerPeriod is the time within which a majority of the voters must call the leader.
	callerPeriod = 3 * time.Second
	// yieldPause is the pause after a failed transfer, because Raft rejects writes during each attempt.
	yieldPause = 15 * time.Second
)

// NoteCall records that a request of the server has reached this node. It does not block.
func (c *Cluster) NoteCall(serverID string) { c.callers.add(serverID) }

// callers is the set of servers that have called in the current period.
type callers struct {
	mu  sync.Mutex
	ids []string
}

func (s *callers) add(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.ids, id) {
		s.ids = append(s.ids, id)
	}
}

// take returns the set, and begins the next period.
func (s *callers) take() (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids, s.ids = s.ids, nil
	return ids
}

// runCallerCheck ends the leadership of a node that no majority of the voters can call.
func (c *Cluster) runCallerCheck(ctx context.Context) {
	var failedAt time.Time
	for led := false; wait.For(ctx, wait.UntilTick(callerPeriod)); led = c.IsLeader() {
		if c.isQuorum(append(c.callers.take(), c.cfg.ServerID)) || !led || time.Since(failedAt) < yieldPause {
			continue
		}
		// The next leader can't call this node, so a transfer that has succeeded returns an error too.
		err := c.yieldIfUncallable(ctx)
		if err != nil && c.IsLeader() && ctx.Err() == nil {
			c.log.Warn("leadership not handed over", "error", err)
			failedAt = time.Now()
		}
	}
}

// isQuorum reports whether the server ids include a majority of the voters.
func (c *Cluster) isQuorum(ids []string) bool {
	voters := c.Voters()
	need := quorum(len(voters))
	return len(slices.DeleteFunc(voters, func(s roster.Server) bool { return !slices.Contains(ids, s.ID) })) >= need
}

// yieldIfUncallable transfers leadership if this leader has working links with no majority, and another voter has.
// Two tests must agree on that, because a busy node may respond late.
func (c *Cluster) yieldIfUncallable(ctx context.Context) error {
	var next []string
	for range 2 {
		if !c.IsLeader() {
			return nil
		}
		voters := c.askVoters(ctx, c.inContact)
		next = c.nextLeaders(voters)
		if len(next) == 0 || voters.canLead(c.cfg.ServerID) {
			return nil
		}
	}
	c.log.Warn("no majority of the voters can call this leader; transferring leadership: " + linkRemedy)
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	return c.transferToFirst(ctx, next)
}
