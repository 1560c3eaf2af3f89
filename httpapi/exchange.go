package httpapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/jsonfile"
)

// Names of Sett's own headers.
const (
	headerRevision       = "Sett-Revision"
	headerNode           = "Sett-Node"
	headerCluster        = "Sett-Cluster"
	headerFingerprint    = "Sett-Fingerprint"
	headerServedBy       = "Sett-Served-By"
	headerLeader         = "Sett-Leader"
	headerLevel          = "Sett-Feature-Level"
	headerRequestID      = "Sett-Request-Id"
	headerCreateRevision = "Sett-Create-Revision"
	headerVersion        = "Sett-Version"
	headerExpiresAt      = "Sett-Expires-At"
	headerLease          = "Sett-Lease"
)

// headerETag is ETag in the canonical form of net/http.
const headerETag = "Etag"

// protection has the headers of all responses that don't set them otherwise. A value can be a page for a browser: the headers
// keep its scripts from running, and other sites from showing it or reading it.
var protection = http.Header{
	"Cache-Control":                {"no-store"},
	"Content-Security-Policy":      {"default-src 'none'; frame-ancestors 'none'; sandbox"},
	"Cross-Origin-Resource-Policy": {"same-origin"},
	"X-Content-Type-Options":       {"nosniff"},
}

// commonHeaders returns the headers that are the same in all responses of a server. Responses share their values, which
// must not be modified.
func commonHeaders(cfg *Config) http.Header {
	h := protection.Clone()
	h.Set(headerNode, cfg.ID)
	if cfg.Version != "" {
		h.Set("Server", "sett/"+cfg.Version)
	}
	return h
}

const maxRequestIDBytes = 128

// exchange is one request and its response. Handlers use it as their http.ResponseWriter. WriteHeader adds the headers that
// all responses share. Only the goroutine that serves the request may use it, except for the Write of a heldBackup.
type exchange struct {
	http.ResponseWriter
	s   *Server
	r   *http.Request
	ctl *http.ResponseController
	// http2 is the connection of a request over HTTP/2. It is nil for other requests, and for the calls of a batch.
	http2 *listener.Conn
	// part is the ResponseWriter if the request is a call of a batch, and nil otherwise.
	part *part

	call     *gate.Call
	ctx      *wait.DeadlineContext // nil until the request is admitted
	session  gate.Session          // valid once the request is admitted, unless its route is open
	failure  *kv.Error             // for the audit log
	allowed  []string              // names of the query parameters that the route knows
	params   params
	onceKey  string // the request's idempotency key, or empty
	body     bodyState
	admitted bool // the request has a slot among those in flight, or is a watch
	rejected bool // the response was sent before the body was read
	// deletesRange is set if the request deletes a range in one transaction, and could do so in pages.
	deletesRange bool
	loaded       *jsonfile.Progress // nil unless a bulk load has begun

	// asEvent is set if the client gets 200 and an error event. Logs and metrics have the status of the error.
	asEvent bool

	// follows is set while the response reports changes. Its client may stop reading for as long as nobody needs the
	// memory.
	follows bool
	client  *gate.Transfer // nil unless the response is long, or uses HTTP/2
	holds   atomic.Bool    // the piece that is written takes counted memory; any goroutine may read it
	backup  *heldBackup    // if not nil, a Write must ask it for the memory, and not the call's Hold

	armed  bool // the write deadline was moved and nothing was written since
	cut    bool // the response must end incomplete
	status int
	sent   int64

	values      []string // see setHeader
	callMemory  gate.Call
	paramMemory [4]param // enough for most requests
}

// setHeader is Header().Set for a name in canonical form. The values of a response share one allocation.
func (x *exchange) setHeader(name, value string) {
	if p := x.part; p != nil && p.header == nil {
		p.result.Headers.Set(name, value)
		return
	}
	if len(x.values) == 0 {
		x.values = make([]string, 12) // enough for a get
	}
	x.values[0] = value
	x.Header()[name], x.values = x.values[:1:1], x.values[1:]
}

// serve serves a request for a route.
func (s *Server) serve(w http.ResponseWriter, r *http.Request, rt *route) {
	defer s.gate.Conns.HoldHeaders(r)()
	x := &exchange{ResponseWriter: w, s: s, r: r, ctl: http.NewResponseController(w), http2: listener.HTTP2Conn(r)}
	x.body.src = r.Body
	x.body.eof.Store(r.Body == nil || r.Body == http.NoBody || r.ContentLength == 0)
	client, proxy := gate.ClientAddress(s.gate, r.RemoteAddr, r.Header.Values)
	x.serve(rt, gate.Request{
		Remote: client, Proxy: proxy, Token: gate.Bearer(r.Header.Values("Authorization")),
		Relayed: gate.Relayed(r.Header.Values),
		Host:    r.Host, Impatient: x.http2.Crowded(), Conn: x.http2,
	})
}

