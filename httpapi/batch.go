package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/internal/base/arrival"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	// batchPatience is how long a result waits for others to share its packet.
	batchPatience = 3 * time.Millisecond
	// readsInTurn is how long the batch's own goroutine serves the reads of a batch one after the other, which is cheapest. Reads that
	// have not begun by then get a goroutine each, so that a slow one doesn't hold them.
	readsInTurn = 10 * time.Millisecond
	// partBytes is the memory of a call that the gate has not admitted: its request and its goroutine.
	partBytes = 4 << 10
)

// partHeaders are the headers that a call of a batch may have. It inherits inheritedHeaders from the batch.
var (
	partHeaders      = []string{"Content-Type", "If-Match", "If-None-Match", headerIdempotencyKey, headerRequestID, "Traceparent", "Tracestate"}
	inheritedHeaders = []string{"Authorization", "X-Forwarded-For", "Forwarded"}
)

// envelope is a batch: a request that carries requests for single keys. Each of those passes through Server.serve as if it had come alone,
// so it has its own gate call, and the same hash for its idempotency key.
type envelope struct {
	x     *exchange
	calls sync.WaitGroup

	// mu guards the fields below, and x while calls run.
	mu    sync.Mutex
	out   []byte      // lines that have not been sent
	flush *time.Timer // runs while out has lines
	ended bool        // the response is complete
}

// postBatch returns the handler of POST /v1/batch. byPath and byQuery are the routes of its calls.
func (s *Server) postBatch(byPath, byQuery route) handler {
	byPath.listParams()
	byQuery.listParams()
	return func(_ context.Context, x *exchange) error {
		if err := cmp.Or(x.rejectHeaders(headerIdempotencyKey, "If-Match", "If-None-Match"), x.rejectEncoding()); err != nil {
			return err
		}
		b := &envelope{x: x}
		parts, err := b.read()
		if err != nil {
			return err
		}
		for i := range parts {
			parts[i].route = &byPath
			if parts[i].r.URL.Path == rangePath {
				parts[i].route = &byQuery
			}
		}
		b.run(parts)
		return nil
	}
}

// read reads and parses all calls. After an error none of them is executed.
func (b *envelope) read() ([]part, error) {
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
	shared := x.r.WithContext(arrival.Now(x.r.Context()))
	shared.ProtoMajor = 1 // the connection of HTTP/2 counts the batch, and not its calls
	parts, values := make([]part, 0, n), 0
	for line := range bytes.SplitSeq(body, []byte{'\n'}) {
		parts = append(parts, part{b: b, index: len(parts), r: *shared})
		p := &parts[len(parts)-1]
		if err := p.parse(line); err != nil {
			return nil, kv.Errorf(kv.CodeInvalidArgument, "line %d of the batch: %s", len(parts), kv.AsError(err).Msg)
		}
		values += int(p.r.ContentLength)
	}
	x.call.Carry(values)
	return parts, nil
}

// run executes the calls and sends their results. It returns when all have ended.
func (b *envelope) run(parts []part) {
	x := b.x
	buf := x.s.buffers.get()
	defer x.s.buffers.put(buf)
	reads := make(chan *part, len(parts)) // the GETs that have not begun
	b.out, b.flush = *buf, time.AfterFunc(time.Hour, b.sendEarly)
	defer b.flush.Stop()
	b.calls.Add(len(parts))
	x.call.Write = false // the audit log gets the calls, and not the batch
	x.Header().Set("Content-Type", ndjson)
	x.Header().Set("X-Accel-Buffering", "no")
	for i := range parts {
		if p := &parts[i]; p.r.Method == http.MethodGet {
			reads <- p
		} else {
			go p.serve()
		}
	}
	close(reads)
	slow := time.AfterFunc(readsInTurn, func() {
		for p := range reads {
			go p.serve()
		}
	})
	for p := range reads {
		p.serve()
	}
	slow.Stop()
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
func (b *envelope) add(r *wire.BatchResult) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.out) == 0 {
		b.flush.Reset(batchPatience)
	}
	if b.out = wire.AppendBatchResult(b.out, r); len(b.out) >= pieceBytes/2 {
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

// part is one call of a batch, and its http.ResponseWriter.
type part struct {
	b      *envelope
	index  int
	route  *route
	r      http.Request
	header http.Header
	status int
	body   []byte // the piece that was written last
}

// parse makes p.r, a copy of the batch's request, the request of a line.
func (p *part) parse(line []byte) error {
	c, err := wire.ParseBatchCall(line)
	if err != nil {
		return err
	}
	u, err := url.ParseRequestURI(c.Path)
	if err != nil || !strings.HasPrefix(c.Path, keyPrefix) && !strings.HasPrefix(c.Path, rangePath+"?") {
		return kv.Errorf(kv.CodeInvalidArgument, "the path %s is neither /v1/kv/KEY nor /v1/kv?key=KEY with a percent-encoded key", quote(c.Path))
	}
	for name, v := range c.Header {
		if !slices.Contains(partHeaders, name) {
			return kv.Errorf(kv.CodeInvalidArgument, "a call does not take the header %s; it takes %s", quote(name), strings.Join(partHeaders, ", "))
		}
		if strings.ContainsFunc(v[0], func(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f }) {
			return kv.Errorf(kv.CodeInvalidArgument, "the header %s has a control character", name)
		}
	}
	for _, name := range inheritedHeaders {
		if v := p.r.Header[name]; v != nil {
			c.Header[name] = v
		}
	}
	p.r.Method, p.r.URL, p.r.RequestURI, p.r.Header = c.Method, u, c.Path, c.Header
	p.r.Body, p.r.ContentLength = http.NoBody, int64(len(c.Body))
	if len(c.Body) > 0 {
		p.r.Body = io.NopCloser(bytes.NewReader(c.Body))
	}
	return nil
}

// serve executes the call. If its response is aborted, the call gets no result.
func (p *part) serve() {
	defer func() {
		_ = recover() // Server.serve has logged any panic other than http.ErrAbortHandler
		p.b.calls.Done()
	}()
	p.header = http.Header{}
	p.b.x.s.serve(p, &p.r, p.route)
}

// finish adds the call's last line to the response.
func (p *part) finish() {
	for _, name := range [...]string{"Content-Length", "Connection", "Vary", "Accept-Ranges"} {
		delete(p.header, name)
	}
	_ = p.b.add(&wire.BatchResult{Call: p.index, Status: p.status, Header: p.header, Body: p.body}) // fails if the client is gone
	p.body = nil
}

// Header implements http.ResponseWriter.
func (p *part) Header() http.Header { return p.header }

// WriteHeader implements http.ResponseWriter.
func (p *part) WriteHeader(status int) { p.status = status }

// Write implements http.ResponseWriter. Each piece of a long body becomes a line, so that other results can pass it.
func (p *part) Write(piece []byte) (int, error) {
	if len(p.body) > 0 {
		if err := p.b.add(&wire.BatchResult{Call: p.index, Body: p.body}); err != nil {
			return 0, err
		}
	}
	p.body = append(p.body[:0], piece...)
	return len(piece), nil
}

// SetReadDeadline does nothing. Without it, http.ResponseController would build an error for each call.
func (*part) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline does nothing, like SetReadDeadline.
func (*part) SetWriteDeadline(time.Time) error { return nil }
