package consensus

import (
	"bufio"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

const (
	// maxFlight and maxFlightBytes bound the messages with entries that are on their way to one follower.
	maxFlight      = 32
	maxFlightBytes = 8 << 20
	// flightStep is the part of a follower's distance that permits one message in flight. A near follower gets one at a time,
	// so that the entries that queue up behind a slow write share its next one.
	flightStep = time.Millisecond
	// sendBufferBytes is the size up to which the parts of a message share a write.
	sendBufferBytes = 256 << 10
)

// pipe carries the entries for one follower over one connection, so that they arrive in order and need not wait for each other's
// responses. raft itself still asks for one message at a time, and gets the response to a message that is already on its way.
type pipe struct {
	mu   sync.Mutex
	wire *wire // nil before the first message
	// sent has the messages whose responses raft has not got yet. They belong to one term, and each continues the one before it.
	sent []*message
}

// message is an AppendEntries message in a pipe.
type message struct {
	term  uint64
	after uint64 // the index before its first entry
	last  entryID
	bytes int

	written chan struct{} // closed when the next message may be written
	done    chan struct{} // closed when the fields below are set
	ended   time.Time
	resp    raft.AppendEntriesResponse
	err     error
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

// replicate gives raft the response to args, which has entries. It may remove entries from the end of args; raft sends those next.
func (t *transport) replicate(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	p := &t.courier(id).pipe
	return call(func() error {
		p.mu.Lock()
		m := p.findLocked(args)
		if m == nil {
			p.sent = nil
			m = t.sendLocked(p, id, addr, args)
		}
		p.mu.Unlock()
		<-m.done
		// Invariant (acknowledge what was sent): the response confirms no entry after the last one of m.
		args.Entries, *resp = args.Entries[:min(len(args.Entries), int(m.last.index-args.PrevLogEntry))], m.resp
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.sent) > 0 && p.sent[0] == m && !m.failed() && m.last.index == args.Entries[len(args.Entries)-1].Index {
			p.sent = slices.Delete(p.sent, 0, 1)
		}
		return m.err
	})
}

// findLocked returns the message that has the first entry of args, or nil if there is none or it has failed.
//
// Invariant (responses of one term): the message must have the term of args. Only then both come from the same log, so
// that entries with the same index are equal.
func (p *pipe) findLocked(args *raft.AppendEntriesRequest) *message {
	p.sent = slices.DeleteFunc(p.sent, func(m *message) bool { return m.term != args.Term || m.last.index <= args.PrevLogEntry })
	if len(p.sent) == 0 || p.sent[0].after > args.PrevLogEntry || p.sent[0].failed() {
		return nil
	}
	return p.sent[0]
}

// endLocked returns the entry after which a further message would continue, for a follower that has confirmed a. ok is false if
// enough is in flight, or if raft has yet to find out where the follower's log ends.
func (p *pipe) endLocked(a ack) (end entryID, ok bool) {
	if len(p.sent) == 0 || p.sent[0].term != a.term {
		p.sent = nil
		return entryID{index: a.match, term: a.matchTerm}, a.match > 0
	}
	bytes := 0
	for _, m := range p.sent {
		bytes += m.bytes
	}
	free := len(p.sent) < min(int(a.distance/flightStep), maxFlight) && bytes <= maxFlightBytes-maxBodyBytes
	return p.sent[len(p.sent)-1].last, free && p.sent[0].after <= a.match && !p.sent[0].failed()
}

// sendLocked sends args, which has entries, after the other messages of p. It does not block. args must not be used until
// the message is done.
func (t *transport) sendLocked(p *pipe, id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest) *message {
	m := &message{term: args.Term, after: args.PrevLogEntry, bytes: trimEntries(args), written: make(chan struct{}), done: make(chan struct{})}
	m.last = lastOf(args)
	if p.wire == nil || p.wire.broken.Load() != nil {
		p.wire = new(wire)
	}
	w, before := p.wire, p.wire.newest
	w.newest, p.sent = m, append(p.sent, m)
	started := t.c.goRun(func() {
		defer close(m.done)
		m.err = t.exchange(id, args, &m.resp, func() error {
			if before == nil {
				w.dial(t.c, t.target(id, addr))
			}
			return w.carry(before, m, args, t.c.cfg.RPCTimeout)
		})
	})
	if !started {
		m.err = w.fail(errStopping)
		close(m.written)
		close(m.done)
	}
	return m
}

// wire is the connection of a pipe. It speaks the protocol of raft.NetworkTransport, whose receiver handles the messages of a
// connection in order. Each message has a goroutine, and those take turns.
type wire struct {
	newest *message              // guarded by pipe.mu
	broken atomic.Pointer[error] // the first error; all later messages fail with it

	closer atomic.Pointer[context.CancelFunc] // closes conn
	conn   net.Conn
	out    *bufio.Writer
	enc    *codec.Encoder
	dec    *codec.Decoder
}

func (w *wire) dial(c *Consensus, to raft.ServerAddress) {
	conn, err := c.stream.dial(to, c.cfg.RPCTimeout)
	if err != nil {
		_ = w.fail(err)
		return
	}
	ctx, cancel := context.WithCancel(c.ctx)
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	w.closer.Store(&cancel)
	w.conn, w.out = conn, bufio.NewWriterSize(conn, sendBufferBytes)
	format := new(codec.MsgpackHandle)
	format.TimeNotBuiltin = true
	w.enc, w.dec = codec.NewEncoder(w.out, format), codec.NewDecoder(bufio.NewReader(conn), new(codec.MsgpackHandle))
}

// fail breaks the wire, and returns its first error.
func (w *wire) fail(err error) error {
	w.broken.CompareAndSwap(nil, &err)
	if cancel := w.closer.Load(); cancel != nil {
		(*cancel)()
	}
	return *w.broken.Load()
}

// try calls step unless the wire is broken. An error of step breaks it.
func (w *wire) try(step func() error) error {
	if err := w.broken.Load(); err != nil {
		return *err
	}
	if err := step(); err != nil {
		return w.fail(err)
	}
	return nil
}

// carry writes args as the message m and reads its response, each after those of the message before it, which may be nil. The
// time for the response counts from the response before it.
func (w *wire) carry(before, m *message, args *raft.AppendEntriesRequest, timeout time.Duration) error {
	if before != nil {
		<-before.written
	}
	began, allowed := time.Now(), timeout+time.Duration(m.bytes)*time.Second/minRate
	err := w.try(func() error {
		_ = w.conn.SetWriteDeadline(began.Add(allowed))
		return errors.Join(w.out.WriteByte(rpcAppendEntries), w.enc.Encode(args), w.out.Flush())
	})
	close(m.written)
	if err != nil {
		return err
	}
	if before != nil {
		if <-before.done; before.ended.After(began) {
			began = before.ended
		}
	}
	var refusal string
	err = w.try(func() error {
		_ = w.conn.SetReadDeadline(began.Add(allowed))
		if err := w.dec.Decode(&refusal); err != nil {
			return err
		}
		return w.dec.Decode(&m.resp)
	})
	if m.ended = time.Now(); err == nil && refusal != "" {
		return errors.New(refusal)
	}
	return err
}
