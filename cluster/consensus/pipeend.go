package consensus

import (
	"bufio"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/codec"
)

const receiveBufferBytes = 64 << 10

// pipeEnd is an accepted connection, which may be the follower's end of a pipe with frames. raft's transport gives each
// connection a goroutine. If the first bytes offer frames, that goroutine serves them within its first Read.
type pipeEnd struct {
	*conn
	trans *transport
	begun bool
}

// Read implements net.Conn.
func (p *pipeEnd) Read(b []byte) (int, error) {
	if p.begun {
		return p.conn.Read(b)
	}
	p.begun = true
	n, err := io.ReadAtLeast(p.conn, b, len(framesOffer))
	if string(b[:n]) != framesOffer { // the leader sends no more until it has the response
		return n, err
	}
	if err := p.serve(); errors.Is(err, codec.ErrMalformed) || errors.Is(err, errMessageTooBig) {
		return 0, err // raft logs it
	}
	return 0, io.EOF
}

// serve passes messages to raft in their order, until the connection ends.
func (p *pipeEnd) serve() error {
	stopping := p.trans.c.ctx.Done()
	select {
	case <-p.trans.ready:
	case <-stopping:
		return errStopping
	}
	out := []byte(framesAccepted)
	if _, err := p.Write(out); err != nil {
		return err
	}
	in := bufio.NewReaderSize(readerFunc(p.receive), receiveBufferBytes)
	for {
		kind, args, err := p.next(in)
		if err != nil {
			return err
		}
		responded := make(chan raft.RPCResponse, 1)
		p.trans.deliver(raft.RPC{Command: args, RespChan: responded})
		if kind == frameNotice {
			continue
		}
		select {
		case response := <-responded:
			out = encodeResponse(out, response)
		case <-stopping:
			return errStopping
		}
		if _, err := p.Write(out); err != nil {
			return err
		}
	}
}

// next reads a message. The pipe may be idle for any time, but memory waits for a message only until its deadline.
func (p *pipeEnd) next(in *bufio.Reader) (kind byte, args *raft.AppendEntriesRequest, err error) {
	_ = p.SetReadDeadline(time.Time{})
	n, err := readLength(in)
	if err != nil {
		return 0, nil, err
	}
	if n > in.Buffered() {
		_ = p.SetReadDeadline(deadlineOf(time.Now(), p.ioTimeout, int64(n)))
	}
	frame := make([]byte, n)
	if _, err := io.ReadFull(in, frame); err != nil {
		return 0, nil, err
	}
	return decodeAppend(frame)
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }
