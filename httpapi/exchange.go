package httpapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// Names of Sett's own headers.
const (
	headerRevision       = "Sett-Revision"
	headerNode           = "Sett-Node"
	headerCluster        = "Sett-Cluster"
	headerServedBy       = "Sett-Served-By"
	headerLeader         = "Sett-Leader"
	headerRequestID      = "Sett-Request-Id"
	headerCreateRevision = "Sett-Create-Revision"
	headerVersion        = "Sett-Version"
	headerExpiresAt      = "Sett-Expires-At"
)

// protection has the headers of all answers that don't set them otherwise. A value can be a page for a browser: the headers
// keep its scripts from running, and other sites from showing it or reading it.
var protection = http.Header{
	"Cache-Control":                {"no-store"},
	"Content-Security-Policy":      {"default-src 'none'; frame-ancestors 'none'; sandbox"},
	"Cross-Origin-Resource-Policy": {"same-origin"},
	"X-Content-Type-Options":       {"nosniff"},
}

const maxRequestIDBytes = 128

// exchange is one request and its answer. Handlers use it as their http.ResponseWriter. WriteHeader adds the headers that
// all answers share. Only the goroutine that serves the request may use it.
type exchange struct {
	http.ResponseWriter
	s     *Server
	r     *http.Request
	ctl   *http.ResponseController
	start time.Time

	route    string   // name in the route table, "none" if there is none
	allowed  []string // names of the query parameters that the route knows
	id       string
	write    bool // the method can change data: errors carry an outcome
	session  Session
	callers  []string   // whose limits the request counts for
	outcome  kv.Outcome // of a failed write
	notes    auditNotes
	params   params
	work     kv.Work
	deadline time.Time
	timeout  time.Duration // from start to deadline
	// onceKey is the request's idempotency key, or empty.
	onceKey  string
	grant    budget.Grant // the memory of the request
	hold     budget.Hold  // the memory of the response, once the caller is known
	body     bodyState
	admitted bool // the request has a place among those in flight, or is a watch
	refused  bool // the answer was given before the body was read

	// revision is sent as Sett-Revision if revisionKnown is set. Otherwise this node's newest applied revision is sent.
	revision      kv.Revision
	revisionKnown bool
	// paused is set for an answer that may write nothing for longer than Config.ProgressTimeout.
	paused bool
	armed  bool // the write deadline was moved and nothing was written since

	late   int  // pieces since the token has ended
	cut    bool // the answer must end incomplete
	status int
	sent   int64
}

// Unwrap lets http.ResponseController find the connection.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// serve wraps the router. It creates the exchange and handles panics, metrics and the access log.
func (s *Server) serve(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := &exchange{
			ResponseWriter: w, s: s, r: r, ctl: http.NewResponseController(w), start: time.Now(),
			route: "none", id: requestID(r), write: !safeMethod(r.Method),
			grant: budget.Grant{Account: s.cfg.Budget.Requests},
		}
		if r.ProtoMajor > 1 {
			release, ok := s.conns.HoldHeaders(headerBytes(r))
			defer release()
			if !ok {
				panic(http.ErrAbortHandler) // a client that doesn't read could keep an answer, and so the headers, waiting
			}
		}
		x.body.init(x)
		defer x.finish()
		defer x.onPanic()
		next.ServeHTTP(x, r)
		if x.cut {
			panic(http.ErrAbortHandler)
		}
	})
}

func (x *exchange) finish() {
	if x.body.aside != nil {
		x.awaitReader()
	}
	x.grant.Release()
	x.hold.Release()
	if x.refused {
		x.linger()
	}
	http2Conn(x.r).Finish(x.admitted)
	status, took := cmp.Or(x.status, http.StatusOK), time.Since(x.start)
	x.s.metrics.observe(x.route, x.r.Method, status, took)
	// Streams, watches and bulk loads take as long as their clients want.
	if limit := x.s.cfg.SlowRequest; limit > 0 && took > limit && !x.paused && !x.deadline.IsZero() {
		x.s.slow.add(x, status, took)
	}
	if x.s.log.Enabled(context.Background(), slog.LevelDebug) {
		x.s.log.Debug("request", "request_id", x.id, "method", x.r.Method, "path", x.r.URL.EscapedPath(), "route", x.route,
			"status", status, "bytes", x.sent, "took", took, "remote", x.r.RemoteAddr)
	}
}

// onPanic answers a panic with 500. The answer names the request id under which the stack was logged. If the answer has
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
	x.s.log.Error("handler panicked", "request_id", x.id, "route", x.route, "panic", p, "stack", string(debug.Stack()))
	if x.status != 0 {
		panic(http.ErrAbortHandler)
	}
	x.writeProblem(kv.Errorf(kv.CodeInternal, "internal error; the node's log has it under this request id"))
}

func safeMethod(m string) bool {
	return m == http.MethodGet || m == http.MethodHead || m == http.MethodOptions
}

