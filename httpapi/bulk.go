package httpapi

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"mime"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/jsonfile"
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

// postBulk serves POST /v1/kv without a key: a bulk load.
func (s *Server) postBulk(_ context.Context, x *exchange) error {
	kind, _, err := mime.ParseMediaType(x.r.Header.Get("Content-Type"))
	if err != nil || kind != ndjson {
		return kv.Errorf(kv.CodeInvalidArgument, "name a key (/v1/kv/{key}?op=… or /v1/kv?key=K&op=…), "+
			"or load in bulk with Content-Type: %s; %s", ndjson, adviceStore)
	}
	if x.onceKey != "" {
		return kv.Errorf(kv.CodeInvalidArgument, "a bulk load takes no Idempotency-Key: it retries its batches itself, and its error says how many lines were applied")
	}
	if err := x.rejectEncoding(); err != nil {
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
	x.loaded = &jsonfile.Progress{}
	err = x.session.Load(x.load)
	result := wire.Loaded{
		Applied: x.loaded.Applied, Revision: x.call.Revision, SkippedEqual: x.loaded.SkippedEqual,
		SkippedLeased: x.loaded.SkippedLeased, SkippedExpired: x.loaded.SkippedExpired,
	}
	return x.writeResult(result, err)
}

// load reads the body in batches. It applies one batch while it reads the next.
func (x *exchange) load(apply gate.Apply) error {
	in := &batchReader{x: x, limit: x.s.gate.Store().Settings().MaxRequestBytes, out: make(chan []byte)}
	endReading := x.body.readAside(in.run)
	defer endReading()
	for lines := range in.out {
		if err := x.loadBatch(lines, apply); err != nil {
			return err
		}
	}
	switch {
	case in.err != nil:
		return in.err
	case x.loaded.Lines == 0:
		return x.loadBatch(nil, apply)
	case x.loaded.Start.Revision != 0 && !x.loaded.Ended && !x.accepts("Sett-Partial"): // only an export has a revision
		return kv.Errorf(kv.CodeInvalidArgument, `the export has no line with "end", so it is not whole; make it again, `+
			"or accept a part with the header Sett-Partial: true (ImportOptions.Partial in Go)")
	}
	return nil
}

// loadBatch applies all lines before the first bad one in one transaction, and then advances x.loaded.
func (x *exchange) loadBatch(lines []byte, apply gate.Apply) error {
	p := jsonfile.LineParser{JSON: wire.LineParser{Limits: x.s.gate.Store().Settings()}, Progress: *x.loaded}
	if p.Ended { // only empty lines may follow
		err := p.Parse(lines)
		*x.loaded = p.Progress
		return err
	}
	ctx := x.r.Context()
	if ctx.Err() != nil { // over HTTP/1 a failed read ends it, but the complete lines before that must be applied
		ctx = context.WithoutCancel(ctx)
	}
	wait, cancel := context.WithTimeout(ctx, x.call.Timeout)
	defer cancel()
	now, err := x.s.gate.Store().Now(wait)
	if err != nil {
		return err
	}
	p.Now = now
	badLine := p.Parse(lines)
	if p.RequiresTokens && !x.loaded.RequiresTokens && !x.accepts("Sett-Keys-Only") {
		if required, _, err := x.s.gate.Store().AuthStatus(wait); err != nil || !required {
			return cmp.Or(err, errOpensData("ImportOptions"))
		}
	}
	if n := len(p.Ops); n > 0 && x.accepts("Sett-Skip-Equal") {
		p.Ops = x.session.WithoutEqual(wait, p.Ops)
		p.SkippedEqual += uint64(n - len(p.Ops))
	}
	if !x.accepts("Sett-Force") {
		if job, err := x.session.FinishedJob(wait, p.Ops); job != "" {
			return cmp.Or[error](err, kv.NotApplied(kv.CodeConflict, "jobs such as %s would come back and run again, even if "+
				"they were finished; if you want that, send the header Sett-Force: true (ImportOptions.Force in Go, --force "+
				"for the command)", wire.Quote(job)))
		}
	}
	if len(p.Ops) > 0 || badLine == nil {
		// A batch that changes no key is proposed too, because the response names the revision at which it was decided.
		if err := apply(ctx, p.Ops); err != nil {
			return err
		}
	}
	*x.loaded = p.Progress
	return badLine
}

// batchReader splits the body into batches. It passes a batch on when it is full, or as soon as load waits for one. So
// the lines of a fast client are applied together, and those of a client that sends a line now and then are applied
// without delay. A short body with a Content-Length becomes one batch.
type batchReader struct {
	x     *exchange
	limit uint64      // of a line, in bytes
	out   chan []byte // gets whole lines
	// err is the reason why the body was not read to its end. It is set before out is closed.
	err error

	buf     []byte
	end     int    // of the last whole line in buf
	scanned int    // up to where buf was searched for line ends
	lines   uint64 // whole lines in buf
	before  uint64 // lines that were passed on
}

func (r *batchReader) run() {
	defer close(r.out)
	r.err = r.read()
	r.handOver(true)
}

// read reads the body up to its end or the first error. Whole lines may be left in buf.
func (r *batchReader) read() error {
	r.buf = make([]byte, 0, firstReadBytes)
	body := bufio.NewReader(&r.x.body)
	if _, err := body.Peek(1); err != nil && !errors.Is(err, io.EOF) {
		return r.x.bodyError(err, "line", r.limit)
	}
	head, _ := body.Peek(body.Buffered()) // more may only come after a response
	if k := format.OfBytes(head); k.Binary() {
		return kv.Errorf(kv.CodeInvalidArgument, "the body can't be read: it is %s", k.Advice())
	}
	text := input.Text(body)
	for {
		if err := r.makeSpace(); err != nil {
			return err
		}
		n, err := text.Read(r.buf[len(r.buf):cap(r.buf)])
		r.buf = r.buf[:len(r.buf)+n]
		if err := r.scan(); err != nil {
			return err
		}
		switch {
		case errors.Is(err, io.EOF):
			r.end = len(r.buf) // the last line needs no line feed
			return nil
		case err != nil:
			return r.x.bodyError(err, "line", r.limit)
		case r.x.r.ContentLength < 0 || r.end >= firstReadBytes:
			r.handOver(false)
		}
	}
}

// makeSpace makes space in buf if it is full: it passes the whole lines on, or grows buf for a long line.
func (r *batchReader) makeSpace() error {
	size := 2 * cap(r.buf)
	switch {
	case len(r.buf) < cap(r.buf):
		return nil
	case r.end > 0 && cap(r.buf) >= batchBytes:
		r.handOver(true)
		return nil
	case size > batchBytes:
		if err := r.x.body.grow(2 * int64(size-cap(r.buf))); err != nil {
			return err
		}
	}
	r.buf = append(make([]byte, 0, size), r.buf...)
	return nil
}

// scan counts the new lines in buf and passes full batches on. It returns an error at a line that is too long.
func (r *batchReader) scan() error {
	for line := range bytes.Lines(r.buf[r.scanned:]) {
		text, whole := bytes.CutSuffix(line, []byte{'\n'})
		if uint64(r.scanned+len(text)-r.end) > r.limit {
			return jsonfile.AtLine(r.before+r.lines+1, kv.TooLarge("line", r.limit))
		}
		r.scanned += len(line)
		if whole {
			r.end, r.lines = r.scanned, r.lines+1
		}
		if r.lines == batchLines || r.end >= batchBytes {
			r.handOver(true)
		}
	}
	return nil
}

// handOver passes the whole lines in buf on. If load isn't ready for them, it blocks if wait is set and keeps them
// otherwise. Once reading is stopped it drops them, and the next read of the body fails.
func (r *batchReader) handOver(wait bool) {
	if r.end == 0 {
		return
	}
	lines := r.buf[:r.end:r.end]
	if wait {
		select {
		case r.out <- lines:
		case <-r.x.body.stop:
		}
	} else {
		select {
		case r.out <- lines:
		default:
			return
		}
	}
	rest := r.buf[r.end:]
	r.buf = append(make([]byte, 0, max(cap(r.buf), len(rest)+firstReadBytes)), rest...)
	r.scanned -= r.end
	r.before += r.lines
	r.end, r.lines = 0, 0
}
