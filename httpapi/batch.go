package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	// batchPatience is how long a result waits for others to share its packet.
	batchPatience = 3 * time.Millisecond
	// partBytes is the memory of a call that the gate has not admitted: its line, its part and perhaps a goroutine.
	partBytes = 4 << 10
)

// envelope is a batch: a request that carries requests for single keys and jobs. Each of those passes through
// exchange.serve as if it had come alone, so it has its own gate call, and the same hash for its idempotency key.
type envelope struct {
	x *exchange
	// shared is what the calls have in common with the batch's request.
	shared *http.Request
	calls  sync.WaitGroup

	// mu guards the fields below, and x while calls run.
	mu    sync.Mutex
	out   []byte      // lines that have not been sent
	flush *time.Timer // runs while out has lines
	ended bool        // the response is complete
}

// postBatch returns the handler of POST /v1/batch.
func (s *Server) postBatch(routes *callRoutes) handler {
	return func(_ context.Context, x *exchange) error {
		if err := cmp.Or(x.rejectHeaders(headerIdempotencyKey), x.rejectEncoding()); err != nil {
			return err
		}
		b := &envelope{x: x}
		lines, err := b.read(routes)
		if err != nil {
			return err
		}
		b.run(lines)
		return nil
	}
}

// read reads and parses all calls. After an error none of them is executed.
func (b *envelope) read(routes *callRoutes) ([]line, error) {
	x := b.x
	body, err := x.readBody("batch", wire.MaxBatchBytes, 0)
	if errors.Is(err, kv.ErrTooLarge) {
		return nil, kv.NotApplied(kv.CodeTooLarge, "a batch may have at most 1 MiB; send big values alone")
	} else if err != nil {
		return nil, err
	}
	body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte(byteOrderMark)))
	n := bytes.Count(body, []byte{'\n'}) + 1
	if n > wire.MaxBatchCalls {
		return nil, kv.Errorf(kv.CodeTooLarge, "the batch has %d lines, and may have at most %d; send several batches", n, wire.MaxBatchCalls)
	}
	if err := x.call.Grow(int64(len(body) + n*partBytes + x.s.buffers.size)); err != nil {
		return nil, err
	}
	// The calls don't inherit the deadline of the batch. Each has its own parameter timeout.
	b.shared = new(*x.r)
	b.shared.ProtoMajor = 1 // the connection of HTTP/2 counts the batch, and not its calls
	lines, values := make([]line, 0, n), 0
	for text := range bytes.SplitSeq(body, []byte{'\n'}) {
		lines = append(lines, line{})
		l := &lines[len(lines)-1]
		if err := l.parse(text, routes); err != nil {
			return nil, kv.Errorf(kv.CodeInvalidArgument, "line %d of the batch: %s", len(lines), kv.AsError(err).Msg)
		}
		l.Call, values = len(lines)-1, values+len(l.Body)
	}
	x.call.Carry(values)
	return lines, nil
}

// run executes the calls and sends their results. It returns when all have ended.
func (b *envelope) run(lines []line) {
	x := b.x
	buf := x.s.buffers.get()
	defer x.s.buffers.put(buf)
	b.out, b.flush = *buf, time.AfterFunc(time.Hour, b.sendEarly)
	defer b.flush.Stop()
	b.calls.Add(len(lines))
	x.call.Write = false // the audit log gets the calls, and not the batch
	x.Header().Set("Content-Type", ndjson)
	x.Header().Set("X-Accel-Buffering", "no")
	var reads, writes []*line
	for i := range lines {
		switch l := &lines[i]; {
		case strings.HasPrefix(l.Path, queuePrefix): // its handler blocks until the write is committed
			go b.begin(l, false)
		case l.Method == http.MethodGet:
			reads = append(reads, l)
		default:
			writes = append(writes, l)
		}
	}
	if len(reads) > 0 && len(writes) > 0 {
		go b.serveInTurn(writes)
		writes = nil
	}
	b.serveInTurn(append(reads, writes...))
	b.calls.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ended = true
	x.Header().Set("Content-Length", strconv.Itoa(len(b.out))) // has no effect if lines were sent already
	b.send()
}

// sendEarly sends the results so far, because other calls take long.
func (b *envelope) sendEarly() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.ended {
		b.send()
		b.x.cut = b.x.cut || b.x.flush() != nil
		b.pause()
	}
}

// add adds a line to the response. It blocks while the client doesn't read, so that the call keeps its memory admitted.
func (b *envelope) add(r *wire.BatchLine) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.out) == 0 {
		b.flush.Reset(batchPatience)
	}
	if b.out = r.AppendResult(b.out); len(b.out) >= pieceBytes/2 {
		b.send()
		b.pause()
		b.flush.Reset(batchPatience)
	}
	if b.x.cut {
		return http.ErrAbortHandler
	}
	return nil
}

// send writes out. It bypasses exchange.Write, because the calls have counted their bytes.
func (b *envelope) send() {
	x := b.x
	x.WriteHeader(http.StatusOK)
	if !x.cut {
		x.extendWrite()
		n, err := x.ResponseWriter.Write(b.out)
		x.sent, x.cut = x.sent+int64(n), err != nil
	}
	b.out = b.out[:0]
}

// pause removes the write deadline, which over HTTP/2 would end the response while it waits for a slow call.
func (b *envelope) pause() { _ = b.x.ctl.SetWriteDeadline(time.Time{}) }
