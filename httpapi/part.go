package httpapi

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

var (
	// partHeaders are the headers that a call of a batch may have.
	partHeaders = [...]string{"Content-Type", "If-Match", "If-None-Match", headerIdempotencyKey, headerRequestID, "Traceparent", "Tracestate"}
	// omittedHeaders describe a response of its own, and mean nothing in the result of a call.
	omittedHeaders = []string{"Content-Length", "Connection", "Vary", "Accept-Ranges"}
)

// line is a parsed call of a batch.
type line struct {
	wire.BatchLine
	url   *url.URL
	route *route
}

func (l *line) parse(text []byte, routes *callRoutes) (err error) {
	if err := l.ParseCall(text); err != nil {
		return err
	}
	l.url, err = url.ParseRequestURI(l.Path)
	if err == nil {
		l.route = routes.find(l)
	}
	if l.route == nil {
		return kv.Errorf(kv.CodeInvalidArgument, "the path %s is neither /v1/kv/KEY nor /v1/kv?key=KEY with a "+
			"percent-encoded key, nor /v1/queues/NAME/ with add, take, finish, release or extend", quote(l.Path))
	}
	for _, h := range l.Headers {
		if !slices.Contains(partHeaders[:], h.Name) {
			return kv.Errorf(kv.CodeInvalidArgument, "a call does not take the header %s; it takes %s", quote(h.Name), strings.Join(partHeaders[:], ", "))
		}
		if strings.ContainsFunc(h.Value, func(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f }) {
			return kv.Errorf(kv.CodeInvalidArgument, "the header %s has a control character", h.Name)
		}
	}
	return nil
}

// part has the memory in which a call of a batch is served, and is its http.ResponseWriter. One call after the other uses it.
//
// Invariant (no leftovers): a call sees nothing of the call that used the part before, which may be another client's.
type part struct {
	b    *envelope
	line *line
	x    exchange
	r    http.Request
	ctl  http.ResponseController
	// result is the response. Its Body is the piece that was written last.
	result wire.BatchLine
	// header replaces result.Headers once a handler has asked for a map.
	header http.Header
	// inTurn is set if other calls wait for the goroutine that begins this one. A write is then postponed once it has
	// passed the gate. staged is its first attempt, if the leader has admitted one.
	inTurn bool
	write  keyWrite
	staged replica.Staged
}

// begin executes a call. If inTurn is set, it stops before a write would wait for the leader, and returns the part to resume.
// Otherwise it returns nil.
func (b *envelope) begin(l *line, inTurn bool) (unfinished *part) {
	s, batch := b.x.s, b.x.call
	p, ok := s.parts.Get().(*part)
	if !ok {
		p = &part{r: http.Request{Header: http.Header{}}}
	}
	defer p.release()
	header := p.r.Header
	for _, h := range l.Headers {
		header[h.Name] = []string{h.Value}
	}
	p.b, p.line, p.inTurn, p.result.Call = b, l, inTurn, l.Call
	p.r, p.ctl = *b.shared, *http.NewResponseController(p)
	p.r.Method, p.r.URL, p.r.Header, p.r.ContentLength = l.Method, l.url, header, int64(len(l.Body))
	p.x.ResponseWriter, p.x.ctl, p.x.s, p.x.r, p.x.part = p, &p.ctl, s, &p.r, p
	p.x.body.eof.Store(len(l.Body) == 0)
	p.x.serve(l.route, gate.Request{
		Remote: batch.Remote, Proxy: batch.Proxy, Relayed: batch.Relayed, Token: batch.Token, Within: batch,
	})
	if !p.postponed() {
		return nil
	}
	return p
}

// postpone leaves the result of w to resume.
func (p *part) postpone(w keyWrite) {
	if p.x.call.Timeout >= writesInTurn { // a shorter one could expire while the batch waits for another write
		p.staged = w.Stage()
	}
	p.write = w
}

func (p *part) postponed() bool { return p.write.op != nil }

// resume ends a call that begin has returned.
func (p *part) resume() {
	defer p.release()
	w := p.write
	p.write = keyWrite{}
	p.x.step(func() error { return p.x.finishKey(p.x.ctx, &w) })
}

// release frees p if its call has ended. It must be deferred. A call whose response was aborted gets no result.
func (p *part) release() {
	_ = recover() // exchange.step has logged any panic other than http.ErrAbortHandler
	if p.postponed() {
		return
	}
	b := p.b
	clear(p.r.Header)
	*p = part{r: http.Request{Header: p.r.Header}, result: wire.BatchLine{Headers: p.result.Headers[:0], Body: p.result.Body[:0]}}
	b.x.s.parts.Put(p)
	b.calls.Done()
}

// finish adds the call's last line to the response.
func (p *part) finish() {
	r := &p.result
	r.Headers = slices.DeleteFunc(r.Headers.Append(p.header), func(h wire.BatchHeader) bool { return slices.Contains(omittedHeaders, h.Name) })
	_ = p.b.add(r) // fails if the client is gone
}

// Header implements http.ResponseWriter.
func (p *part) Header() http.Header {
	if p.header == nil {
		p.header, p.result.Headers = p.result.Headers.Header(), p.result.Headers[:0]
	}
	return p.header
}

// WriteHeader implements http.ResponseWriter.
func (p *part) WriteHeader(status int) { p.result.Status = status }

// Write implements http.ResponseWriter. Each piece of a long body becomes a line, so that other results can pass it.
func (p *part) Write(piece []byte) (int, error) {
	r := &p.result
	if len(r.Body) > 0 {
		if err := p.b.add(&wire.BatchLine{Call: r.Call, Body: r.Body}); err != nil {
			return 0, err
		}
	}
	r.Body = append(r.Body[:0], piece...)
	return len(piece), nil
}
