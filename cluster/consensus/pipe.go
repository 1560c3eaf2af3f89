package consensus

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"
)

const (
	// maxFlight and maxFlightBytes bound the messages with entries that are on their way to one follower.
	maxFlight      = 32
	maxFlightBytes = 8 << 20
	// minService is the least that counts as a follower's time for a message. A nearer follower gets one message at a time.
	minService = time.Millisecond
	// idleWire is the time without a message after which a pipe is closed. raft sends one in each HeartbeatTimeout while this
	// server leads, which also finds a dead connection before a write does.
	idleWire = 5 * time.Minute
)

// pipe carries the entries for one follower over one connection, so that they arrive in order and need not wait for each other's
// responses. raft itself still asks for one message at a time, and gets the response to a message that is already on its way.
type pipe struct {
	// service is the time that the follower takes for a message with entries, as a moving average of time.Duration.
	service atomic.Int64

	mu   sync.Mutex
	wire *wire       // nil while the pipe is closed
	idle *time.Timer // closes the pipe; nil before the first message
	// sent has the messages with entries whose responses raft has not got yet. They belong to one term, and each continues the
	// one before it.
	sent []*message
}

// message is an AppendEntries message in a pipe.
type message struct {
	term  uint64
	after uint64 // the index before its first entry
	last  entryID
	bytes int64

	written chan struct{} // closed when the next message may be written
	done    chan struct{} // closed when the fields below are set
	// The message was written from began on. From turn on, no earlier one was unanswered.
	began, turn, ended time.Time
	resp               raft.AppendEntriesResponse
	err                error
}

// failed reports whether the message has ended without an acknowledgement.
func (m *message) failed() bool {
	select {
	case <-m.done:
		return m.err != nil || !m.resp.Success
	default:
		return false
	}
}

// replicate gives raft the response to args, which is no heartbeat. It may remove entries from the end of args; raft sends
// those next.
func (t *transport) replicate(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	p := &t.courier(id).pipe
	return call(func() error {
		p.mu.Lock()
		m := p.findLocked(args)
		if a, _ := t.c.acks.get(string(id), args.Term); m != nil && p.jammedLocked(a) {
			// One message overtakes the others on another connection. The follower then has their entries, and writes none of them.
			p.mu.Unlock()
			trimEntries(args)
			return t.append(id, addr, args, resp)
		}
		if m == nil {
			m = t.sendLocked(p, id, addr, args)
		}
		p.mu.Unlock()
		for m.last.index > m.after && t.sendAhead(id, addr, m.term, nil) {
		}
		<-m.done
		// Invariant (acknowledge what was sent): the response confirms no entry after the last one of m.
		args.Entries, *resp = args.Entries[:min(len(args.Entries), int(m.last.index-args.PrevLogEntry))], m.resp
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.sent) > 0 && p.sent[0] == m && !m.failed() && m.last == lastOf(args) {
			p.sent = slices.Delete(p.sent, 0, 1)
		}
		return m.err
	})
}

// findLocked returns the message that has the first entry of args, or nil. If args has entries and none is found, the pipe
// forgets its messages, because args begins a new series.
//
// Invariant (responses of one term): the message must have the term of args. Only then both come from the same log, so
// that entries with the same index are equal.
func (p *pipe) findLocked(args *raft.AppendEntriesRequest) *message {
	if len(args.Entries) == 0 {
		return nil
	}
	p.sent = slices.DeleteFunc(p.sent, func(m *message) bool { return m.term != args.Term || m.last.index <= args.PrevLogEntry })
	if len(p.sent) == 0 || p.sent[0].after > args.PrevLogEntry || p.sent[0].failed() {
		p.sent = nil
		return nil
	}
	return p.sent[0]
}

// window returns how many messages should be in flight: as many as the follower handles in a round trip. More would wait there
// for a write each; here their entries share the next message.
func (p *pipe) window(a ack) int {
	return min(int(a.distance()/max(time.Duration(p.service.Load()), minService))+1, maxFlight)
}

func (p *pipe) bytesLocked() (n int64) {
	for _, m := range p.sent {
		n += m.bytes
	}
	return n
}

// jammedLocked reports whether the follower's disk has slowed down while many small messages were on their way.
func (p *pipe) jammedLocked(a ack) bool {
	return len(p.sent) > 3*p.window(a) && p.bytesLocked() <= maxBodyBytes
}

