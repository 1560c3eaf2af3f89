package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"mime"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	// A batch of a bulk load ends at the first of these limits. Bigger batches are not faster, and they delay the writes
	// of other clients.
	batchBytes = 1 << 20
	batchLines = 5000
	// opBytes is the memory of a parsed line without its key and its value, and minLineBytes the size of the shortest one.
	opBytes      = 256
	minLineBytes = int64(len(`{"delete":"k"}`))
)

// loaded is the progress of a bulk load.
type loaded struct {
	applied uint64 // lines that put or delete a key
	leased  uint64 // those of them that were skipped for their lease
	begun   bool   // the line that begins a load was read
	ended   bool   // the line that ends a load was read
}

// postBulk serves POST /v1/kv without a key: a bulk load.
func (s *Server) postBulk(_ context.Context, x *exchange) error {
	kind, _, err := mime.ParseMediaType(x.r.Header.Get("Content-Type"))
	if err != nil || kind != ndjson {
		return kv.Errorf(kv.CodeInvalidArgument, "name a key (/v1/kv/{key}?op=… or /v1/kv?key=K&op=…), or load in bulk with Content-Type: %s", ndjson)
	}
	if x.onceKey != "" {
		return kv.Errorf(kv.CodeInvalidArgument, "a bulk load takes no Idempotency-Key: it retries its batches itself, and its error says how many lines were applied")
	}
	if err := cmp.Or(x.rejectHeaders("If-Match", "If-None-Match", "Content-Range"), x.rejectEncoding()); err != nil {
		return err
	}
	// Two batches are in memory at once: one is read while the other is applied. Each counts twice, because parsing
	// copies it. Short lines take more as operations than as text.
	weight := int64(4 * batchBytes)
	if n := x.r.ContentLength; n >= 0 {
		weight = min(weight, 4*min(n, batchBytes)+min(n/minLineBytes, batchLines)*opBytes)
	}
	if err := x.call.Grow(gate.RequestBytes + weight); err != nil {
		return err
	}
	var at loaded
	_ = x.session.Load(func(apply gate.Apply) error { // err is the same error, with the progress of the load
		at, err = x.load(apply)
		return err
	})
	return x.writeResult(wire.Loaded{Applied: at.applied, Revision: x.call.Revision, SkippedLeased: at.leased}, err)
}

// load reads the body in batches. It applies one batch while it reads the next.
func (x *exchange) load(apply gate.Apply) (at loaded, err error) {
	stop := make(chan struct{})
	in := &batchReader{x: x, limit: x.s.cfg.Store.Settings().MaxRequestBytes, stop: stop, out: make(chan batch)}
	endReading := x.body.readAside(stop, in.run)
	defer endReading()
	given := false
	for b := range in.out {
		given = true
		if at, err = x.loadBatch(b, at, apply); err != nil {
			break
		}
	}
	if !given && in.err == nil {
		at, err = x.loadBatch(batch{}, at, apply)
	}
	if err == nil && in.err != nil {
		err = &loadError{err: in.err, line: in.errLine, applied: at.applied}
	}
	return at, err
}

// loadBatch applies all lines of b before the first bad one in one transaction. It returns the progress of the load.
func (x *exchange) loadBatch(b batch, at loaded, apply gate.Apply) (loaded, error) {
	fail := func(err error, line uint64) (loaded, error) {
		return at, &loadError{err: err, line: line, applied: at.applied}
	}
	if at.ended {
		for i, line := range bytes.Split(b.data, []byte{'\n'}) {
			if len(bytes.TrimSpace(line)) > 0 {
				n := b.lines + uint64(i) + 1
				return fail(errLine(n, errAfterEnd()), n)
			}
		}
		return at, nil
	}
	ctx := x.r.Context()
	if ctx.Err() != nil { // over HTTP/1 a failed read ends it, but the complete lines before that must be applied
		ctx = context.WithoutCancel(ctx)
	}
	wait, cancel := context.WithTimeout(ctx, x.call.Timeout)
	defer cancel()
	now, err := x.s.cfg.Store.Now(wait)
	if err != nil {
		return fail(err, 0)
	}
	p := lineParser{
		json: wire.LineParser{Limits: x.s.cfg.Store.Settings()}, now: now, lines: b.lines, applied: at.applied, begun: at.begun,
	}
	badLine := p.parse(b.data)
	if len(p.ops) > 0 || badLine == nil {
		// A batch that changes no key is proposed too, because the response names the revision at which it was decided.
		if err := apply(ctx, p.ops); err != nil {
			return fail(err, 0)
		}
	}
	at = loaded{p.applied, at.leased + p.skippedLeased, p.begun, p.ended}
	if badLine != nil {
		return fail(errLine(p.lines, badLine), p.lines)
	}
	return at, nil
}

