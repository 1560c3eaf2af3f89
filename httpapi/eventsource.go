package httpapi

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/settkv/sett/wire"
)

const (
	eventStream = "text/event-stream"
	watchPath   = "/v1/watch"
	// These bound the delay after which an EventSource retries. It keeps that delay for all later reconnections.
	minEventRetry = time.Second
	maxEventRetry = 5 * time.Second
)

// wantsEvents reports whether a watch is to be sent as server-sent events.
func wantsEvents(h http.Header) bool { return prefers(h.Values("Accept"), eventStream, ndjson) }

// isEventSource reports whether a watch is that of an EventSource. Browsers send no-cache with each of its requests, and an
// id with those that resume, which counts in case a proxy removes the former. Other readers of events can act on a status.
func isEventSource(h http.Header) bool {
	return wantsEvents(h) && (h.Get("Last-Event-ID") != "" || strings.Contains(h.Get("Cache-Control"), "no-cache"))
}

// failsAsEvent reports whether a request that fails with status gets 200 and an error event instead. A browser's EventSource
// never reconnects after another status than 200, so it gets one only if a retry would fail too.
func failsAsEvent(r *http.Request, status int) bool {
	temporary := status == http.StatusTooManyRequests || status >= http.StatusInternalServerError
	path := r.URL.EscapedPath()
	stream := path == watchPath || strings.HasPrefix(path, electionPrefix) && strings.HasSuffix(path, observeSuffix)
	return temporary && r.Method == http.MethodGet && stream && isEventSource(r.Header)
}

// watchFailure returns the JSON of the line that ends a watch with p.
func watchFailure(p *wire.Problem) []byte {
	text, _ := wire.Marshal(wire.WatchFailure{Type: "error", Code: p.Code, Detail: p.Detail, OldestRevision: p.OldestRevision}) // strings and numbers always marshal
	return text
}

// retryEvent returns a whole stream of events that reports p and makes the client reconnect after a delay.
func retryEvent(p *wire.Problem, delay time.Duration) []byte {
	delay = min(max(delay, minEventRetry), maxEventRetry)
	return fmt.Appendf(nil, "retry: %d\nevent: error\ndata: %s\n\n", delay.Milliseconds(), watchFailure(p))
}

// writeFailure responds with err: as an event if failsAsEvent says so, otherwise as a problem.
func (x *exchange) writeFailure(err error) {
	p, e := x.problemOf(err)
	if x.status != 0 || x.body.unread() || !failsAsEvent(x.r, p.Status) {
		x.writeProblem(err)
		return
	}
	x.failure, x.asEvent = e, true
	x.logProblem(e, p.Status)
	_ = x.writeBytes(p.Status, eventStream, retryEvent(p, e.RetryAfter)) // it returns nil
}
