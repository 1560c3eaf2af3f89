package consensus

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
)

// This file replaces a leader that is gone (docs/design/log.md). runFailover is the entry point.
//
// A server considers the leader gone if the leader's address refuses connections, or if the leader has been silent for
// raft's heartbeat timeout. One server alone can't tell a dead leader from a fault of its own network. So it stands for
// election only after a quorum of voters considers the leader gone. If that leader is still alive, it has lost its
// quorum anyway.
//
// raft alone would take up to three times as long for a silent leader: its followers notice the silence at random times,
// and refuse each other's candidacy until both have.
const (
	// retryPause is the time between two attempts to connect to a leader that may be dead, and between two
	// rounds of questions to the other voters.
	retryPause = 10 * time.Millisecond
	// pollTimeout bounds one connection attempt, and the wait for the other voters' responses.
	pollTimeout = 100 * time.Millisecond
	// leaderGonePoll marks an AppendEntries message as a question to another voter: is the leader Addr of the term
	// Term gone for you? It takes the place of raft's protocol version, so a server that does not know
	// the question rejects the message.
	leaderGonePoll raft.ProtocolVersion = 100
)

// runFailover replaces the leader if it is gone. It checks the leader whenever a connection that another server has
// opened is closed, and after each silence.
// It does not wait for the old leader's lease, with which a failover would take 0.55 s instead of 0.07 s.
// A firewall that rejects a live leader's connections to a quorum also gets that leader replaced, within 0.1 s.
func (c *Consensus) runFailover() {
	silence := time.NewTimer(c.maxSilence())
	defer silence.Stop()
	for {
		select {
		case <-c.stream.ended:
		case <-silence.C:
		case <-c.ctx.Done():
			return
		}
		c.trans.forgetSilentLeader()
		leader := c.Leader() // read before the term: if both change now, they don't match, and nothing happens
		t := tenure{leader, c.raft.CurrentTerm()}
		c.replaceIfGone(t)
		left := c.maxSilence() - time.Since(*c.heard.Load())
		switch {
		case c.follows(t) && !c.stream.Connected(leader): // the other voters may have been too slow
			left = retryPause
		case left <= 0: // no server leads, or this one
			left = c.maxSilence()
		}
		silence.Reset(left)
	}
}

// maxSilence returns how long nothing may come from the leader. It sends a heartbeat at least five times as often.
func (c *Consensus) maxSilence() time.Duration { return c.raft.ReloadableConfig().HeartbeatTimeout }

// silent reports whether nothing has come from the leader for too long.
func (c *Consensus) silent() bool { return time.Since(*c.heard.Load()) >= c.maxSilence() }

// replaceIfGone makes this server stand for election if the leader of t is gone for a quorum of voters, and none of
// them has a newer log. It gives up after raft's heartbeat timeout, when raft starts its own election.
func (c *Consensus) replaceIfGone(t tenure) {
	var leader raft.Server
	var others []raft.Server
	voters, vote := 0, false
	for _, s := range c.servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		switch string(s.ID) {
		case t.leader:
			leader = s
		case c.cfg.ServerID:
			vote = true
		default:
			others = append(others, s)
		}
	}
	if !vote || leader.ID == "" { // raft would let a nonvoter stand for election
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.cfg.HeartbeatTimeout)
	defer cancel()
	refusals := 0
	for refusals < 2 && !c.silent() {
		if !c.follows(t) || c.stream.Connected(t.leader) {
			return
		}
		conn, err := c.stream.Dial(c.trans.target(leader.ID, leader.Address), pollTimeout)
		switch {
		case err == nil:
			_ = conn.Close()
			return
		case errors.Is(err, syscall.ECONNREFUSED):
			refusals++
		default:
			refusals = 0 // the listener of a dying process may still accept connections
		}
		if !wait.For(ctx, retryPause) {
			return
		}
	}
	if refusals == 2 {
		c.dead.Store(&t)
		defer c.dead.Store(nil)
	}
	// Sleep before the first check: if this process was paused, messages from the leader may be waiting to be read.
	for wait.For(ctx, retryPause) && c.gone(t) {
		if c.shouldStand(t, others, voters/2+1) {
			c.log.Info("the leader is gone; standing for election", "leader", t.leader, "term", t.term)
			c.trans.stand(t)
			return
		}
	}
}

// gone reports whether this server follows the leader of t, but can't reach it or has not heard from it. A leader that
// refuses connections counts as gone only after its last open connection has ended, because raft has then processed all
// its messages.
func (c *Consensus) gone(t tenure) bool {
	if !c.follows(t) {
		return false
	}
	dead := c.dead.Load()
	return c.silent() || dead != nil && *dead == t && !c.stream.Connected(t.leader)
}