// serve begins and ends the call, and handles errors, panics, metrics and the access log. q says who calls.
func (x *exchange) serve(rt *route, q gate.Request) {
	r := x.r
	x.allowed, x.body.x = rt.allowed[r.Method], x
	q.Operation = gate.Operation{
		Route: rt.name, Method: r.Method, Write: !isRead(r) && r.Method != http.MethodOptions,
		Open: rt.open, Probe: rt.probe || x.isPreflight(),
		Permission: rt.permission, Reserved: rt.reserved, Audited: rt.audited,
	}
	q.ID, q.Path, q.Target, q.Parent = x.requestID(), r.URL.EscapedPath(), x.auditTarget, x.s.gate.TraceContext(r.Header.Values)
	q.Metered, q.Success = true, http.StatusOK
	x.call = x.s.gate.BeginIn(r.Context(), &x.callMemory, q)
	x.step(func() error { return x.run(rt) })
}

// step runs f and ends the call, unless f has left the rest of it to a batch.
func (x *exchange) step(f func() error) {
	defer x.finish()
	defer x.onPanic()
	if err := f(); err != nil {
		x.writeFailure(err)
	}
	if x.cut {
		panic(http.ErrAbortHandler)
	}
}

func (x *exchange) finish() {
	if x.part != nil && x.part.postponed() {
		return
	}
	if x.ctx != nil {
		x.ctx.Cancel()
	}
	if x.body.aside != nil {
		x.awaitReader()
	}
	if x.part != nil && x.status != 0 && !x.cut {
		x.part.finish()
	}
	x.call.End()
	if x.rejected {
		x.linger()
	}
	x.http2.Finish(x.admitted)
	status, took := cmp.Or(x.status, http.StatusOK), time.Since(x.call.Start)
	x.s.metrics.observe(x.call.Route, x.r.Method, status, took)
	if x.s.log.Enabled(context.Background(), slog.LevelDebug) {
		x.s.log.Debug("request", "request_id", x.call.ID, "method", x.r.Method, "path", x.r.URL.EscapedPath(), "route", x.call.Route,
			"status", status, "bytes", x.sent, "took", took, "remote", x.call.Remote)
	}
}

// onPanic responds to a panic with 500. The response names the request id under which the stack was logged. If the response has
// begun already, onPanic aborts the connection.
func (x *exchange) onPanic() {
	p := recover()
	if p == nil {
		return
	}
	if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(p)
	}
	x.s.metrics.panics.Inc()
	x.s.log.Error("handler panicked", "request_id", x.call.ID, "route", x.call.Route, "panic", p, "stack", string(debug.Stack()))
	if x.cut = x.status != 0; x.cut {
		panic(http.ErrAbortHandler)
	}
	x.writeProblem(kv.Errorf(kv.CodeInternal, "internal error; the node's log has it under this request id"))
}

// requestID returns the client's request id if it can be logged and sent back safely, and a new one otherwise.
func (x *exchange) requestID() string {
	if v := x.r.Header.Values(headerRequestID); len(v) == 1 && v[0] != "" && len(v[0]) <= maxRequestIDBytes &&
		!strings.ContainsFunc(v[0], func(c rune) bool { return c <= ' ' || c > '~' }) {
		return v[0]
	}
	if p := x.part; p != nil {
		return p.b.x.call.ID + "." + strconv.Itoa(p.result.Call)
	}
	return rand.Text()
}

// WriteHeader implements http.ResponseWriter.
func (x *exchange) WriteHeader(status int) {
	if x.status != 0 {
		return
	}
	x.status = status
	x.call.Report(status, x.failure)
	if x.part != nil { // the batch has the headers about the node
		if x.mayDescribe(status) {
			x.describeCall()
		}
		x.part.WriteHeader(status)
		return
	}
	h := x.Header()
	x.setHeader(headerRequestID, x.call.ID)
	for name, value := range x.s.commonHeaders {
		if _, ok := h[name]; !ok {
			h[name] = value
		}
	}
	gate.MarkStandby(x.s.gate, h, x.r)
	x.s.site.AddCORSHeaders(h, x.r)
	if x.mayDescribe(status) {
		x.describe()
	} else if x.call.Route != routeConsoleFile && x.http2.ShouldClose() {
		h.Set("Connection", "close") // the server sends GOAWAY, and the client goes on with a new connection
	}
	if x.asEvent {
		status = http.StatusOK
	}
	x.extendWrite()
	x.ResponseWriter.WriteHeader(status)
}

// describe adds the headers about the cluster and about the work that the request took.
func (x *exchange) describe() {
	x.describeCall()
	x.setHeader(headerServedBy, cmp.Or(x.call.Trace.By, x.s.cfg.ID))
	if id := x.s.clusterID(); id != "" {
		x.setHeader(headerCluster, id)
	}
	if leader, _ := x.s.gate.Store().Leader(); leader.ID != "" {
		x.setHeader(headerLeader, leader.ID)
	}
	if isRead(x.r) {
		return
	}
	if level := x.s.gate.Store().FeatureLevel(); level >= feature.Floor { // else the node is catching up
		x.setHeader(headerLevel, strconv.FormatUint(level, 10))
	}
}

