package httpapi

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net/http"
	"os"
	"strconv"
	"strings"

	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// rangeError reports a Range header that can't be satisfied. It is the only error whose status (416) doesn't follow from
// its code, because RFC 9110 defines the status.
type rangeError struct{ size int }

func (e *rangeError) Error() string { return e.Unwrap().Error() }
func (e *rangeError) Unwrap() error {
	return kv.Errorf(kv.CodeInvalidArgument, "the range lies outside the value, which has %d bytes", e.size)
}

// maxInstanceBytes bounds the part of the path that an error quotes.
const maxInstanceBytes = 512

// advice returns what a client can do about e in terms of HTTP, or no hint. The message of an older leader may have that
// advice already, and then contains the word name.
func (x *exchange) advice(e *kv.Error) (hint kv.Hint, text, name string) {
	switch c := e.Code; {
	case e.Hint != "" || e.Reason == kv.ReasonForgotten || e.Reason == kv.ReasonBadLogin: // it knows its cause better
	case c == kv.CodeUnauthenticated:
		return kv.HintToken, wire.AdviceToken, "Bearer"
	case c == kv.CodeOverloaded:
		return kv.HintRetryLater, wire.AdviceRetryAfter, "Retry-After"
	case (c == kv.CodeNoLeader || c == kv.CodeNotReady) && !x.call.Probe:
		return kv.HintReadiness, wire.AdviceReadiness, "/readyz"
	case c == kv.CodeOutcomeUnknown && x.onceKey != "":
		return kv.HintSameKey, wire.AdviceSameKey, "Idempotency-Key"
	case c == kv.CodeTimeout && x.call.Uploading() && errors.Is(e, os.ErrDeadlineExceeded): // no timeout would help
	case c == kv.CodeTimeout:
		return kv.HintTimeout, wire.AdviceTimeout, "parameter"
	case (c == kv.CodeTooLarge || c == kv.CodeDiskFull) && x.deletesRange:
		return kv.HintPages, wire.AdvicePages, "atomic=0"
	}
	return "", "", ""
}

// errNoRoute returns the error for a path that the node does not serve.
func errNoRoute() error {
	return kv.Errorf(kv.CodeNotFound, wire.NoSuchResource).Mark(kv.HintUnknownRoute, wire.NoSuchResource)
}

// problemOf returns err in the form that is sent, and the kv.Error from which that was made.
func (x *exchange) problemOf(err error) (*wire.Problem, *kv.Error) {
	e := x.call.Explain(err)
	if hint, text, name := x.advice(e); hint != "" && x.status == 0 && !strings.Contains(e.Msg, name) {
		e = e.Advise(hint, text)
	}
	if x.loaded != nil && e.Outcome != kv.OutcomeUnknown {
		e.Outcome = kv.OutcomeNone // some lines may have been applied
	}
	p := wire.NewProblem(e)
	p.Instance, p.RequestID = x.call.Path[:min(len(x.call.Path), maxInstanceBytes)], x.call.ID
	if x.loaded != nil {
		p.Line, p.Applied = e.Line, &x.loaded.Applied
	}
	if !x.mayDescribe(p.Status) {
		p.Leader = ""
	} else if p.Leader == "" {
		leader, _ := x.s.gate.Store().Leader()
		p.Leader = leader.ID
	}
	return p, e
}

// writeProblem responds with err. Only writeProblem and problemOf convert an error to a status and a body.
func (x *exchange) writeProblem(err error) {
	p, e := x.problemOf(err)
	h := x.Header()
	for _, name := range []string{"Content-Length", "Content-Encoding", "Content-Range", "Cache-Control", "Etag", "Vary", "Accept-Ranges"} {
		h.Del(name)
	}
	if rng, ok := errors.AsType[*rangeError](err); ok {
		p.Status, p.Title = http.StatusRequestedRangeNotSatisfiable, "Range not satisfiable"
		h.Set("Content-Range", "bytes */"+strconv.Itoa(rng.size))
	}
	if p.Status == http.StatusUnauthorized {
		h.Set("WWW-Authenticate", `Bearer realm="sett"`)
	}
	counterExpires := e.Reason == kv.ReasonOutOfBounds && e.RetryAfter > 0
	if p.Status == http.StatusTooManyRequests || p.Status == http.StatusServiceUnavailable || counterExpires {
		h.Set("Retry-After", strconv.Itoa(int(max(1, math.Ceil(e.RetryAfter.Seconds())))))
	}
	if p.Status == http.StatusServiceUnavailable && x.s.gate.Store().Absent() != nil {
		h.Set("Connection", "close") // behind a load balancer, only a new connection can reach another node
	}
	if p.Status == http.StatusTooManyRequests && x.part == nil && x.r.ProtoMajor == 1 &&
		listener.ConnOf(x.r).Evictable() {
		h.Set("Connection", "close") // otherwise the rejected clients would keep the node full
	}
	if c := listener.ConnOf(x.r); c != nil && e.Code == kv.CodeStandby {
		c.Misdirected.Store(true)
	}
	if x.body.unread() {
		x.rejectBody()
	}
	x.failure = e
	x.logProblem(e, p.Status)

	body, _ := wire.Marshal(p) // strings and numbers always marshal
	h.Set("Content-Type", wire.ProblemType)
	h.Set("Content-Length", strconv.Itoa(len(body)+1))
	x.WriteHeader(p.Status)
	_, _ = x.Write(append(body, '\n'))
}

// logProblem logs an error with its cause, which is never sent. The level is ERROR if a person must act.
func (x *exchange) logProblem(e *kv.Error, status int) {
	level := slog.LevelDebug
	if e.Code == kv.CodeInternal || e.Code == kv.CodeCorruption {
		level = slog.LevelError
	}
	x.s.log.Log(context.Background(), level, "request failed",
		"request_id", x.call.ID, "route", x.call.Route, "method", x.r.Method, "status", status, "code", string(e.Code),
		"outcome", string(e.Outcome), "error", e)
}
