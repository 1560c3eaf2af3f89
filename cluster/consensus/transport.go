package consensus

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
)

const (
	// maxPool is the number of idle connections kept for each peer.
	maxPool = 3
	// maxBodyBytes bounds the entries of one AppendEntries message, but a message always holds at least one
	// entry. raft bounds only their number.
	maxBodyBytes = 2 << 20
)

var errOldTerm = errors.New("this server no longer leads the term of the message")

// transport is raft's transport. It embeds the concrete type, because the interface lacks pre-vote and Close.
type transport struct {
	*raft.NetworkTransport
	c     *Consensus
	ready chan struct{} // closed once c.raft is set
	inbox inbox
	log   hclog.Logger

	mu       sync.Mutex
	couriers map[raft.ServerID]*courier // for each server that this one has ever led
}

func newTransport(c *Consensus, log hclog.Logger) *transport {
	t := &transport{
		c:        c,
		ready:    make(chan struct{}),
		inbox:    inbox{toRaft: make(chan raft.RPC), gate: semaphore.NewWeighted(wholeGate)},
		log:      log,
		couriers: make(map[raft.ServerID]*courier),
	}
	c.stream.trans = t
	t.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Logger:  log,
		Stream:  c.stream,
		MaxPool: maxPool,
		// Invariant (one message at a time): raft waits for one AppendEntries to each follower. With two, a temporary
		// error of a follower can end its replication for good (hashicorp/raft #612). 1 disables raft's pipelining;
		// see pipe.
		MaxRPCsInFlight: 1,
		Timeout:         c.cfg.RPCTimeout,
	})
	return t
}

// SetHeartbeatHandler does nothing.
//
// Invariant (heartbeats in the main loop): only raft's main loop may change the term or the role. With a
// handler, heartbeats change them on a connection's goroutine. The main loop may then store a client's write
// with the term of the next leader, and the logs diverge (hashicorp/raft #695, open in v1.8.0). Without a
// handler, heartbeats go through the main loop. The inbox responds to them while the main loop is busy.
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

// EncodePeer identifies a server by its id alone. raft records votes under this name. With addresses instead,
// two servers that exchange their addresses could both get this server's vote in one term.
func (t *transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }

// header returns the header of a message that this server sends without raft.
func (t *transport) header() raft.RPCHeader {
	self := t.EncodePeer(raft.ServerID(t.c.cfg.ServerID), "")
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: self, Addr: self}
}

// target returns the address that raft must dial to reach server id at its current location.
func (t *transport) target(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	if resolve := t.c.cfg.Resolve; resolve != nil {
		if addr, ok := resolve(string(id)); ok && addr != "" {
			return t.c.stream.locate(id, addr)
		}
	}
	return t.c.stream.locate(id, string(configured))
}

// leads reports whether this server is still the leader of term.
func (t *transport) leads(term uint64) bool {
	// Read the role before the term. In the other order, this server could lose the term and win a later one between
	// the two reads, and both checks would pass.
	return t.isLeader() && t.c.raft.CurrentTerm() == term
}

// isLeader is IsLeader for calls that raft may make before NewRaft has returned.
func (t *transport) isLeader() bool {
	select {
	case <-t.ready:
		return t.c.IsLeader()
	default:
		return false
	}
}

// AppendEntries sends entries or a heartbeat.
func (t *transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	// raft fills args on another goroutine without checking the term again. If the leader has changed, args may
	// hold the new leader's entries and commit index together with this server's old term.
	if !t.leads(args.Term) {
		return errOldTerm
	}
	if t.c.hasResigned(args.Term) {
		return errResigned
	}
	if isHeartbeat(args) {
		return t.heartbeat(id, addr, args, resp)
	}
	err := t.replicate(id, addr, args, resp)
	if err == nil {
		return nil
	}
	args.Entries = nil // up to 16 MiB, which raft reads again for the next message
	t.awaitResponse(id, args.Term)
	if !t.leads(args.Term) || !t.c.knows(id) || t.c.ctx.Err() != nil {
		return err
	}
	// If this returned the error, raft would wait for its CommitTimeout before it retries. Send the message without
	// entries instead: after its response, raft sends the entries at once.
	t.log.Error("failed to appendEntries to", "peer", id, "error", err)
	return t.append(id, addr, args, resp)
}

func (t *transport) heartbeat(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if out := t.withCommitIndex(id, args); out != args {
		if err := t.append(id, addr, out, resp); err != nil || resp.Success || resp.Term != args.Term {
			return err
		}
		// The follower rejected the commit index, because its log has changed since (it installed a snapshot).
		// Only a plain heartbeat shows whether it still follows this leader.
	}
	return t.append(id, addr, args, resp)
}

// awaitResponse blocks until server id has responded to a heartbeat that was sent after the call, or until raft must
// no longer replicate to that server.
//
// raft retries a failed message after a pause that grows with each error, up to 10 s. A server that comes back
// would get no entries during that pause. So raft learns of an error only when the server responds again. If that
// server has a newer term, raft must send the next message to find out that it has to step down.
func (t *transport) awaitResponse(id raft.ServerID, term uint64) {
	since := time.Now()
	for t.leads(term) && t.c.knows(id) {
		if a, ok := t.c.acks.get(string(id), term); a.term > term || ok && a.toRaft.After(since) {
			return
		}
		if !wait.For(t.c.ctx, retryPause) {
			return
		}
	}
}