// requestID returns the client's request id if it can be logged and sent back safely, and a new one otherwise.
func requestID(r *http.Request) string {
	if v := r.Header.Values(headerRequestID); len(v) == 1 && visibleASCII(v[0], maxRequestIDBytes) {
		return v[0]
	}
	return rand.Text()
}

func visibleASCII(s string, limit int) bool {
	if s == "" || len(s) > limit {
		return false
	}
	for i := range len(s) {
		if s[i] <= ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

func (x *exchange) setRevision(r kv.Revision) { x.revision, x.revisionKnown = r, true }

// WriteHeader implements http.ResponseWriter.
func (x *exchange) WriteHeader(status int) {
	if x.status != 0 {
		return
	}
	x.status = status
	x.audit(status)
	h := x.Header()
	h.Set(headerNode, x.s.cfg.ID)
	h.Set(headerRequestID, x.id)
	for name, value := range protection {
		if _, ok := h[name]; !ok {
			h[name] = value
		}
	}
	x.shareAnswer(h)
	if x.s.cfg.Version != "" {
		h.Set("Server", "sett/"+x.s.cfg.Version)
	}
	if x.mayTell(status) {
		x.describe(h)
	} else if http2Conn(x.r).ShouldClose() {
		h.Set("Connection", "close") // the server sends GOAWAY, and the client goes on with a new connection
	}
	x.extendWrite()
	x.ResponseWriter.WriteHeader(status)
}

// describe adds the headers about the cluster and about the work that the request took.
func (x *exchange) describe(h http.Header) {
	if !x.revisionKnown {
		x.revision = x.s.cfg.Store.Revision()
	}
	h.Set(headerRevision, strconv.FormatUint(uint64(x.revision), 10))
	h.Set(headerServedBy, cmp.Or(x.work.By, x.s.cfg.ID))
	if id := x.s.clusterID(); id != "" {
		h.Set(headerCluster, id)
	}
	if leader, _ := x.s.cfg.Store.Leader(); leader.ID != "" {
		h.Set(headerLeader, leader.ID)
	}
	if x.params.flag("timing") {
		h.Set("Server-Timing", serverTiming(x.work))
	}
}

// Write implements http.ResponseWriter. The client has Config.ProgressTimeout to receive each ProgressBytes. A client
// that stops reading loses its connection, so that it can't hold a value in memory for ever.
func (x *exchange) Write(p []byte) (int, error) {
	if x.status == 0 {
		x.WriteHeader(http.StatusOK)
	}
	done := 0
	for {
		piece := p[done:min(len(p), done+ProgressBytes)]
		if !x.paused || x.sent < ProgressBytes {
			x.s.callers.used(x.callers, len(piece))
		}
		if !x.cut && endsPiece(x.sent, len(piece)) { // short answers and progress marks pass
			x.checkpoint()
		}
		if x.cut {
			return done, http.ErrAbortHandler
		}
		if !x.armed {
			x.extendWrite()
		}
		x.armed = false
		n, err := x.ResponseWriter.Write(piece)
		done += n
		x.sent += int64(n)
		if err != nil || done == len(p) {
			x.rest()
			return done, err
		}
	}
}

// gracePieces is how many ProgressBytes an answer may send after the end of its token. A stream needs them to reach the line
// that says why it ends.
const gracePieces = 4

// checkpoint runs once for each ProgressBytes of an answer. It paces a stream, and counts the pieces after the end of the token.
func (x *exchange) checkpoint() {
	if x.paused && x.s.cfg.Limits.Bytes > 0 {
		x.rest()
		x.pace(nil)
		x.cut = x.r.Context().Err() != nil // pace doesn't wait then, but a client that has half-closed reads on
	}
	if x.tokenErr() != nil {
		x.late++
		x.cut = x.cut || x.late > gracePieces
	}
}

// rest removes the write deadline after a write if the answer may pause. Over HTTP/2, an expired deadline ends a stream
// even if nothing is being written.
func (x *exchange) rest() {
	if x.paused {
		x.armed = false
		_ = x.ctl.SetWriteDeadline(time.Time{}) // an error has no effect, as in extendWrite
	}
}

// flush sends the buffered bytes to the client, within Config.ProgressTimeout.
func (x *exchange) flush() error {
	x.extendWrite()
	err := x.ctl.Flush()
	x.rest()
	return err
}

// extendWrite moves the write deadline. It ignores errors: the recorder of a test has no deadline, and a real connection
// returns an error only if it is closed.
func (x *exchange) extendWrite() {
	_ = x.ctl.SetWriteDeadline(time.Now().Add(x.s.cfg.ProgressTimeout))
	x.armed = true
}

// writeBytes answers with a complete body.
func (x *exchange) writeBytes(status int, contentType string, body []byte) error {
	h := x.Header()
	if contentType != "" {
		h.Set("Content-Type", contentType)
	}
	h.Set("Content-Length", strconv.Itoa(len(body)))
	x.WriteHeader(status)
	if x.r.Method != http.MethodHead {
		_, _ = x.Write(body) // an error means that the client is gone
	}
	return nil
}