// batch holds whole lines of a bulk load.
type batch struct {
	data  []byte
	lines uint64 // lines of the load before this batch
}

// batchReader splits the body into batches. It passes a batch on when it is full, or as soon as load waits for one. So
// the lines of a fast client are applied together, and those of a client that sends a line now and then are applied
// without delay. A short body with a Content-Length becomes one batch.
type batchReader struct {
	x     *exchange
	limit uint64 // of a line, in bytes
	stop  <-chan struct{}
	out   chan batch
	// err is the reason why the body was not read to its end, and errLine the number of the bad line, or 0 if no line is
	// bad. Both are set before out is closed.
	err     error
	errLine uint64

	buf     []byte
	end     int    // of the last whole line in buf
	scanned int    // up to where buf was searched for line ends
	lines   uint64 // whole lines in buf
	before  uint64 // lines that were passed on
}

func (r *batchReader) run() {
	defer close(r.out)
	r.buf = make([]byte, 0, firstReadBytes)
	body := &lastError{r: &r.x.body}
	text := input.Text(body)
	for {
		if len(r.buf) == cap(r.buf) && !r.makeSpace() {
			return
		}
		n, err := text.Read(r.buf[len(r.buf):cap(r.buf)])
		r.buf = r.buf[:len(r.buf)+n]
		if !r.scan() {
			return
		}
		switch {
		case errors.Is(err, io.EOF):
			if len(r.buf) > r.end {
				r.lines++
				r.end = len(r.buf)
			}
			r.handOver(true)
			return
		case errors.Is(err, errBodyStopped):
			return
		case err != nil:
			if !r.handOver(true) {
				return
			}
			r.err = errEncoding(err)
			if errors.Is(err, body.err) {
				r.err = r.x.bodyError(err, "line", r.limit)
			}
			return
		}
		if (r.x.r.ContentLength < 0 || r.end >= firstReadBytes) && !r.handOver(false) {
			return
		}
	}
}

// lastError keeps the last error of r, which tells a failure of the connection from invalid text.
type lastError struct {
	r   io.Reader
	err error
}

func (l *lastError) Read(p []byte) (n int, err error) {
	n, l.err = l.r.Read(p)
	return n, l.err
}

// makeSpace makes space in buf: it passes the whole lines on, or grows buf for a long line. It reports whether reading goes on.
func (r *batchReader) makeSpace() bool {
	if r.end > 0 && cap(r.buf) >= batchBytes {
		return r.handOver(true)
	}
	size := 2 * cap(r.buf)
	if size > batchBytes {
		if err := r.x.body.grow(2 * int64(size-cap(r.buf))); err != nil {
			r.err = err
			return false
		}
	}
	r.buf = append(make([]byte, 0, size), r.buf...)
	return true
}

// scan counts the new lines in buf and passes full batches on. It reports whether reading goes on.
func (r *batchReader) scan() bool {
	for {
		i := bytes.IndexByte(r.buf[r.scanned:], '\n')
		next := len(r.buf)
		if i >= 0 {
			next = r.scanned + i
		}
		if uint64(next-r.end) > r.limit {
			line := r.before + r.lines + 1
			if r.handOver(true) {
				r.err, r.errLine = errLine(line, kv.TooLarge("line", r.limit)), line
			}
			return false
		}
		r.scanned = next
		if i < 0 {
			return true
		}
		r.scanned++
		r.end = r.scanned
		if r.lines++; (r.lines == batchLines || r.end >= batchBytes) && !r.handOver(true) {
			return false
		}
	}
}

// handOver passes the whole lines in buf on. If load isn't ready for them, it blocks if wait is set and keeps them
// otherwise. It reports whether reading goes on.
func (r *batchReader) handOver(wait bool) bool {
	if r.end == 0 {
		return true
	}
	b := batch{data: r.buf[:r.end:r.end], lines: r.before}
	if wait {
		select {
		case r.out <- b:
		case <-r.stop:
			return false
		}
	} else {
		select {
		case r.out <- b:
		default:
			return true
		}
	}
	rest := r.buf[r.end:]
	r.buf = append(make([]byte, 0, max(cap(r.buf), len(rest)+firstReadBytes)), rest...)
	r.scanned -= r.end
	r.before += r.lines
	r.end, r.lines = 0, 0
	return true
}