// knows reports whether server id is in the configuration.
func (c *Consensus) knows(id raft.ServerID) bool {
	_, ok := c.server(id)
	return ok
}

// servers returns the newest configuration. The caller must not modify it.
func (c *Consensus) servers() []raft.Server { return c.raft.GetConfiguration().Configuration().Servers }

// server returns the row of server id in the newest configuration.
func (c *Consensus) server(id raft.ServerID) (raft.Server, bool) {
	return roster.Find(c.servers(), func(s raft.Server) bool { return s.ID == id })
}

// append sends a message on a connection of raft's pool.
func (t *transport) append(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return call(func() error {
		return t.exchange(id, args, resp, func() error { return t.NetworkTransport.AppendEntries(id, t.target(id, addr), args, resp) })
	})
}

// lastOf returns the last entry of a message, or the one that a message without entries names.
func lastOf(args *raft.AppendEntriesRequest) entryID {
	if n := len(args.Entries); n > 0 {
		return entryID{index: args.Entries[n-1].Index, term: args.Entries[n-1].Term}
	}
	return entryID{index: args.PrevLogEntry, term: args.PrevLogTerm}
}

// exchange calls send, which sends args and sets resp, and records what the response confirms.
//
// Invariant (commit what matches): the commit index in a message never exceeds the message's last entry. The follower's
// log may differ from ours after that entry, and raft v1.8.0 would apply those entries too. raft builds such messages:
// it chooses their last entry first, and reads the commit index later.
func (t *transport) exchange(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, send func() error) error {
	last := lastOf(args)
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, last.index)
	courier := t.courier(id)
	raise(&courier.told, args.LeaderCommitIndex)
	sent := time.Now()
	err := send()
	if err == nil && resp.Term > args.Term {
		t.c.acks.record(string(id), ack{term: resp.Term}) // it confirms nothing more in this leader's term
		// raft steps down if a heartbeat that it has sent for VerifyLeader is rejected.
		wait.Signal(t.c.kick)
	}
	if err != nil || !resp.Success || resp.Term != args.Term {
		return err
	}
	a := ack{term: args.Term, sent: sent}
	if !fromInbox(resp) {
		a.toRaft, a.match, a.matchTerm = sent, last.index, last.term
	}
	if len(args.Entries) == 0 {
		if a.roundTrip = time.Since(sent); t.c.cfg.OnRoundTrip != nil {
			t.c.cfg.OnRoundTrip(string(id), a.roundTrip)
		}
	}
	t.c.acks.record(string(id), a)
	if len(args.Entries) > 0 {
		courier.delivered()
	}
	return nil
}

// trimEntries removes the entries beyond maxBodyBytes, and returns the size of the others. raft sends the rest in the next
// message, as it does with those beyond MaxAppendEntries.
func trimEntries(args *raft.AppendEntriesRequest) (size int) {
	for i, e := range args.Entries {
		if i > 0 && size+len(e.Data) > maxBodyBytes {
			args.Entries = args.Entries[:i]
			break
		}
		size += len(e.Data)
	}
	return size
}

func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}

// withCommitIndex returns a copy of a heartbeat that also carries the commit index.
//
// The copy names the last entry that the follower is known to share with this leader, and exchange limits the commit
// index to it. The role is checked after the index was read, because the index could otherwise come from another leader.
func (t *transport) withCommitIndex(id raft.ServerID, args *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	a, ok := t.c.acks.get(string(id), args.Term)
	if !ok || a.match == 0 {
		return args
	}
	commit := t.c.raft.CommitIndex()
	if !t.leads(args.Term) {
		return args
	}
	out := *args
	out.PrevLogEntry, out.PrevLogTerm, out.LeaderCommitIndex = a.match, a.matchTerm, commit
	return &out
}

// call retries fn while it fails because a pooled connection was closed, for example after the other server has
// restarted or moved. Otherwise raft would count a lost vote, or back off. The messages sent by fn are harmless
// if they arrive twice.
func call(fn func() error) error {
	var err error
	for range maxPool + 1 {
		err = fn()
		if _, dial := errors.AsType[*dialError](err); dial {
			return err
		}
		if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
			return err
		}
	}
	return err
}

// poll sends a question in the form of an AppendEntries message (see leaderGonePoll), and returns the response.
func (t *transport) poll(s raft.Server, question *raft.AppendEntriesRequest) (a raft.AppendEntriesResponse, err error) {
	err = call(func() error { return t.NetworkTransport.AppendEntries(s.ID, t.target(s.ID, s.Address), question, &a) })
	return a, err
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.c.standsBack() {
		return errResigned
	}
	if err := t.c.checkCandidate(args); err != nil {
		return err
	}
	return call(func() error { return t.NetworkTransport.RequestPreVote(id, t.target(id, addr), args, resp) })
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return call(func() error { return t.NetworkTransport.TimeoutNow(id, t.target(id, addr), args, resp) })
}
