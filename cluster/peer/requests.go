package peer

import (
	"bufio"
	"context"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	// maxInFlight bounds the pending requests of a stream. While there are that many, no more are read.
	maxInFlight = 4096
	// maxBigBytes bounds the size of all big requests that a port holds at once. Further ones are rejected. A
	// request that is bigger than the limit is accepted if it is the only one. While more bytes than that wait for a
	// connection, no requests are sent or executed over it.
	maxBigBytes = 64 << 20
)

// Handler executes another node's request on this node until ctx ends. It must validate the body, because this
// package does not. The error is a *kv.Error with the exact outcome.
type Handler func(ctx context.Context, body []byte) (Answer, error)

// ServeRequests passes the requests of other nodes to h until the streams of kind Requests are closed. Then it
// cancels the contexts of the requests in progress, and returns when h has returned from all of them.
func (p *Port) ServeRequests(h Handler) {
	var streams sync.WaitGroup
	defer streams.Wait()
	life, end := context.WithCancel(context.Background())
	defer end()
	s := server{handle: h, life: life}
	for {
		conn, err := p.streams[Requests].Accept()
		if err != nil {
			return
		}
		streams.Go(func() { s.serve(conn) })
	}
}

type server struct {
	handle Handler
	life   context.Context // ends when the streams of kind Requests are closed
	big    atomic.Int64    // size of the big requests that are being read or executed
}

// admit reserves n bytes for a request. Small requests always succeed; maxInFlight bounds their number.
func (s *server) admit(n uint64) bool {
	if n <= maxSmallBytes {
		return true
	}
	if held := s.big.Add(int64(n)); held > maxBigBytes && held != int64(n) {
		s.big.Add(-int64(n))
		return false
	}
	return true
}

func (s *server) release(n uint64) {
	if n > maxSmallBytes {
		s.big.Add(-int64(n))
	}
}

// serve reads requests until the connection ends. It returns when h has returned from all of them.
func (s *server) serve(conn net.Conn) {
	r, w := bufio.NewReaderSize(conn, bufferBytes), &writer{conn: conn}
	// A request continues after its stream has broken. Its own budget ends it.
	var work sync.WaitGroup
	defer work.Wait()
	defer func() { _ = conn.Close() }()
	slots := make(chan struct{}, maxInFlight)
	for {
		n, err := readLength(r)
		if err != nil {
			return
		}
		// A response stays queued when its client has stopped waiting for it.
		if w.waiting() > maxBigBytes || !s.admit(n) {
			if s.refuse(r, w, n) != nil {
				return
			}
			continue
		}
		b, err := readBody(r, n)
		id, budget, body, malformed := parseRequest(b)
		if err != nil || malformed != nil {
			s.release(n)
			return
		}
		slots <- struct{}{}
		w.calls.Add(1)
		work.Go(func() {
			defer w.calls.Add(-1)
			defer func() { <-slots }()
			defer s.release(n)
			ctx, cancel := context.WithTimeout(s.life, budget)
			defer cancel()
			a, err := s.handle(ctx, body)
			// The error is ignored: if the stream has broken, the client reports an unknown outcome.
			_ = w.respond(id, a, err)
		})
	}
}

// refuse rejects a request of n bytes and skips its content.
func (s *server) refuse(r *bufio.Reader, w *writer, n uint64) error {
	head, err := r.Peek(int(min(n, binary.MaxVarintLen64)))
	if err != nil {
		return err
	}
	id, size := binary.Uvarint(head)
	if size <= 0 {
		return errFrame
	}
	if _, err := r.Discard(int(n)); err != nil {
		return err
	}
	e := kv.NotApplied(kv.CodeOverloaded, "the leader has too many big requests or responses in flight; try again")
	e.RetryAfter = time.Second
	return w.respond(id, Answer{}, e)
}