// endLocked returns the entry after which a further message would continue, for a follower that has confirmed a. ok is false if
// enough is in flight, or if raft has yet to find out where the follower's log ends.
func (p *pipe) endLocked(a ack) (end entryID, ok bool) {
	if len(p.sent) == 0 || p.sent[0].term != a.term {
		return entryID{index: a.match, term: a.matchTerm}, a.match > 0
	}
	free := len(p.sent) < p.window(a) && p.bytesLocked() <= maxFlightBytes-maxBodyBytes
	return p.sent[len(p.sent)-1].last, free && p.sent[0].after <= a.match && !p.sent[0].failed()
}

// sendAhead sends server id the entries after those on their way, if its pipe has space, and reports whether it did. fresh is nil,
// or has the entries that raft's main loop is about to write. That loop reads only a few earlier ones from the log.
func (t *transport) sendAhead(id raft.ServerID, addr raft.ServerAddress, term uint64, fresh []*raft.Log) bool {
	a, confirmed := t.c.acks.get(string(id), term)
	if !confirmed {
		return false
	}
	p := &t.courier(id).pipe
	p.mu.Lock()
	end, ok := p.endLocked(a)
	p.mu.Unlock()
	stored, err := t.c.logs.LastIndex()
	if fresh != nil {
		stored = fresh[0].Index - 1
		ok = ok && end.index <= stored && stored-end.index <= maxFlight
	}
	if !ok || err != nil {
		return false
	}
	args := &raft.AppendEntriesRequest{RPCHeader: t.header(), Term: term, PrevLogEntry: end.index, PrevLogTerm: end.term, LeaderCommitIndex: t.c.raft.CommitIndex()}
	for bytes := 0; lastOf(args).index < stored && len(args.Entries) < maxAppendEntries && bytes < maxBodyBytes; {
		l := new(raft.Log)
		if t.c.logs.GetLog(lastOf(args).index+1, l) != nil {
			return false
		}
		args.Entries, bytes = append(args.Entries, l), bytes+len(l.Data)
	}
	if lastOf(args).index == stored {
		args.Entries = append(args.Entries, fresh...)
	}
	// Invariant (own entries): check the role after reading. The log of a deposed leader may have the entries of the next one.
	if len(args.Entries) == 0 || !t.leads(term) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if now, ok := p.endLocked(a); !ok || now != end { // another goroutine has sent entries meanwhile
		return false
	}
	t.sendLocked(p, id, addr, args)
	return true
}

// sendLocked sends args after the other messages of p. It does not block. args must not be used until the message is done.
func (t *transport) sendLocked(p *pipe, id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest) *message {
	m := &message{term: args.Term, after: args.PrevLogEntry, bytes: int64(trimEntries(args)), written: make(chan struct{}), done: make(chan struct{})}
	m.last = lastOf(args)
	w := p.wireLocked(m.term)
	before := w.newest
	if w.newest = m; len(args.Entries) > 0 {
		p.sent = append(p.sent, m)
	}
	started := t.c.goRun(func() {
		defer close(m.done)
		m.err = t.exchange(id, args, &m.resp, func() error {
			if before == nil {
				w.dial(t.c, t.target(id, addr))
			}
			return w.carry(before, m, args, t.c.cfg.RPCTimeout)
		})
		if a, ok := t.c.acks.get(string(id), m.term); ok && a.distance() > 0 && m.err == nil && len(args.Entries) > 0 {
			took, mean := min(m.ended.Sub(m.turn), m.ended.Sub(m.began)-a.distance()), p.service.Load()
			p.service.Store(mean + (int64(took)-mean)/4)
		}
	})
	if !started {
		m.err = w.fail(errStopping)
		close(m.written)
		close(m.done)
	}
	return m
}

// wireLocked returns the wire for a message of term. A term gets a new one, because that of the term before may hang.
func (p *pipe) wireLocked(term uint64) *wire {
	if p.wire != nil && p.wire.term != term {
		p.closeLocked()
	}
	if p.wire == nil || p.wire.broken.Load() != nil {
		p.wire = &wire{term: term, writing: semaphore.NewWeighted(1)}
	}
	if p.idle == nil {
		p.idle = time.AfterFunc(idleWire, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.closeLocked()
		})
	}
	p.idle.Reset(idleWire)
	return p.wire
}

func (p *pipe) closeLocked() {
	if p.wire != nil {
		_ = p.wire.fail(errOldTerm)
	}
	p.wire, p.sent = nil, nil
}