// describeCall adds the headers that differ between the calls of a batch.
func (x *exchange) describeCall() {
	rev := x.call.Revision
	if rev == 0 {
		rev = x.s.gate.Store().Revision()
	}
	if x.call.Replayed {
		x.setHeader(headerReplayed, "true")
	}
	x.setHeader(headerRevision, strconv.FormatUint(uint64(rev), 10))
	if x.params.flag("timing") {
		x.setHeader("Server-Timing", serverTiming(x.call.Trace))
	}
}

// Write implements http.ResponseWriter. The client has progressTimeout to receive each ProgressBytes. A client
// that stops reading loses its response, so that it can't hold a value in memory for ever. A watcher has no such limit.
func (x *exchange) Write(p []byte) (int, error) {
	x.WriteHeader(http.StatusOK) // has no effect if the response has begun
	done := 0
	for {
		piece := p[done:min(len(p), done+ProgressBytes)]
		if x.cut = x.cut || x.call.Sending(len(piece)) != nil; x.cut {
			return done, http.ErrAbortHandler
		}
		x.awaitClient(len(piece))
		n, err := x.ResponseWriter.Write(piece)
		done += n
		x.sent += int64(n)
		x.rest()
		if err != nil || done == len(p) {
			return done, err
		}
	}
}

// awaitClient prepares a write of n bytes that may block. The caller must call rest after it.
func (x *exchange) awaitClient(n int) {
	switch {
	case x.part != nil: // the batch has the deadlines
		return
	case x.follows && x.armed:
		_ = x.ctl.SetWriteDeadline(time.Time{}) // an error has no effect, as in extendWrite
	case !x.follows && !x.armed:
		x.extendWrite()
	}
	x.armed = false
	if x.client == nil && (x.follows || x.r.ProtoMajor > 1 || x.sent+int64(n) >= ProgressBytes) {
		link := x.http2.Responses()
		cfg := gate.TransferConfig{Evict: x.evict, Link: link, Watch: x.follows}
		if x.follows {
			cfg.Holds = x.holds.Load
		}
		x.client = x.s.gate.NewTransfer(cfg)
	}
	if x.client != nil && x.backup != nil {
		x.client.WaitToSend(n, x.backup.bytes.Load())
	} else if x.client != nil {
		x.holds.Store(x.call.Hold.Counted())
		x.client.WaitToSend(n, x.call.Hold.Bytes())
	}
}

// evict makes the current write fail. Over HTTP/2 it ends only the stream, unless the client reads nothing of the
// connection.
func (x *exchange) evict() {
	x.http2.CloseIfStalled(time.Second)
	_ = x.ctl.SetWriteDeadline(time.Unix(1, 0)) // an error has no effect, as in extendWrite
}

// rest ends a write. It removes the write deadline if the response may pause. Over HTTP/2, an expired deadline ends a
// stream even if nothing is being written.
func (x *exchange) rest() {
	if x.client != nil {
		x.client.Done()
	}
	if x.call.Streaming() && !x.follows {
		_ = x.ctl.SetWriteDeadline(time.Time{}) // an error has no effect, as in extendWrite
	}
}

// flush sends the buffered bytes to the client, within the time that Write allows.
func (x *exchange) flush() error {
	x.awaitClient(0)
	err := x.ctl.Flush()
	x.rest()
	return err
}

// extendWrite moves the write deadline. It ignores errors: the recorder of a test has no deadline, and a real connection
// returns an error only if it is closed.
func (x *exchange) extendWrite() {
	_ = x.ctl.SetWriteDeadline(time.Now().Add(x.progressTimeout()))
	x.armed = true
}

// progressTimeout returns the time for ProgressBytes. Admitted requests share the lowest rate of their connection.
func (x *exchange) progressTimeout() time.Duration {
	if !x.admitted {
		return x.s.cfg.ProgressTimeout
	}
	return x.s.cfg.ProgressTimeout * time.Duration(x.http2.Streams())
}

// writeBytes responds with a complete body.
func (x *exchange) writeBytes(status int, contentType string, body []byte) error {
	if contentType != "" {
		x.setHeader("Content-Type", contentType)
	}
	x.setHeader("Content-Length", strconv.Itoa(len(body)))
	x.WriteHeader(status)
	if x.r.Method != http.MethodHead {
		_, _ = x.Write(body) // an error means that the client is gone
	}
	return nil
}

// writeDone responds with 204, or returns err if it is not nil.
func (x *exchange) writeDone(err error) error {
	if err == nil {
		x.WriteHeader(http.StatusNoContent)
	}
	return err
}

// mayDescribe reports whether a response with a status may show the cluster's revision and leader. Nobody without a valid token
// learns them.
func (x *exchange) mayDescribe(status int) bool {
	return x.call.Authenticated() && status != http.StatusUnauthorized
}

// serverTiming formats the stages as the value of a Server-Timing header, in milliseconds.
func serverTiming(t request.Trace) string {
	ms := func(d time.Duration) float64 { return d.Seconds() * 1000 }
	return fmt.Sprintf("forward;dur=%.3f, queue;dur=%.3f, replicate;dur=%.3f, apply;dur=%.3f, read;dur=%.3f",
		ms(t.Forward), ms(t.Queue), ms(t.Replicate), ms(t.Apply), ms(t.Read))
}