// shouldStand asks the other voters whether the leader of t is gone for them too. It returns true if it is for a quorum,
// and this server has the newest log among them. Of several servers with the newest log, the one with the lowest id
// stands.
func (c *Consensus) shouldStand(t tenure, others []raft.Server, quorum int) bool {
	question := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: leaderGonePoll, ID: []byte(c.cfg.ServerID), Addr: []byte(t.leader)},
		Term:      t.term,
	}
	responses := make(chan raft.AppendEntriesResponse, len(others))
	for _, s := range others {
		go func() {
			a, err := c.trans.poll(s, question)
			a.Success = a.Success && err == nil
			responses <- a
		}()
	}
	own := c.respondToPoll(question)
	late := time.After(pollTimeout)
	seen := 1
	for range others {
		select {
		case a := <-responses:
			if !a.Success {
				continue
			}
			seen++
			order := cmp.Or(cmp.Compare(a.Term, own.Term), cmp.Compare(a.LastLog, own.LastLog))
			if order > 0 || order == 0 && !a.NoRetryBackoff && bytes.Compare(own.ID, a.ID) > 0 {
				return false
			}
		case <-late:
			return seen >= quorum
		}
	}
	return seen >= quorum
}

// respondToPoll responds to another voter's question. Success means that the leader is gone for this server too. Term and
// LastLog are the term and index of this server's last entry. It changes no state.
//
// NoRetryBackoff means that this server's raft has already timed out and is a candidate. Its requests are rejected
// while the others still have a leader, and calling stand on it would change nothing, so it does not win a tie in
// shouldStand.
func (c *Consensus) respondToPoll(q *raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
	var last raft.Log // zero if the log has no entries after a snapshot: the other servers then stand first
	_ = c.logs.GetLog(c.raft.LastIndex(), &last)
	candidate := c.raft.State() == raft.Candidate && c.raft.CurrentTerm() == q.Term && c.stood.Load() != q.Term
	return &raft.AppendEntriesResponse{
		RPCHeader: raft.RPCHeader{ID: []byte(c.cfg.ServerID)}, Term: last.Term, LastLog: last.Index,
		Success: candidate || c.gone(tenure{string(q.Addr), q.Term}), NoRetryBackoff: candidate,
	}
}

// stand makes raft stand for election if the leader of the given tenure is still gone after raft has processed all
// earlier messages. It holds back new messages meanwhile. Otherwise raft could vote for another server first, and then
// depose that server.
func (t *transport) stand(of tenure) {
	release := t.holdMessages()
	defer release()
	if !t.c.gone(of) {
		return
	}
	t.c.stood.Store(of.term)
	t.timeOut()
}

// forgetSilentLeader makes a candidate forget its leader if that leader is silent.
//
// A candidate of raft v1.8.0 can record a leader and remain a candidate: when it gets a snapshot, or a heartbeat after
// TimeoutNow. Only followers forget a silent leader, so this server would reject all other candidates for good.
func (t *transport) forgetSilentLeader() {
	stuck := func() bool { return t.c.raft.State() == raft.Candidate && t.c.Leader() != "" && t.c.silent() }
	if !stuck() {
		return
	}
	release := t.holdMessages()
	defer release()
	if stuck() {
		t.timeOut()
	}
}

// timeOut makes raft forget its leader. A follower then stands for election; a candidate goes on with its election.
func (t *transport) timeOut() {
	select {
	case t.inbox.toRaft <- raft.RPC{
		Command:  &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}},
		RespChan: make(chan raft.RPCResponse, 1),
	}:
	case <-t.c.ctx.Done():
	}
}

// Hasten shortens Raft's timeouts to LeaseTimeout, the least that raft allows, so that an election begins sooner. A server
// that has not heard from a leader for that long stands at once. It asks for pre-votes first, so it deposes no leader.
//
// Hasten blocks until a leader is known, at most for twice ElectionTimeout, and then restores the timeouts: slow disks and
// networks need them to finish an election. It must not be called concurrently.
func (c *Consensus) Hasten() {
	changed := c.LeaderChanged()
	if c.Leader() != "" {
		return
	}
	c.setTimeouts(c.cfg.LeaseTimeout, c.cfg.LeaseTimeout)
	select {
	case <-changed:
	case <-time.After(2 * c.cfg.ElectionTimeout):
	case <-c.ctx.Done():
	}
	c.setTimeouts(c.cfg.HeartbeatTimeout, c.cfg.ElectionTimeout)
}

// setTimeouts changes raft's timeouts. raft accepts them if LeaseTimeout <= heartbeat <= election.
func (c *Consensus) setTimeouts(heartbeat, election time.Duration) {
	timeouts := c.raft.ReloadableConfig()
	timeouts.HeartbeatTimeout, timeouts.ElectionTimeout = heartbeat, election
	_ = c.raft.ReloadConfig(timeouts)
}
