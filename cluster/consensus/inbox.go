package consensus

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"
)

// maxHang is how long a follower confirms its leader while raft's main loop is blocked. After that, the
// follower counts as dead, so a leader without a quorum of working disks steps down.
const maxHang = 3 * time.Second

// inbox passes messages of other servers to raft's main loop, one at a time.
//
// While the main loop waits for the disk, the inbox itself responds to messages without entries if they come from
// the leader that this server follows. Otherwise the leader would step down after its lease. Such a response
// changes no state. It only confirms that this server has not voted in a later term. That is true because raft
// increments its current term before it votes.
// Without these responses, a hang of 600 ms in the followers' disks costs the leader its lease.
// A longer lease would prevent that too, but every other failover would take longer.
type inbox struct {
	toRaft chan raft.RPC
	// A message holds one unit of gate while it waits for raft; holdMessages holds all. Unlike a mutex, a semaphore
	// lets the simulated clock of the tests advance while a goroutine waits for it.
	gate *semaphore.Weighted
}

const wholeGate = math.MaxInt32

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.inbox.toRaft }

// receive takes messages from the connections. Each connection has at most one message in flight.
func (t *transport) receive() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			go t.deliver(rpc)
		case <-t.c.ctx.Done():
			return
		}
	}
}

// deliver passes a message to raft. A message with neither entries nor a snapshot is rejected if raft has not taken it
// within RPCTimeout, because its sender no longer waits. Otherwise a late TimeoutNow could depose a leader that has
// carried on after a failed transfer.
func (t *transport) deliver(rpc raft.RPC) {
	t.c.awaitBacklog(rpc.Command)
	if err := cmp.Or(t.c.checkLeader(rpc.Command), t.c.checkCandidate(rpc.Command)); err != nil {
		rpc.Respond(nil, err)
		return
	}
	t.c.admitCandidate(rpc.Command)
	var busy, late <-chan time.Time
	a, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if ok {
		if a.ProtocolVersion == leaderGonePoll {
			rpc.Respond(t.c.respondToPoll(a), nil)
			return
		}
		if a.ProtocolVersion == committedPoll || a.ProtocolVersion == lastEntryPoll {
			rpc.Respond(t.c.respondToSurvey(a.ProtocolVersion), nil)
			return
		}
		if a.Term >= t.c.raft.CurrentTerm() {
			t.c.heard.Store(new(time.Now()))
		}
		rpc.RespChan = t.c.matchSnapshot(a, rpc.RespChan)
		if len(a.Entries) == 0 {
			busy = time.After(t.c.cfg.HeartbeatTimeout / 20)
		}
	}
	if rpc.Reader == nil && (!ok || len(a.Entries) == 0) { // neither a snapshot nor entries
		late = time.After(t.c.cfg.RPCTimeout)
	}
	if t.inbox.gate.Acquire(t.c.ctx, 1) != nil {
		return
	}
	defer t.inbox.gate.Release(1)
	for {
		select {
		case t.inbox.toRaft <- rpc:
			return
		case <-busy:
			if t.c.follows(tenure{string(a.ID), a.Term}) && time.Since(t.c.raft.LastContact()) < maxHang {
				rpc.Respond(&raft.AppendEntriesResponse{Term: a.Term, Success: true, NoRetryBackoff: true}, nil)
				return
			}
		case <-late:
			rpc.Respond(nil, errLate)
			return
		case <-t.c.ctx.Done():
			return
		}
	}
}

var errLate = errors.New("this server was too busy to process the message in time")

// fromInbox reports whether the inbox of the other server gave this successful response, not its raft.
// Such a response confirms nothing about the log. NoRetryBackoff marks it; raft itself sets that field only when
// it rejects entries.
func fromInbox(resp *raft.AppendEntriesResponse) bool { return resp.NoRetryBackoff }

// tenure is a term and its leader.
type tenure struct {
	leader string
	term   uint64
}

// follows reports whether this server is a follower of the leader of t.
func (c *Consensus) follows(t tenure) bool {
	return c.raft.CurrentTerm() == t.term && c.raft.State() == raft.Follower && c.Leader() == t.leader
}

// holdMessages stops passing new messages to raft until release is called. It returns once raft has processed all
// earlier ones.
func (t *transport) holdMessages() (release func()) {
	_ = t.inbox.gate.Acquire(context.Background(), wholeGate) // the holders return when the server stops
	// raft responds to VerifyLeader after it has processed the last message that it received.
	_ = t.c.waitFuture(t.c.ctx, t.c.raft.VerifyLeader().Error)
	return func() { t.inbox.gate.Release(wholeGate) }
}
