package consensus

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"
)

// sendBufferBytes is the size up to which the parts of a message share a write.
const sendBufferBytes = 256 << 10

// wire is the connection of a pipe. It carries frames, or the protocol of raft.NetworkTransport to a follower that
// refuses them. The follower handles the messages in order. Each message has a goroutine, and those take turns.
type wire struct {
	term       uint64                // of all its messages
	newest     *message              // guarded by pipe.mu
	unanswered atomic.Int64          // bytes of the messages that have begun and not ended
	broken     atomic.Pointer[error] // the first error; all later messages fail with it

	closer atomic.Pointer[context.CancelFunc] // closes conn
	conn   net.Conn
	framed atomic.Bool // set once conn is open, if the follower has accepted frames
	in     *bufio.Reader
	out    *bufio.Writer
	enc    *codec.Encoder
	dec    *codec.Decoder

	writing *semaphore.Weighted // held while a message or a notice is written; it guards last
	last    entryID             // of the newest message that was written
}

func (w *wire) dial(c *Consensus, to raft.ServerAddress) {
	conn, err := c.stream.dial(to, c.cfg.RPCTimeout)
	if err != nil {
		_ = w.fail(err)
		return
	}
	ctx, cancel := context.WithCancel(c.ctx)
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if w.closer.Store(&cancel); w.broken.Load() != nil {
		cancel()
	}
	w.conn, w.out = conn, bufio.NewWriterSize(conn, sendBufferBytes)
	format := new(codec.MsgpackHandle)
	format.TimeNotBuiltin = true
	w.in = bufio.NewReader(conn)
	w.enc, w.dec = codec.NewEncoder(w.out, format), codec.NewDecoder(w.in, new(codec.MsgpackHandle))
	if !c.cfg.withoutFrames {
		_ = w.try(func() error { return w.offerFrames(c.cfg.RPCTimeout) }) // the first message reports the error
	}
}

func (w *wire) offerFrames(timeout time.Duration) error {
	_ = w.conn.SetDeadline(time.Now().Add(timeout))
	if _, err := io.WriteString(w.conn, framesOffer); err != nil {
		return err
	}
	refusal, err := w.read(new(raft.AppendEntriesResponse))
	w.framed.Store(err == nil && refusal == "")
	return err
}

// write sends a message. The caller holds w.writing.
func (w *wire) write(kind byte, args *raft.AppendEntriesRequest, deadline time.Time) error {
	_ = w.conn.SetWriteDeadline(deadline)
	w.last = lastOf(args)
	if !w.framed.Load() {
		return errors.Join(w.out.WriteByte(rpcAppendEntries), w.enc.Encode(args), w.out.Flush())
	}
	_, err := w.conn.Write(encodeAppend(w.out.AvailableBuffer(), kind, args))
	return err
}

// read receives a response. refusal is the follower's error, or "".
func (w *wire) read(resp *raft.AppendEntriesResponse) (refusal string, err error) {
	if w.framed.Load() {
		return readResponse(w.in, resp)
	}
	if err := w.dec.Decode(&refusal); err != nil {
		return "", err
	}
	return refusal, w.dec.Decode(resp)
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
	m.began = time.Now()
	defer w.unanswered.Add(-m.bytes)
	unanswered := w.unanswered.Add(m.bytes)
	_ = w.writing.Acquire(context.Background(), 1) // a notice has a deadline
	err := w.try(func() error { return w.write(frameAppend, args, deadlineOf(m.began, timeout, unanswered)) })
	w.writing.Release(1)
	close(m.written)
	if err != nil {
		return err
	}
	if m.turn = m.began; before != nil {
		if <-before.done; before.ended.After(m.turn) {
			m.turn = before.ended
		}
	}
	var refusal string
	err = w.try(func() error {
		_ = w.conn.SetReadDeadline(deadlineOf(m.turn, timeout, m.bytes))
		refusal, err = w.read(&m.resp)
		return err
	})
	if m.ended = time.Now(); err == nil && refusal != "" {
		return errors.New(refusal)
	}
	return err
}
